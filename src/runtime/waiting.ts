/** Pauses and bounded retries on the `Clock` port. */
import type { SpanMs } from "../core/model/time.ts";
import type { Clock } from "../ports/clock.ts";

/** Resolves after `ms`, or when the signal aborts. Never rejects. */
export function sleep(clock: Clock, ms: SpanMs, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve();
    const finish = () => {
      cancel();
      signal?.removeEventListener("abort", finish);
      resolve();
    };
    const cancel = clock.after(ms, finish);
    signal?.addEventListener("abort", finish);
  });
}

/** Repeats `attempt` until it returns a value. Returns undefined if the signal aborts first. */
export async function retry<T>(
  clock: Clock,
  pauseMs: SpanMs,
  signal: AbortSignal,
  attempt: () => Promise<T | undefined> | T | undefined,
): Promise<T | undefined> {
  do {
    const result = await attempt();
    if (result !== undefined) return result;
    await sleep(clock, pauseMs, signal);
  } while (!signal.aborted);
  return undefined;
}
