/** Polls a condition until it holds or the signal aborts. */

/** After a long wait, a late result matters less than the CPU time that polling takes from the awaited work. */
const pauseShare = 0.01;
const pauseMaxMs = 50;

/** Resolves with the first result of `check` that is not undefined. Rejects with the signal's reason. */
export async function until<T>(
  check: () => Promise<T | undefined> | T | undefined,
  everyMs: number,
  signal: AbortSignal,
): Promise<T> {
  const startedAt = performance.now();
  for (;;) {
    signal.throwIfAborted();
    const answer = await check();
    if (answer !== undefined) return answer;
    const pauseMs = Math.min(pauseMaxMs, pauseShare * (performance.now() - startedAt));
    await new Promise((wake) => setTimeout(wake, Math.max(everyMs, pauseMs)));
  }
}
