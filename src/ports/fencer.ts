/** Port to the fencer of a member, which kills the member if keepalives stop. */

import type { KeepAliveRequest } from "../core/model/database/keepalive.ts";
import type { Epoch } from "../core/model/id.ts";
import type { InstantMs, SpanMs } from "../core/model/time.ts";

export interface FencerState {
  /** Version of Holdfast. */
  readonly version: string;
  /** Its capabilities (`core/model/formats.ts`). */
  readonly reads: readonly string[];
  readonly armed: boolean;
  readonly epoch: Epoch;
  readonly deadline: InstantMs;
  /** The highest epoch in which the fencer fired, or 0. It refuses keepalives for this and lower epochs. */
  readonly firedEpoch: Epoch;
  /** How often it killed the member, and the time and reason of the last one. */
  readonly fired: number;
  readonly lastFiring: string;
}

export interface Fencer {
  /** Arms the fencer or postpones its deadline. Resolves with false, and changes nothing, for a lower epoch or an earlier deadline. */
  keepAlive(request: KeepAliveRequest): Promise<boolean>;
  /** Disarms the fencer, for a member without a lease. Refused for a lower epoch than the armed one. */
  disarm(request: { readonly epoch: Epoch }): Promise<boolean>;
  /**
   * Returns "" if the fencer will kill this singleton's process at the epoch's deadline, and otherwise the
   * reason why it will not (SINGLETON-1).
   */
  whyUnguarded(request: { readonly epoch: Epoch; readonly name: string }): Promise<string>;
  state(timeoutMs: SpanMs): Promise<FencerState>;
  close(): Promise<void>;
}
