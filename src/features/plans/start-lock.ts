/** Lets one start at a time check and write its run, for plans that share an included plan. Their runs have different keys (RUN-6). */
import { setTimeout as sleep } from "node:timers/promises";
import type { Store } from "../../ports/store.ts";
import { writeUntilKnown } from "../../runtime/writes.ts";

const key = "plan-start";
const pollMs = 50;
/** A start takes two calls of the control store. A lock that has not changed for this many looks is of an agent that has died. */
const staleAfterLooks = 100;

/** null: the lock was not free before the signal aborted. */
export async function withStartLock<T>(
  store: Store,
  request: string,
  signal: AbortSignal,
  start: () => Promise<T>,
): Promise<T | null> {
  let [held, looks] = [0, 0];
  while (!signal.aborted) {
    const expect = staleAfterLooks <= looks ? held : 0;
    const outcome = await writeUntilKnown(store, key, expect, JSON.stringify({ schema: 1, request }), signal);
    if (outcome.kind === "unknown") return null;
    if (outcome.kind === "succeeded")
      try {
        return await start();
      } finally {
        await store.compareAndSwap(key, outcome.revision, null, AbortSignal.timeout(2000));
      }
    const revision = outcome.current?.revision ?? 0;
    looks = revision === held ? looks + 1 : 0;
    held = revision;
    await sleep(pollMs);
  }
  return null;
}
