/**
 * What a session was doing when it lost its primary, and whether the outcome can be proven.
 *
 * - CONTINUITY-4. Work runs again only if it provably did not commit: nothing that commits was sent, the commit ticket (`ticket.ts`)
 *   shows that it did not commit, or the next primary's catalog shows that it could not write. In any other case the connection is
 *   closed.
 */
import { transactionLockFunctions } from "../text/functions.ts";
import type { Request } from "./request.ts";
import type { SessionState } from "./session-state.ts";
import type { Statement } from "./statement.ts";
import type { Ticket } from "./ticket.ts";
import type { Tracker } from "./tracker.ts";
import type { Transaction } from "./transaction.ts";

export type CommitInFlight =
  | { readonly kind: "none" }
  /** `response` is the response to an autocommit write without its ReadyForQuery, or null if the pending request is a COMMIT. */
  | { readonly kind: "ticket"; readonly ticket: Ticket; readonly response: string | null }
  /** The commit has no ticket, and its SQL shows no write. `identifiers` are the keywords and identifiers of that SQL. */
  | { readonly kind: "reads"; readonly identifiers: readonly string[] };

export interface Interruption {
  readonly state: SessionState;
  readonly transaction: Transaction;
  /** Requests without a complete response. */
  readonly pending: readonly Request[];
  /** The statements of the pending requests that have not completed. */
  readonly pendingStatements: readonly Statement[];
  /** The statements of which the client has received a result, or a part of one, or null if there were too many. */
  readonly deliveredStatements: readonly Statement[] | null;
  /** The client has a part of the response to the first pending request. */
  readonly isMidResponse: boolean;
  /** What the edge has withheld of the response to an autocommit write, without its last CommandComplete. */
  readonly withheld: string;
  readonly commit: CommitInFlight;
  /** The keywords and identifiers of all statements of the transaction. */
  readonly identifiers: readonly string[];
  /** Whether a transaction or request was in progress. */
  readonly hasWork: boolean;
}

/** Why a session cannot be recovered. */
export interface Unrecoverable {
  readonly because: string;
}

const unknownEffects = { because: "it has run a statement with unknown effects" };
const commitWithoutTicket = { because: "a commit was in flight, and the edge cannot look up its outcome" };

export function analyzeInterruption(tracker: Tracker): Interruption | Unrecoverable {
  const { state, transaction } = tracker.execution;
  const pending = [...tracker.pending];
  const inFlight = tracker.inFlight.all;
  // A transaction block that an earlier failover has aborted can be recovered again, and stays aborted.
  const mayFailAgain = !tracker.isAborting || (transaction.isInBlock && transaction.isRetry);
  if (
    !tracker.isResumable ||
    transaction.hasEnded ||
    !mayFailAgain ||
    inFlight.some(({ purpose }) => typeof purpose === "object")
  )
    return {
      because: "it was in the middle of an error, a COPY, a long message or the end of a transaction",
    };
  if (!state.isKnown) return unknownEffects;
  if (transaction.isCancelled) return { because: "its client has cancelled a statement" };
  if (pending.some(({ isRepeatable }) => !isRepeatable))
    return { because: "a request in flight cannot be sent again" };
  // CONTINUITY-15. The holder of a leader's lock must know before a rival can take it at the next primary.
  if (
    pending.length === 0 &&
    identifiersOf(transaction.statements ?? []).some((word) => transactionLockFunctions.has(word))
  )
    return { because: "its idle transaction has lost an advisory lock" };
  const predicted = tracker.execution.predict(
    inFlight.flatMap(({ purpose, message }) => (purpose === "client" ? message : [])),
  );
  const pendingStatements = predicted.filter((one) => one !== "sync");
  if (pendingStatements.some(({ kind }) => kind === "opaque" || kind === "utility")) return unknownEffects;
  const commit =
    (tracker.autocommitExchange?.isCommitSent ?? mayCommit(predicted, transaction.isInBlock))
      ? commitOf(tracker, pendingStatements)
      : ({ kind: "none" } as const);
  if (commit === null) return commitWithoutTicket;
  const identifiers = [
    ...(transaction.statements === null ? state.identifiers : identifiersOf(transaction.statements)),
    ...identifiersOf(pendingStatements),
  ];
  const hasWork = pending.length > 0 || transaction.isInBlock || transaction.journal?.length !== 0;
  const isMidResponse = pending.some(({ delivered }) => delivered.bytes > 0);
  const completed = transaction.statements?.slice(0, tracker.autocommitExchange?.statementsBefore);
  const deliveredStatements = completed?.concat(isMidResponse ? pendingStatements : []) ?? null;
  const withheld = tracker.autocommitExchange?.withheld ?? "";
  return {
    state,
    transaction,
    pending,
    pendingStatements,
    deliveredStatements,
    isMidResponse,
    withheld,
    commit,
    identifiers,
    hasWork,
  };
}

function mayCommit(predicted: readonly (Statement | "sync")[], isInBlock: boolean): boolean {
  const kinds = predicted.map((one) => (one === "sync" ? one : one.kind));
  if (kinds.filter((kind) => kind !== "sync").join() === "rollback" && kinds[0] === "rollback") return false;
  if (kinds.includes("commit") || kinds.includes("rollback")) return true;
  // An error may skip a BEGIN, and then the requests behind it commit one by one.
  const firstSync = kinds.indexOf("sync");
  if (isInBlock || firstSync < 0) return false;
  return !kinds.slice(0, firstSync).includes("begin") || kinds.lastIndexOf("sync") !== firstSync;
}

function commitOf(tracker: Tracker, pendingStatements: readonly Statement[]): CommitInFlight | null {
  const { ticket, effectSinceTicketQuery, indexAfterTicketQuery, statements } = tracker.execution.transaction;
  const { autocommitExchange, pending } = tracker;
  if (ticket === null) {
    if (
      statements === null ||
      effectSinceTicketQuery === "write" ||
      pendingStatements.some(({ kind }) => kind === "write")
    )
      return null;
    return {
      kind: "reads",
      identifiers: identifiersOf([...statements.slice(indexAfterTicketQuery), ...pendingStatements]),
    };
  }
  const [request] = pending;
  if (pending.size !== 1 || request === undefined) return null;
  if (autocommitExchange !== null)
    return {
      kind: "ticket",
      ticket,
      response: autocommitExchange.withheld + autocommitExchange.commandComplete,
    };
  const isCommit =
    pendingStatements.length === 1 &&
    pendingStatements[0]?.kind === "commit" &&
    request.delivered.bytes === 0;
  return isCommit ? { kind: "ticket", ticket, response: null } : null;
}

export function identifiersOf(statements: readonly Statement[]): readonly string[] {
  return statements.flatMap(({ identifiers }) => identifiers);
}

/** Whether the session has done anything since its gate's last report. */
export function needsCheck({ hasWork, state }: Interruption): boolean {
  return hasWork || state.identifiers.size > 0;
}
