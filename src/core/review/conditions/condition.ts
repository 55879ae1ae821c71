/** Questions about the status that several diagnostics ask. */

import type { Severity } from "../../model/diagnostic.ts";
import type { HostName, RegionName } from "../../model/id.ts";
import { livenessOf } from "../../model/liveness.ts";
import type { StatusView } from "../../model/status.ts";
import { hostViews } from "../../model/status.ts";
import { majorityOf } from "../../model/voters.ts";

/** What people have planned wakes nobody: the hosts of a region in maintenance may be off. */
export function unlessPlanned({ regions }: StatusView, region: RegionName, severity: Severity): Severity {
  const drains = [...hostViews({ regions }), ...regions].find(({ name }) => name === region)?.drains ?? [];
  return drains.some(({ maintenance }) => maintenance !== undefined) ? "notice" : severity;
}

/** A region that does not may be the one that is cut off, while the others go on. */
export function reachesMajority({ regions }: StatusView): boolean {
  const voters = regions.filter(({ hasAgent, isExcluded }) => hasAgent !== false && !isExcluded);
  return voters.length === 0 || majorityOf(voters) <= voters.filter(({ agentAlive }) => agentAlive).length;
}

export function isSilent({ regions }: StatusView, host: HostName): boolean {
  return hostViews({ regions }).some((one) => one.name === host && livenessOf(one) === "silent");
}
