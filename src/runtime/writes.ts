/** Writes to the control store until the outcome is certain. A client that got "unknown" would ask again, and cause a second request. */
import { setTimeout as pause } from "node:timers/promises";
import type { Revision } from "../core/model/id.ts";
import type { CasOutcome, Store } from "../ports/store.ts";

const againAfterMs = 100;

/** Repeats the same write until its outcome is known, or the signal aborts. The write takes effect only once, whichever attempt arrives. */
export async function writeUntilKnown(
  store: Store,
  key: string,
  expect: Revision,
  value: string,
  signal: AbortSignal,
): Promise<CasOutcome> {
  for (;;) {
    const outcome = await store.compareAndSwap(key, expect, value, signal);
    // An earlier attempt has arrived.
    if (outcome.kind === "conflict" && outcome.current?.value === value)
      return { kind: "succeeded", revision: outcome.current.revision };
    if (outcome.kind !== "unknown") return outcome;
    await pause(againAfterMs, undefined, { signal }).catch(() => undefined);
    // True of the last try alone; those before it may have arrived.
    if (signal.aborted)
      return { ...outcome, because: outcome.because.replace(/ \((certainly not|perhaps) written\)$/, "") };
  }
}
