/** Waits for a condition, with a deadline. */
import { setTimeout as sleep } from "node:timers/promises";

/** A function is called at the deadline, so that the error can describe the last state. */
type Description = string | (() => string);

/**
 * Without `everyMs`, pauses at least as long as each check took, because a check may start a process that competes with the system
 * under test.
 */
export async function eventually(
  what: Description,
  withinMs: number,
  holds: () => boolean | Promise<boolean>,
  everyMs?: number,
): Promise<void> {
  await eventuallyFind(what, withinMs, async () => (await holds()) || undefined, everyMs);
}

/** Like `eventually`, and resolves with the first result that is not undefined. */
export async function eventuallyFind<T>(
  what: Description,
  withinMs: number,
  find: () => T | undefined | Promise<T | undefined>,
  everyMs?: number,
): Promise<T> {
  const deadline = performance.now() + withinMs;
  for (;;) {
    const checkedAt = performance.now();
    const found = await find();
    if (found !== undefined) return found;
    const now = performance.now();
    if (deadline < now)
      throw new Error(`not within ${withinMs} ms: ${typeof what === "string" ? what : what()}`);
    await sleep(everyMs ?? Math.max(20, now - checkedAt));
  }
}
