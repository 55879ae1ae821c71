/**
 * The session of a transaction as the work has it: everything but the transaction's end, which belongs to the SDK.
 *
 * - A transaction that the work or its ORM begins becomes a savepoint. Of several that are begun at once each waits for the
 *   one before: a savepoint within a savepoint would undo what another had reported as done.
 * - What would end the transaction itself is refused before it is sent.
 * - LENT-3. After the work has answered nothing of it reaches the session, which may serve another request by then.
 */
import { callbackify } from "node:util";
import { overlay } from "./overlay.ts";
import { type SqlResult, type SqlSession, withinOrNull } from "./session.ts";
import { transactionWords } from "./transaction-words.ts";

export interface LentSession<Session> {
  readonly session: Session;
  /** Whether a transaction that the work began has not ended. */
  readonly isOpen: boolean;
  readonly isClosed: boolean;
  /** After the work: LENT-3. */
  close(): void;
}

const savepoint = "holdfast_work";
const undo = `ROLLBACK TO SAVEPOINT ${savepoint}; RELEASE SAVEPOINT ${savepoint}`;
const late = "the handler has already returned: await each statement before it returns";
const ours = "leave COMMIT and ROLLBACK to the SDK";

type Callback = (error: unknown, result?: unknown) => void;
type Query = (...asked: readonly unknown[]) => unknown;

/** `waitMs`: how long one transaction of the work may wait for another. */
export function lend<Session extends SqlSession>(session: Session, waitMs: number): LentSession<Session> {
  let isOver = false;
  /** The transaction that the work has open. */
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
    // A RELEASE that fails leaves it open: ORMs undo it then.
    const result = await session.query(text);
    close();
    return result;
  }

  /** null: nothing that concerns us. */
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

/** Of a text, of `{ text }`, or of a query object of `pg`, a cursor, or a stream. */
function textOf(asked: unknown): string {
  if (typeof asked === "string") return asked;
  const { text, cursor } = (asked ?? {}) as { text?: string; cursor?: { text?: string } };
  return text ?? cursor?.text ?? "";
}
