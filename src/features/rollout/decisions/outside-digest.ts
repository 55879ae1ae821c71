/** The differences between topologies that their digests do not show, because a stored topology must keep its digest. */

import type { StoredTopology } from "../../../core/model/rollout.ts";
import { defaultsOf } from "../../../core/model/stored/defaults.ts";
import type { Topology } from "../../../core/model/topology.ts";
import { isAdaptive } from "../../../core/model/traffic/rules.ts";

export function fieldsOutsideDigest(topology: Pick<Topology, "profile" | "services" | "omitsContinuity">) {
  const { profile, services } = topology;
  const digits = services.map(
    ({ rules }) => Number(isAdaptive(rules, "holdMax")) + 2 * Number(isAdaptive(rules, "holdMaxCount")),
  );
  return { profile: profile.name, adaptiveHolds: digits.join(""), ...defaultsOf(topology) };
}

export function variantOf({
  profile,
  adaptiveHolds,
  defaults,
}: Pick<StoredTopology, "profile" | "adaptiveHolds" | "defaults">): string {
  return `${profile} ${adaptiveHolds}${defaults ? ` ${defaults}` : ""}`;
}
