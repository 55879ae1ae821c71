/** Waits for a condition, with a deadline. */
import { setTimeout as sleep } from "node:timers/promises";

/** Pauses at least as long as each check took, because a check may start a process that competes with the system under test. */
export async function eventually(
  what: string,
  withinMs: number,
  holds: () => boolean | Promise<boolean>,
): Promise<void> {
  const deadline = performance.now() + withinMs;
  for (;;) {
    const checkedAt = performance.now();
    if (await holds()) return;
    const now = performance.now();
    if (deadline < now) throw new Error(`not within ${withinMs} ms: ${what}`);
    await sleep(Math.max(20, now - checkedAt));
  }
}
