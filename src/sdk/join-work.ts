/**
 * Wraps a pool so that queries inside a handler join its transaction. A global ORM instance then takes part
 * too.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { callbackify } from "node:util";
import { whyUnavailable } from "./database-error.ts";
import type { LentSession } from "./lent-session.ts";
import { overlay } from "./overlay.ts";
import { giveBack, type SqlSession, take } from "./session.ts";
import { shared } from "./shared.ts";

/** The parts of a `pg` pool that the SDK uses. */
interface PoolLike {
  // biome-ignore lint/suspicious/noExplicitAny: `pg` has several forms of both, and all of them stay.
  connect(...asked: any[]): any;
  // biome-ignore lint/suspicious/noExplicitAny: as above.
  query(...asked: any[]): any;
  on?(event: "error", listener: (error: Error) => void): unknown;
}

type Connected = (error: unknown, session?: SqlSession, release?: (broken?: boolean) => void) => void;

const works = shared("works", () => new AsyncLocalStorage<LentSession<SqlSession> | null>());

/** Runs `work` so that wrapped pools use its transaction until that finishes. */
export function joinable<T>(lent: LentSession<SqlSession>, work: () => T): T {
  return works.run(lent, work);
}

/** Acquires a separate connection, even inside a handler. */
export function apart<T>(connect: () => T): T {
  return works.run(null, connect);
}

/**
 * Use it as `db = drizzle(joinWork(pool))`, or with any library that takes a `pg` pool. Queries inside a
 * handler run in its transaction. Other queries, including those after the handler returns, use ordinary pool
 * connections. Use `pool` directly for writes that must survive a rollback.
 */
export function joinWork<Pool extends PoolLike>(pool: Pool): Pool {
  const inWork = (): SqlSession | null => {
    const lent = works.getStore() ?? null;
    return lent === null || lent.isClosed ? null : lent.session;
  };
  // The pool replaces a lost idle connection, but its unhandled `error` event would crash the service.
  pool.on?.("error", () => undefined);
  const connect = async (): Promise<SqlSession> => inWork() ?? guarded((await pool.connect()) as SqlSession);
  return overlay(pool, {
    connect(connected?: Connected) {
      const connecting = connect();
      if (connected === undefined) return connecting;
      return callbackify(() => connecting)((error, session) =>
        error ? connected(error) : connected(undefined, session, (broken) => session.release(broken)),
      );
    },
    query(...asked: unknown[]) {
      const own = inWork();
      return own === null ? pool.query(...asked) : (own.query as PoolLike["query"])(...asked);
    },
  });
}

/**
 * Makes a connection safe for ORMs during a failover. A lost connection is released exactly once, because
 * several ORMs leak it or release it twice. Its error does not crash the service. A connection to a standby
 * is discarded, even though it still responds.
 */
function guarded(session: SqlSession): SqlSession {
  let isBack = false;
  let isBroken = false;
  const release = (broken?: boolean): void => {
    if (isBack) return;
    isBack = true;
    session.off?.("end", lost);
    giveBack(session, !broken && !isBroken);
  };
  const lost = (): void => release(true);
  const query = (...asked: Parameters<SqlSession["query"]>): unknown => {
    const answer: unknown = session.query(...asked);
    if (answer instanceof Promise)
      answer.catch((error: unknown) => (isBroken ||= whyUnavailable(error) !== null));
    return answer;
  };
  take(session);
  session.on?.("end", lost);
  return overlay(session, { release, query });
}
