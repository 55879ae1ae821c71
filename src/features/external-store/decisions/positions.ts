/** Compares how much of the primary's writes the members of an external data store have. */

import { hasAllOf, type Progress } from "../../../core/model/database/observation.ts";
import type { RegionName } from "../../../core/model/id.ts";

export type Positions = Readonly<Record<RegionName, Progress>>;

/** The members that have every write of all others. None, if the positions cannot be compared. */
export function mostAdvanced(positions: Positions): readonly RegionName[] {
  const all = Object.entries(positions);
  return all.flatMap(([region, one]) => (all.every(([, other]) => hasAllOf(one, other)) ? region : []));
}

export function describePositions(positions: Positions): string {
  return Object.entries(positions)
    .map(([region, { received, position }]) => `${region} ${JSON.stringify(received ?? position ?? null)}`)
    .join(", ");
}
