/** Finds the acknowledgements that an edge delivered after a failover, once the next primary had confirmed their commits. */
import type { RegionName } from "../../core/model/id.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { RequestRecord } from "../load/record.ts";

export interface RecoveredCommit {
  /** The region of the edge. */
  readonly region: RegionName;
  readonly at: InstantMs;
}

/** Time for a recovered result to pass through the service to its client, on a busy machine. */
const deliveryMaxMs: SpanMs = 1000;

/** Reads an edge's `commit-recovered` events. A killed edge may leave a partial line, which does not match. */
export function recoveredCommitsIn(log: string, region: RegionName): RecoveredCommit[] {
  const events = log.matchAll(/^\{"event":"commit-recovered".*"monotonicMs":([\d.]+),/gm);
  return [...events].map(([, at]) => ({ region, at: Number(at) }));
}

/** The service commits several orders together, so one recovered commit can explain several requests. */
export function isRecovered(request: RequestRecord, commits: readonly RecoveredCommit[]): boolean {
  const earliest = Math.max(request.lastTryAt, request.doneAt - deliveryMaxMs);
  return commits.some(
    ({ region, at }) => region === request.region && earliest <= at && at <= request.doneAt,
  );
}
