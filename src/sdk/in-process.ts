/**
 * An in-memory idempotency store for unit tests. It gives the same responses, without PostgreSQL or
 * transactions.
 */
import { markReplayed, type Reply, replyOf, shouldStore } from "./answer.ts";
import type { Idempotency } from "./idempotency.ts";
import { createPerformer } from "./keys.ts";
import type { SqlSession } from "./session.ts";

/**
 * `memoryIdempotency(() => session)` passes the function's result, such as a test double, to each handler. If
 * a handler throws, its key is released, but its effects are not rolled back.
 */
export function memoryIdempotency<Session extends SqlSession>(session: () => unknown): Idempotency<Session> {
  const stored = new Map<string, { readonly essence: string; readonly reply: Reply }>();
  return {
    requestMaxBytes: 2 ** 20,
    perform: createPerformer<Session>(
      async (keyRecord, _isWanted, work) => {
        const known = keyRecord && stored.get(keyRecord.id);
        if (known)
          return known.essence === keyRecord.essence
            ? { kind: "answered", reply: markReplayed(known.reply), kept: true }
            : { kind: "reused" };
        const response = await work(session() as Session);
        const reply = replyOf(response);
        if (keyRecord && shouldStore(response))
          stored.set(keyRecord.id, { essence: keyRecord.essence, reply });
        return { kind: "answered", reply, kept: shouldStore(response) };
      },
      { waitMs: 3_000, workWithinMs: 10_000 },
    ),
    /** Deletes all keys, for example between tests. */
    async sweep() {
      const { size } = stored;
      stored.clear();
      return size;
    },
  };
}
