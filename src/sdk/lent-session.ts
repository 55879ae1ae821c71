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
import { transactionWords } from "./transaction-words.ts";

export interface LentSession<Session> {
  readonly session: Session;
  /** Whether a transaction that the handler began is still open. */
  readonly isOpen: boolean;
  readonly isClosed: boolean;
  /** Called when the handler returns (LENT-3). */
  close(): void;
}

const savepoint = "holdfast_work";
const undo = `ROLLBACK TO SAVEPOINT ${savepoint}; RELEASE SAVEPOINT ${savepoint}`;
const late = "the handler has already returned: await each statement before it returns";
const ours = "leave COMMIT and ROLLBACK to the SDK";

type Callback = (error: unknown, result?: unknown) => void;
type Query = (...asked: readonly unknown[]) => unknown;

/** `waitMs` limits how long one of the handler's transactions waits for another. */
export function lend<Session extends SqlSession>(session: Session, waitMs: number): LentSession<Session> {
  let isOver = false;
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
    if (isOver) throw new Error(late);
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
        `the handler may not end the transaction that it was given: ${ours}; to roll back, throw or return keep: false`,
      );
    // A failed RELEASE leaves the savepoint open, and the ORM then rolls it back.
    const result = await session.query(text);
    close();
    return result;
  }

  /** Handles transaction control statements. Returns null for a query that may pass unchanged. */
  function instead(text: string): Promise<unknown> | null {
    if (isOver) return Promise.reject(new Error(late));
    const words = transactionWords(text);
    switch (words.kind) {
      case "none":
        return null;
      case "begin":
        return begin(words.isReadOnly);
      case "commit":
        return finish(`RELEASE SAVEPOINT ${savepoint}`);
      case "rollback":
        return finish(undo);
      case "refused":
        return Promise.reject(new Error(`${text.trim().slice(0, 100)}: ${words.because}; ${ours}`));
      default:
        return words satisfies never;
    }
  }

  const query: Query = (...asked) => {
    const done = instead(textOf(asked[0]));
    if (done === null) return (session.query as Query)(...asked);
    const callback = asked.find((one): one is Callback => typeof one === "function");
    if (callback === undefined) return done;
    return callbackify(() => done)(callback);
  };
  const own: Readonly<Record<PropertyKey, unknown>> = {
    query,
    release: () => undefined,
    end: async () => undefined,
  };

  return {
    session: overlay(session, own),
    get isOpen() {
      return open !== null;
    },
    get isClosed() {
      return isOver;
    },
    close() {
      isOver = true;
    },
  };
}

/** Extracts the SQL from a string, `{ text }`, or a `pg` query, cursor or stream. */
function textOf(asked: unknown): string {
  if (typeof asked === "string") return asked;
  const { text, cursor } = (asked ?? {}) as { text?: string; cursor?: { text?: string } };
  return text ?? cursor?.text ?? "";
}
