/** Checks a partly decoded region against sovereignty restrictions. */
import type { Draft } from "../draft.ts";

/** An empty list imposes no restriction. */
export function mayServe(
  region: Draft<"Region">,
  regions: readonly string[],
  jurisdictions: readonly string[],
): boolean {
  const { role, jurisdiction } = region.spec;
  const isRegionAllowed =
    regions.length === 0 || (region.name !== undefined && regions.includes(region.name));
  const isJurisdictionAllowed =
    jurisdictions.length === 0 || jurisdiction === undefined || jurisdictions.includes(jurisdiction);
  return role !== "witness" && isRegionAllowed && isJurisdictionAllowed;
}

export function isDefined<T>(value: T | undefined): value is T {
  return value !== undefined;
}
