/** What the pure decision function of a feature receives and returns. `runtime/controller.ts` carries decisions out. */
import type { Revision } from "./id.ts";
import type { InstantMs } from "./time.ts";

/** A record of the control store, and when this agent first saw that revision. */
export interface ObservedRecord<R> {
  readonly record: R;
  readonly revision: Revision;
  readonly seenAt: InstantMs;
}

/** An effect that this agent has started. It stays listed after it has finished, until a decision stops it. */
export interface Task<Effect, Report> {
  readonly effect: Effect;
  readonly isRunning: boolean;
  /** The effect's latest progress, or its result. The field is absent if the effect has reported nothing. */
  readonly report?: Report;
}

/** An empty decision means that the caller waits. With `write`, the other fields apply only if the write succeeded. */
export interface Decision<R, Effect> {
  readonly write?: { readonly key: string; readonly expect: Revision; readonly record: R };
  /** Cancels this task if it runs, and forgets it otherwise. */
  readonly stop?: string;
  readonly start?: { readonly id: string; readonly effect: Effect };
}
