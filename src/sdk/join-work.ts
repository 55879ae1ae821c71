/**
 * Wraps a pool so that queries inside a handler join its transaction. A global ORM instance then takes part
 * too.
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { callbackify } from "node:util";
import { whyUnavailable } from "./database-error.ts";
import type { LentSession } from "./lent-session.ts";
import { overlay } from "./overlay.ts";
import { claimSession, releaseSession, type SqlSession } from "./session.ts";
import { processSingleton } from "./shared.ts";

/** The parts of a `pg` pool that the SDK uses. */
interface PoolLike {
  // biome-ignore lint/suspicious/noExplicitAny: `pg` has several forms of both, and all of them stay.
  connect(...args: any[]): any;
  // biome-ignore lint/suspicious/noExplicitAny: as above.
  query(...args: any[]): any;
  on?(event: "error", listener: (error: Error) => void): unknown;
}

type ConnectCallback = (error: unknown, session?: SqlSession, release?: (broken?: boolean) => void) => void;

const handlerSessions = processSingleton(
  "works",
  () => new AsyncLocalStorage<LentSession<SqlSession> | null>(),
);

/** Runs `work` so that wrapped pools use its transaction until that finishes. */
export function withJoinedSession<T>(lent: LentSession<SqlSession>, work: () => T): T {
  return handlerSessions.run(lent, work);
}

/** Acquires a separate connection, even inside a handler. */
export function outsideTransaction<T>(connect: () => T): T {
  return handlerSessions.run(null, connect);
}

/**
 * Use it as `db = drizzle(joinWork(pool))`, or with any library that takes a `pg` pool. Queries inside a
 * handler run in its transaction. Other queries, including those after the handler returns, use ordinary pool
 * connections. Use `pool` directly for writes that must survive a rollback.
 */
export function joinWork<Pool extends PoolLike>(pool: Pool): Pool {
  const currentSession = (): SqlSession | null => {
    const lent = handlerSessions.getStore() ?? null;
    return lent === null || lent.isClosed ? null : lent.session;
  };
  // The pool replaces a lost idle connection, but its unhandled `error` event would crash the service.
  pool.on?.("error", () => undefined);
  const connect = async (): Promise<SqlSession> =>
    currentSession() ?? guardSession((await pool.connect()) as SqlSession);
  return overlay(pool, {
    connect(callback?: ConnectCallback) {
      const connecting = connect();
      if (callback === undefined) return connecting;
      return callbackify(() => connecting)((error, session) =>
        error ? callback(error) : callback(undefined, session, (broken) => session.release(broken)),
      );
    },
    query(...args: unknown[]) {
      const own = currentSession();
      return own === null ? pool.query(...args) : (own.query as PoolLike["query"])(...args);
    },
  });
}

/**
 * Makes a connection safe for ORMs during a failover. A lost connection is released exactly once, because
 * several ORMs leak it or release it twice. Its error does not crash the service. A connection to a standby
 * is discarded, even though it still responds.
 */
function guardSession(session: SqlSession): SqlSession {
  let isReleased = false;
  let isBroken = false;
  const release = (broken?: boolean): void => {
    if (isReleased) return;
    isReleased = true;
    session.off?.("end", onEnd);
    releaseSession(session, !broken && !isBroken);
  };
  const onEnd = (): void => release(true);
  const query = (...args: Parameters<SqlSession["query"]>): unknown => {
    const result: unknown = session.query(...args);
    if (result instanceof Promise)
      result.catch((error: unknown) => (isBroken ||= whyUnavailable(error) !== null));
    return result;
  };
  claimSession(session);
  session.on?.("end", onEnd);
  return overlay(session, { release, query });
}
