/**
 * EVACUATE-6. A service does not leave a region for errors or latency that its calls from that region explain. The callee's own
 *   traffic failover moves those calls, which repairs all its callers at once.
 */
import type { RegionName, ServiceName } from "../../model/id.ts";
import { errorsIn, type SubjectOutcomes, totalIn } from "../../model/review/outcomes.ts";
import type { SpanMs } from "../../model/time.ts";
import type { ServiceCall } from "../../model/traffic/call-graph.ts";
import type { EvacuationCause, ResponseTotals } from "../../model/traffic/traffic-failover.ts";

/** The outcomes of the calls come from the edges of the suspected region, and take up to this long to reach another agent. */
export const calleeOutcomesWithinMs: SpanMs = 5000;

export interface CalleeFacts {
  readonly calls: readonly ServiceCall[];
  readonly outcomes: readonly SubjectOutcomes[];
  /** Callees whose synthetic checks fail in the region. */
  readonly failingChecks: readonly ServiceName[];
  /** For how long the region has been found worse. */
  readonly suspectedMs: SpanMs;
}

/** The callee that explains at least half of what the caller's `totals` show in the region, if there is one. */
export function faultyCallee(
  { calls, outcomes, failingChecks }: CalleeFacts,
  { region, cause, totals }: { region: RegionName; cause: EvacuationCause; totals: ResponseTotals },
): ServiceName | undefined {
  if (cause === "dependency") return undefined;
  return calls.find(({ service, isOptional }) => {
    if (cause === "journey" && !isOptional && failingChecks.includes(service)) return true;
    const subject = outcomes.find(({ kind, name }) => kind === "http" && name === service);
    const seen = subject?.regions.find((one) => one.region === region);
    if (!seen) return false;
    if (cause !== "latency")
      return !isOptional && Math.max(1, totals.failed) <= 2 * (errorsIn(seen) + seen.waiting);
    const isHung = totalIn(seen) < 10 * (seen.abandoned + seen.waiting);
    return isHung || totals.sumMs / totals.responses <= (2 * seen.sumMs) / totalIn(seen);
  })?.service;
}
