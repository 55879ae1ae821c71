/** The request with which an agent arms its fencer, or postpones its deadline. */
import type { Epoch } from "../id.ts";
import type { InstantMs } from "../time.ts";

export interface KeepAliveRequest {
  readonly epoch: Epoch;
  readonly deadline: InstantMs;
  /** The previous primary may run until then (FENCER-6). */
  readonly singletonsAfter?: InstantMs | undefined;
}
