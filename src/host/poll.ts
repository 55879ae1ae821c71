/** Waits for a condition, in a command or in the lab. Agents use `runtime/waiting.ts`. */
import { setTimeout as sleep } from "node:timers/promises";

/** Returns the first truthy result of `check`, or null on a timeout. */
export async function poll<T>(everyMs: number, withinMs: number, check: () => T | Promise<T>) {
  for (const until = performance.now() + withinMs; ; await sleep(everyMs)) {
    const found = await check();
    if (found) return found;
    if (until < performance.now()) return null;
  }
}
