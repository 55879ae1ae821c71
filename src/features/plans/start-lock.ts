/** Lets one start at a time check and write its run, for plans that share an included plan. Their runs have different keys (RUN-6). */
import { retry } from "../../runtime/waiting.ts";
import { type StorePorts, writeUntilKnown } from "../../runtime/writes.ts";

const key = "plan-start";
const pollMs = 50;
/** A start takes two calls of the control store. A lock that has not changed for this many looks is of an agent that has died. */
const staleAfterLooks = 100;

/** null: the lock was not free before the signal aborted. */
export async function withStartLock<T>(
  ports: StorePorts,
  request: string,
  signal: AbortSignal,
  start: () => Promise<T>,
): Promise<T | null> {
  let [held, looks] = [0, 0];
  const lock = await retry(ports.clock, pollMs, signal, async () => {
    const expect = staleAfterLooks <= looks ? held : 0;
    const outcome = await writeUntilKnown(ports, key, expect, JSON.stringify({ schema: 1, request }), signal);
    if (outcome.kind !== "conflict") return outcome;
    const revision = outcome.current?.revision ?? 0;
    [held, looks] = [revision, revision === held ? looks + 1 : 0];
    return undefined;
  });
  if (lock?.kind !== "succeeded") return null;
  return await start().finally(() => writeUntilKnown(ports, key, lock.revision, null));
}
