/**
 * The session that a handler receives. It allows everything except finishing the SDK's transaction.
 *
 * - A transaction that the handler or its ORM begins becomes a savepoint. Concurrent ones run sequentially,
 *   because rolling back an outer savepoint would undo an inner one that reported success.
 * - A statement that would finish the outer transaction is refused before it is sent.
 * - LENT-3. After the handler returns, its queries no longer reach the connection, which may be serving
 *   another request.
 */
import { callbackify } from "node:util";
import { overlay } from "./overlay.ts";
import { type SqlResult, type SqlSession, withinOrNull } from "./session.ts";
import { parseTransactionControl } from "./transaction-words.ts";

export interface LentSession<Session> {
  readonly session: Session;
  /** Whether a transaction that the handler began is still open. */
  readonly isOpen: boolean;
  readonly isClosed: boolean;
  /** Called when the handler returns (LENT-3). */
  close(): void;
}

const savepoint = "holdfast_work";
const rollbackSql = `ROLLBACK TO SAVEPOINT ${savepoint}; RELEASE SAVEPOINT ${savepoint}`;
const lateQueryMessage = "the handler has already returned: await each statement before it returns";
const commitAdvice = "leave COMMIT and ROLLBACK to the SDK";

type Callback = (error: unknown, result?: unknown) => void;
type Query = (...args: readonly unknown[]) => unknown;

/** `waitMs` limits how long one of the handler's transactions waits for another. */
export function lendSession<Session extends SqlSession>(
  session: Session,
  waitMs: number,
): LentSession<Session> {
  let hasReturned = false;
  /** The transaction that the handler has open. */
  let open: { readonly ended: Promise<void>; end(): void } | null = null;

  function close(): void {
    open?.end();
    open = null;
  }

  async function begin(isReadOnly: boolean): Promise<SqlResult | SqlResult[]> {
    while (open !== null)
      if ((await withinOrNull(open.ended, waitMs)) === null)
        throw new Error(
          "another transaction of this handler is open: run the statement in that transaction, or wait until it ends",
        );
    // LENT-3
    if (hasReturned) throw new Error(lateQueryMessage);
    let end = (): void => undefined;
    open = { ended: new Promise<void>((resolve) => (end = resolve)), end };
    try {
      return await session.query(`SAVEPOINT ${savepoint}${isReadOnly ? "; SET TRANSACTION READ ONLY" : ""}`);
    } catch (error) {
      close();
      throw error;
    }
  }

  async function finish(text: string): Promise<SqlResult | SqlResult[]> {
    if (open === null)
      throw new Error(
        `the handler may not end the transaction that it was given: ${commitAdvice}; to roll back, throw or return keep: false`,
      );
    // A failed RELEASE leaves the savepoint open, and the ORM then rolls it back.
    const result = await session.query(text);
    close();
    return result;
  }

  /** Handles transaction control statements. Returns null for a query that may pass unchanged. */
  function intercept(text: string): Promise<unknown> | null {
    if (hasReturned) return Promise.reject(new Error(lateQueryMessage));
    const control = parseTransactionControl(text);
    switch (control.kind) {
      case "none":
        return null;
      case "begin":
        return begin(control.isReadOnly);
      case "commit":
        return finish(`RELEASE SAVEPOINT ${savepoint}`);
      case "rollback":
        return finish(rollbackSql);
      case "refused":
        return Promise.reject(new Error(`${text.trim().slice(0, 100)}: ${control.because}; ${commitAdvice}`));
      default:
        return control satisfies never;
    }
  }

  const query: Query = (...args) => {
    const intercepted = intercept(textOf(args[0]));
    if (intercepted === null) return (session.query as Query)(...args);
    const callback = args.find((one): one is Callback => typeof one === "function");
    if (callback === undefined) return intercepted;
    return callbackify(() => intercepted)(callback);
  };
  const overrides: Readonly<Record<PropertyKey, unknown>> = {
    query,
    release: () => undefined,
    end: async () => undefined,
  };

  return {
    session: overlay(session, overrides),
    get isOpen() {
      return open !== null;
    },
    get isClosed() {
      return hasReturned;
    },
    close() {
      hasReturned = true;
    },
  };
}

/** Extracts the SQL from a string, `{ text }`, or a `pg` query, cursor or stream. */
function textOf(args: unknown): string {
  if (typeof args === "string") return args;
  const { text, cursor } = (args ?? {}) as { text?: string; cursor?: { text?: string } };
  return text ?? cursor?.text ?? "";
}
