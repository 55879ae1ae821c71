/** A cancel request has its own connection, so it may arrive at any worker. This finds the worker with the session that it names. */
import type { SpanMs } from "../../core/model/time.ts";
import type { WorkerProcess } from "./worker-process.ts";

/** Timeout for a worker's response. A shorter one would drop cancel requests on a busy host. */
const responseTimeoutMs: SpanMs = 3000;

/**
 * Resolves as soon as a worker has found the session, because a delayed request could cancel a later statement. The result
 * is null if no worker has the session, and undefined if a worker that may have it has not responded.
 */
export function findSession(
  workers: readonly WorkerProcess[],
  query: (worker: WorkerProcess, timeoutMs: SpanMs) => Promise<unknown>,
): Promise<unknown> {
  return new Promise((resolve) => {
    const responses = workers.map(async (worker) => {
      const found = await query(worker, responseTimeoutMs);
      if (found) resolve(found);
      return found;
    });
    void Promise.all(responses).then((all) => resolve(all.includes(undefined) ? undefined : null));
  });
}
