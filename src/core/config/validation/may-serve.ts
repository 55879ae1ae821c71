/** Whether a region may serve something, as far as both could be read. */
import type { Draft } from "../draft.ts";

/** Empty lists allow all. */
export function mayServe(
  region: Draft<"Region">,
  regions: readonly string[],
  jurisdictions: readonly string[],
): boolean {
  const { role, jurisdiction } = region.spec;
  const named = regions.length === 0 || (region.name !== undefined && regions.includes(region.name));
  const lawful =
    jurisdictions.length === 0 || jurisdiction === undefined || jurisdictions.includes(jurisdiction);
  return role !== "witness" && named && lawful;
}

export function isDefined<T>(value: T | undefined): value is T {
  return value !== undefined;
}
