/** Predicates on the status that several diagnostics share. */

import type { Severity } from "../../model/diagnostic.ts";
import type { HostName } from "../../model/id.ts";
import { livenessOf } from "../../model/liveness.ts";
import type { StatusView } from "../../model/status.ts";
import { hostViews } from "../../model/status.ts";
import { majorityOf } from "../../model/voters.ts";

/** Planned work does not page: the hosts of a region in maintenance may be off. */
export function unlessPlanned({ regions }: StatusView, region: string, severity: Severity): Severity {
  const drains = [...hostViews({ regions }), ...regions].find(({ name }) => name === region)?.drains ?? [];
  return drains.some(({ maintenance }) => maintenance !== undefined) ? "notice" : severity;
}

/** A region that reaches no majority may itself be isolated, while the others keep serving. */
export function reachesMajority({ regions }: StatusView): boolean {
  const voters = regions.filter(
    ({ hasAgent, votes, isExcluded }) => hasAgent !== false && votes !== false && !isExcluded,
  );
  return voters.length === 0 || majorityOf(voters) <= voters.filter(({ agentAlive }) => agentAlive).length;
}

export function isSilent({ regions }: StatusView, host: HostName): boolean {
  return hostViews({ regions }).some((one) => one.name === host && livenessOf(one) === "silent");
}
