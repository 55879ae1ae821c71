/** Works through a list with a bounded number of requests in flight. */

/** Starts nothing more after the first rejection, or once the signal has aborted, and rejects at once. */
export async function forEachConcurrently<T>(
  all: readonly T[],
  atATime: number,
  signal: AbortSignal,
  handle: (one: T) => Promise<void>,
): Promise<void> {
  let next = 0;
  const work = async () => {
    try {
      while (next < all.length) {
        signal.throwIfAborted();
        await handle(all[next++] as T);
      }
    } finally {
      next = all.length;
    }
  };
  await Promise.all(Array.from({ length: atATime }, work));
}
