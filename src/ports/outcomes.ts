/**
 * Port to the counters of users' outcomes. A read resolves with null if the process is too old to report them, and rejects if
 * it does not respond.
 */

import type { EdgeName, HostName } from "../core/model/id.ts";
import type { WritesInFlight } from "../core/model/traffic/data-plane.ts";

export interface OutcomeSources {
  /** Returns an `EdgeReading`, which the caller validates. */
  readEdge(edge: EdgeName, signal: AbortSignal): Promise<unknown>;
  /** Returns the `OutcomeReport` of another agent on these edges, which the caller validates. */
  readAgent(host: HostName, edges: readonly EdgeName[], signal: AbortSignal): Promise<unknown>;
  readWrites(edge: EdgeName, signal: AbortSignal): Promise<WritesInFlight>;
  close(): Promise<void>;
}
