/**
 * Decides whether an interrupted transaction, which has not committed, may run again at the next primary.
 *
 * - CONTINUITY-11. A failover releases all locks, and equal results do not show that no other session held one in between. So a transaction
 *   is replayed only if its client has seen nothing but reads, plain inserts, settings and savepoints, unless `replayAfterLocks` is set.
 *   A replay also takes new snapshots, so the same applies if the transaction depends on rows that no compared response contains.
 * - CONTINUITY-14. A statement that may have crashed its server does not run again. Its connection closes, since 40001 would invite a retry.
 */
import type { TimelineFork } from "../../../core/model/record.ts";
import type { IdentifiersByEffect } from "../catalog/call-graph.ts";
import type { CrashRole } from "./crash-evidence.ts";
import type { Interruption } from "./interruption.ts";
import type { RecoveryCheckResult } from "./recovery-check.ts";
import type { Statement, StatementKind } from "./statement.ts";

export interface RollbackCause {
  readonly code:
    | "differs"
    | "second-failover"
    | "advisory-lock"
    | "lock"
    | "snapshot"
    | "server-crash"
    | "not-recorded";
  readonly because: string;
}

/** What the edge knows of a failover from outside the session. */
export interface Failover {
  /** See `TicketFacts`. */
  readonly forks: readonly TimelineFork[] | null;
  readonly replayAfterLocks: boolean;
  readonly crash: CrashRole;
  /** From the next primary's catalog, or null if that was not read. */
  readonly effects: IdentifiersByEffect | null;
}

const lockFreeKinds: readonly StatementKind[] = ["begin", "setting", "rollback-to", "deallocate", "unlisten"];
const queryKinds: readonly StatementKind[] = ["read", "call", "write"];

/** CONTINUITY-14. A commit runs deferred triggers, and a Bind runs the planner, but these count only if the crash is certain. */
export function mayHaveCrashedServer(
  { pending, pendingStatements }: Interruption,
  { crash }: Failover,
): boolean {
  if (crash === "culprit") return pending.length > 0;
  return crash === "suspect" && pendingStatements.some(({ kind }) => queryKinds.includes(kind));
}

/** Returns why the transaction must be rolled back, or null if it may be replayed. */
export function replayRefusal(
  interruption: Interruption,
  check: RecoveryCheckResult,
  { replayAfterLocks, crash }: Failover,
): RollbackCause | null {
  const { transaction, pendingStatements, deliveredStatements } = interruption;
  // A BEGIN alone cannot crash a server, so it may be replayed any number of times.
  const isOnlyBegin =
    transaction.statements?.length === 0 && pendingStatements.map(({ kind }) => kind).join() === "begin";
  if (transaction.isRetry && !isOnlyBegin)
    return { code: "second-failover", because: "it was already replayed once" };
  // PostgreSQL plans no parallel workers for a write.
  if (crash === "bystander" && pendingStatements.some(({ kind }) => kind === "read" || kind === "call"))
    return { code: "server-crash", because: "a parallel worker of its query may have crashed the server" };
  if (transaction.journal === null || deliveredStatements === null)
    return {
      code: "not-recorded",
      because: "it is too large to replay, has used COPY, or had an error in a pipeline",
    };
  if (check.advisoryLock !== null)
    return { code: "advisory-lock", because: `it may hold an advisory lock of ${check.advisoryLock}` };
  if (replayAfterLocks) return null;
  const locking = deliveredStatements.find((statement) => !isLockFree(statement));
  const source = locking ? summaryOf(locking) : check.lockSource;
  if (source !== null) return { code: "lock", because: `its client may rely on a lock taken by ${source}` };
  const reader = snapshotReader(interruption, check);
  return reader === null
    ? null
    : { code: "snapshot", because: `a replay would change the snapshot of ${reader}` };
}

/** Names what depends on a snapshot of the old primary beyond the responses that a replay compares. Returns null if nothing does. */
function snapshotReader(
  { transaction, pendingStatements, deliveredStatements }: Interruption,
  check: RecoveryCheckResult,
): string | null {
  const queries = deliveredStatements?.filter(({ kind }) => queryKinds.includes(kind)) ?? [];
  const copying = queries.find(mayCopyRows);
  if (copying) return summaryOf(copying);
  if (check.snapshotReader !== null) return check.snapshotReader;
  // The remaining snapshots matter only to later statements.
  if (!transaction.isInBlock || pendingStatements[0]?.kind === "commit") return null;
  const cursor = queries.find(({ identifiers }) => identifiers[0] === "declare");
  if (cursor) return summaryOf(cursor);
  const level = transaction.modes.findLast((mode) => mode.startsWith("isolation")) ?? check.defaultIsolation;
  const keepsSnapshot = ["repeatable read", "serializable"].some((name) => level?.endsWith(name));
  return keepsSnapshot && queries.length > 0 ? "the whole transaction" : null;
}

function mayCopyRows({ kind, identifiers }: Statement): boolean {
  return (
    kind === "write" &&
    (identifiers.includes("table") || (identifiers.includes("select") && identifiers.includes("from")))
  );
}

/** Whether the text locks neither a table nor an existing row. `recovery-check.ts` inspects the functions, views and triggers behind it. */
export function isLockFree({ kind, identifiers }: Statement): boolean {
  if (kind === "local") return identifiers[0] !== "lock";
  if (kind === "utility") return identifiers[0] === "notify";
  if (!queryKinds.includes(kind)) return lockFreeKinds.includes(kind);
  // UPDATE also covers FOR UPDATE and ON CONFLICT DO UPDATE.
  return !identifiers.some((word, at) =>
    word === "share"
      ? identifiers[at - 1] === "for" || identifiers[at - 1] === "key"
      : word === "update" || word === "delete" || word === "merge",
  );
}

/** The first keywords and identifiers of a statement. Its values stay out of the log. */
export function summaryOf(statement: Statement | undefined): string {
  const words = statement?.identifiers.slice(0, 3).join(" ");
  return words ? `"${words}"` : "a request";
}
