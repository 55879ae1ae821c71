/** Finds failure domains that several regions share, so that one failure would affect all of those regions. */

import type { RegionName } from "./id.ts";
import type { Topology } from "./topology.ts";

export interface SharedDomain {
  /** The kind of failure domain, such as `power`. */
  readonly kind: string;
  readonly name: string;
  /** At least two regions. */
  readonly regions: readonly RegionName[];
}

export function sharedDomains({ regions }: Pick<Topology, "regions">): readonly SharedDomain[] {
  const memberships = regions.flatMap(({ name: region, failureDomains }) =>
    Object.entries(failureDomains).map(([kind, name]) => ({ kind, name, region })),
  );
  return [...Map.groupBy(memberships, ({ kind, name }) => `${kind}: ${name}`).values()].flatMap((group) => {
    const [first] = group;
    return first === undefined || group.length < 2
      ? []
      : [{ kind: first.kind, name: first.name, regions: group.map(({ region }) => region) }];
  });
}
