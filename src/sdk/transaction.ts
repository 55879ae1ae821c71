/**
 * One attempt for one key: begin, look up, run the handler, store and commit. It adds three round trips.
 *
 * - The handler's writes and its response are committed atomically.
 * - TRANSACTION-2. Nothing takes effect before COMMIT is sent. The outcome of a COMMIT without a response is
 *   unknown, and never assumed.
 * - TRANSACTION-3. A connection that has failed is discarded, because its member may no longer be the
 *   primary.
 */
import { type Answer, markReplayed, type Reply, replyOf, shouldStore } from "./answer.ts";
import { isConflict, isReadOnly } from "./database-error.ts";
import { outsideTransaction, withJoinedSession } from "./join-work.ts";
import { lendSession } from "./lent-session.ts";
import {
  beginSql,
  confirmSql,
  isCommittingSql,
  type KeyRecord,
  parseStoredResponse,
  storeSql,
  storeValues,
} from "./memory.ts";
import {
  claimSession,
  codeOf,
  messageOf,
  releaseSession,
  type SqlResult,
  type SqlSession,
  SyncWaitMonitor,
  TooLate,
  within,
  withinOrNull,
} from "./session.ts";

export type AttemptOutcome =
  /** `kept` means that the transaction committed, and the response was stored if there is a key. */
  | { readonly kind: "answered"; readonly reply: Reply; readonly kept: boolean }
  /** The key belongs to another request. */
  | { readonly kind: "reused" }
  /** Another request holds this key. `committing` means that it is only waiting for standbys. */
  | { readonly kind: "in-flight"; readonly committing: boolean }
  | { readonly kind: "unavailable"; readonly applied: "no" | "unknown"; readonly because: string }
  /** PostgreSQL rolled back after a deadlock or serialization failure. A retry may succeed. */
  | { readonly kind: "conflict"; readonly because: string }
  | { readonly kind: "too-long" };

export interface Limits {
  readonly table: string;
  readonly keepMs: number;
  readonly statementWithinMs: number;
  readonly commitWithinMs: number;
  readonly workWithinMs: number;
  readonly answerMaxBytes: number;
}

/** Added to the idle-in-transaction timeout, so that the handler's own timeout fires first. */
const idleBeyondWorkMs = 2_000;

/**
 * Rejects only on the handler's error or a bug, and then commits nothing. `keyRecord` is null without a key.
 */
export async function runOnce<Session extends SqlSession>(
  connect: () => Promise<Session>,
  limits: Limits,
  keyRecord: KeyRecord | null,
  isWanted: () => boolean,
  work: (session: Session) => Answer | Promise<Answer>,
): Promise<AttemptOutcome> {
  const { statementWithinMs } = limits;
  let session: Session;
  try {
    session = await openWithin(connect, statementWithinMs);
  } catch (error) {
    // This is a programming error, so a retry would not help.
    if (error instanceof TypeError)
      throw new TypeError("`connect` failed: it must be a function such as () => pool.connect()", {
        cause: error,
      });
    // The role, password or database name is wrong.
    if (/^(?:28|3D)/.test(codeOf(error))) throw error;
    return { kind: "unavailable", applied: "no", because: `no session: ${messageOf(error)}` };
  }
  if (!isWanted()) {
    session.release();
    return { kind: "unavailable", applied: "no", because: "the caller has stopped waiting for the request" };
  }
  claimSession(session);
  const syncWait = new SyncWaitMonitor(session);
  let isReusable = false;
  try {
    const outcome = await runTransaction(session, syncWait, limits, keyRecord, work);
    isReusable = outcome.kind !== "unavailable" && outcome.kind !== "too-long";
    return outcome;
  } catch (error) {
    // TRANSACTION-2, TRANSACTION-3: a response may still arrive, so send nothing more on this connection.
    if (error instanceof TooLate) return { kind: "unavailable", applied: "no", because: error.message };
    // If ROLLBACK succeeds, the error was the handler's. Otherwise the connection has failed.
    try {
      await within(session.query("ROLLBACK"), statementWithinMs, "ROLLBACK");
    } catch {
      return { kind: "unavailable", applied: "no", because: messageOf(error) };
    }
    // TRANSACTION-3. A connection to a standby would otherwise stay in the pool indefinitely.
    if (isReadOnly(error)) return { kind: "unavailable", applied: "no", because: messageOf(error) };
    isReusable = true;
    if (isConflict(error)) return { kind: "conflict", because: messageOf(error) };
    throw error;
  } finally {
    syncWait.close();
    releaseSession(session, isReusable);
  }
}

async function runTransaction<Session extends SqlSession>(
  session: Session,
  syncWait: SyncWaitMonitor,
  limits: Limits,
  keyRecord: KeyRecord | null,
  work: (session: Session) => Answer | Promise<Answer>,
): Promise<AttemptOutcome> {
  const { table, statementWithinMs } = limits;
  const id = keyRecord?.id ?? null;
  const idleMaxMs = limits.workWithinMs + idleBeyondWorkMs;
  let results: readonly SqlResult[];
  try {
    const begin = beginSql(table, id, idleMaxMs);
    results = toResults(await within(session.query(begin), statementWithinMs, "BEGIN"));
  } catch (error) {
    if (codeOf(error) === "42P01")
      throw new Error(`the table ${table} is missing: run the SQL of idempotencyMigration()`, {
        cause: error,
      });
    if (codeOf(error).startsWith("42")) throw error;
    return { kind: "unavailable", applied: "no", because: messageOf(error) };
  }
  const standby = results[1]?.rows[0]?.standby === true;
  if (standby) return { kind: "unavailable", applied: "no", because: "this member is a standby" };
  if (keyRecord !== null) {
    const storedRow = results[3]?.rows[0];
    if (storedRow !== undefined) {
      const { essence, reply } = parseStoredResponse(storedRow);
      if (storedRow.fingerprint === keyRecord.fingerprint || essence === keyRecord.essence)
        return await commit(session, syncWait, limits, confirmSql, markReplayed(reply));
      await rollBack(session, statementWithinMs);
      return { kind: "reused" };
    }
    if (results[2]?.rows[0]?.mine !== true) {
      const waiters = await within(
        session.query(isCommittingSql(keyRecord.id)),
        statementWithinMs,
        "pg_locks",
      );
      await rollBack(session, statementWithinMs);
      return { kind: "in-flight", committing: 0 < (toResults(waiters)[0]?.rows.length ?? 0) };
    }
  }
  // Half the handler's timeout, so that a self-deadlock gets a specific error first.
  const lent = lendSession(session, limits.workWithinMs / 2);
  let response: Answer | null;
  try {
    response = await withinOrNull(
      withJoinedSession(lent, () => work(lent.session)),
      limits.workWithinMs,
    );
  } finally {
    lent.close();
  }
  if (response === null) return { kind: "too-long" };
  if (lent.isOpen) throw new Error("a transaction that the handler began has not ended: await its end");
  const reply = replyOf(response);
  if (limits.answerMaxBytes < reply.body.length)
    throw new RangeError(
      `the handler's response has ${reply.body.length} bytes: at most ${limits.answerMaxBytes} can be stored`,
    );
  if (!shouldStore(response)) {
    await rollBack(session, statementWithinMs);
    return { kind: "answered", reply, kept: false };
  }
  try {
    return await storeAndCommit(session, syncWait, limits, keyRecord, reply);
  } catch (error) {
    if (codeOf(error) !== failedTransaction) throw error;
    if (reply.status < 400)
      throw new Error(
        "a statement of the handler has failed, so PostgreSQL commits nothing: return an error response, or run that statement in a nested transaction",
        { cause: error },
      );
    // The handler caught the error, such as a unique violation, and rejects the request.
    await rollBack(session, statementWithinMs);
    return { kind: "answered", reply, kept: false };
  }
}

const failedTransaction = "25P02";

async function storeAndCommit(
  session: SqlSession,
  syncWait: SyncWaitMonitor,
  limits: Limits,
  keyRecord: KeyRecord | null,
  reply: Reply,
): Promise<AttemptOutcome> {
  const { table, statementWithinMs } = limits;
  if (keyRecord !== null) {
    const values = storeValues(keyRecord, reply, limits.keepMs);
    const kept = await within(
      session.query(storeSql(table), values),
      statementWithinMs,
      "storing the response",
    );
    if (toResults(kept)[0]?.rows.length !== 1)
      throw new Error(
        "the handler ended the transaction that it was given: leave COMMIT and ROLLBACK to the SDK",
      );
  }
  return await commit(session, syncWait, limits, "COMMIT", reply);
}

async function commit(
  session: SqlSession,
  syncWait: SyncWaitMonitor,
  limits: Limits,
  text: string,
  reply: Reply,
): Promise<AttemptOutcome> {
  let results: readonly SqlResult[];
  try {
    results = toResults(await within(session.query(text), limits.commitWithinMs, "COMMIT"));
  } catch (error) {
    const code = codeOf(error);
    // PostgreSQL reports a deferred constraint or a conflict only after it has rolled back.
    if (code.startsWith("23") || code === "40001" || code === "40P01") throw error;
    return { kind: "unavailable", applied: "unknown", because: messageOf(error) };
  }
  // COMMIT in a failed transaction succeeds with the command tag ROLLBACK.
  if ((results.at(-1)?.command ?? "COMMIT") !== "COMMIT")
    throw Object.assign(new Error("the transaction had failed before its COMMIT, and was rolled back"), {
      code: failedTransaction,
    });
  if (syncWait.because !== null)
    return { kind: "unavailable", applied: "unknown", because: syncWait.because };
  return { kind: "answered", reply, kept: true };
}

async function rollBack(session: SqlSession, ms: number): Promise<void> {
  await within(session.query("ROLLBACK"), ms, "ROLLBACK");
}

function toResults(result: SqlResult | SqlResult[]): readonly SqlResult[] {
  return Array.isArray(result) ? result : [result];
}

/** Releases a connection that arrives after the timeout. */
async function openWithin<Session extends SqlSession>(
  connect: () => Promise<Session>,
  ms: number,
): Promise<Session> {
  const opening = outsideTransaction(connect);
  try {
    return await within(opening, ms, "connect");
  } catch (error) {
    opening.then(
      (session) => session.release(),
      () => undefined,
    );
    throw error;
  }
}
