/** Waits for a state that takes time to arrive. Never use it for a safety assertion. */
import { setTimeout as sleep } from "node:timers/promises";

/** Repeats `attempt` until it succeeds, and rejects with its last error after the time limit. */
export async function within<T>(seconds: number, attempt: () => T | Promise<T>): Promise<T> {
  const deadline = performance.now() + seconds * 1000;
  for (let pauseMs = 100; ; pauseMs = Math.min(2 * pauseMs, 2000)) {
    try {
      return await attempt();
    } catch (error) {
      if (deadline < performance.now()) throw error;
    }
    await sleep(pauseMs);
  }
}
