/** Waits for a condition, in a command or in the lab. Agents use `runtime/waiting.ts`. */
import { setTimeout as sleep } from "node:timers/promises";

/** The first truthy result of `look`; null: there was none within the time. */
export async function poll<T>(everyMs: number, withinMs: number, look: () => T | Promise<T>) {
  for (const until = performance.now() + withinMs; ; await sleep(everyMs)) {
    const found = await look();
    if (found) return found;
    if (until < performance.now()) return null;
  }
}
