/**
 * An in-memory idempotency store for unit tests. It gives the same responses, without PostgreSQL or
 * transactions.
 */
import { again, isKept, type Reply, replyOf } from "./answer.ts";
import type { Idempotency } from "./idempotency.ts";
import { performer } from "./keys.ts";
import type { SqlSession } from "./session.ts";

/**
 * `memoryIdempotency(() => session)` passes the function's result, such as a test double, to each handler. If
 * a handler throws, its key is released, but its effects are not rolled back.
 */
export function memoryIdempotency<Session extends SqlSession>(session: () => unknown): Idempotency<Session> {
  const kept = new Map<string, { readonly essence: string; readonly reply: Reply }>();
  return {
    requestMaxBytes: 2 ** 20,
    perform: performer<Session>(
      async (remembered, _isWanted, work) => {
        const known = remembered && kept.get(remembered.id);
        if (known)
          return known.essence === remembered.essence
            ? { kind: "answered", reply: again(known.reply), kept: true }
            : { kind: "reused" };
        const answer = await work(session() as Session);
        const reply = replyOf(answer);
        if (remembered && isKept(answer)) kept.set(remembered.id, { essence: remembered.essence, reply });
        return { kind: "answered", reply, kept: isKept(answer) };
      },
      { waitMs: 3_000, workWithinMs: 10_000 },
    ),
    /** Deletes all keys, for example between tests. */
    async sweep() {
      const { size } = kept;
      kept.clear();
      return size;
    },
  };
}
