/**
 * What a recovering session learns at the next primary: the possible effects of its statements, from the catalog that all sessions share,
 * and its settings and the outcome of its commit, from one query.
 *
 * - CONTINUITY-5. The outcome of a commit is read in a transaction that writes to the WAL. Its own commit waits for the standbys, so no
 *   later failover can reverse that outcome.
 */
import type { StateItem } from "../../../core/sql/move.ts";
import { type IdentifiersByEffect, insertInto } from "../catalog/call-graph.ts";
import { commitsAsynchronously, rowsQuery } from "../state-query.ts";
import { anyStatement } from "../text/effects.ts";
import { type Interruption, identifiersOf } from "./interruption.ts";
import { timelineOf } from "./ticket.ts";

const settingsQuery = `
select 'isolation', current_setting('default_transaction_isolation'), null::text, null::text
union all select 'asynchronous', 'synchronous_commit', null, null where ${commitsAsynchronously}`;

/** CONTINUITY-5. PostgreSQL checks the privileges for all functions in a query, so the one that writes is called through dynamic SQL. */
const commitStatusQuery = (xid: string): string => `
union all select 'ticket', case when '${xid}'::xid8 < pg_current_xact_id() then pg_xact_status('${xid}'::xid8) else 'future' end,
  pg_walfile_name('0/1'), null
  from query_to_xml(case when (select bool_and(has_function_privilege(oid, 'execute')) from pg_proc where proname = 'pg_logical_emit_message')
    then $w$select pg_logical_emit_message(true, 'holdfast', ''::text)$w$ else 'select lo_unlink(lo_create(0))' end, false, false, '')`;

export function recoveryCheck({ commit }: Interruption): Buffer {
  const ofTicket = commit.kind === "ticket" ? commitStatusQuery(BigInt(commit.ticket.xid).toString()) : "";
  return rowsQuery(settingsQuery + ofTicket);
}

export interface RecoveryCheckResult {
  /** CONTINUITY-18. What a statement of the transaction, finished or not, can reach that is not known to stay inside it. */
  readonly outsideEffectSource: string | null;
  /** An object that may have changed the session, or null if there is none. */
  readonly sessionStateSetter: string | null;
  /** What leads the session to an unlogged relation, or its transaction to a foreign table. WAL does not record their changes. */
  readonly nonWalTable: string | null;
  /** An advisory lock that the client has seen granted: equal results do not show that no other session held it in between. */
  readonly advisoryLock: string | null;
  /** CONTINUITY-11. A function, view or trigger that may have taken a lock for a statement whose result the client has seen. */
  readonly lockSource: string | null;
  /** A function, rule or trigger that may have copied rows or opened a cursor for such a statement. */
  readonly snapshotReader: string | null;
  readonly defaultIsolation: string | null;
  /** A function or command through which a transaction without a ticket may have written or notified. */
  readonly sideEffectSource: string | null;
  /** The transaction used a view whose command tags can count rows that left no WAL record (`ticket.ts`). */
  readonly hasInsteadTrigger: boolean;
  readonly ticket: { readonly status: string; readonly timeline: number } | null;
}

export function evaluateRecoveryCheck(
  { state, identifiers, deliveredStatements, commit }: Interruption,
  effects: IdentifiersByEffect,
  rows: readonly StateItem[],
): RecoveryCheckResult {
  const row = (kind: string) => rows.find(({ what }) => what === kind);
  const named = (effect: keyof IdentifiersByEffect, used: readonly string[]) =>
    used.find((identifier) => effects[effect].has(identifier)) ?? null;
  const reached = (effect: keyof IdentifiersByEffect, used: readonly string[]) =>
    named(effect, used.length > 0 ? [...used, anyStatement] : []);
  const ofSession = [...state.identifiers];
  const written = identifiersOf(deliveredStatements?.filter(({ kind }) => kind === "write") ?? []).flatMap(
    (name) => [name, insertInto + name],
  );
  const seen = [...identifiersOf(deliveredStatements ?? []), ...written];
  const ticket = row("ticket");
  return {
    outsideEffectSource: reached("actsOutside", identifiers),
    sessionStateSetter:
      reached("changesSession", ofSession) ??
      reached("usesProcessId", ofSession) ??
      row("asynchronous")?.name ??
      null,
    nonWalTable:
      reached("usesUnlogged", [...ofSession, ...identifiers]) ?? reached("usesForeign", identifiers),
    advisoryLock: reached("takesAdvisoryLock", seen),
    lockSource: reached("locks", seen),
    // A policy that reads a table only filters rows.
    snapshotReader: named("keepsSnapshot", seen) ?? named("readsTable", written),
    defaultIsolation: row("isolation")?.name ?? null,
    sideEffectSource:
      reached("modifies", commit.kind === "reads" ? commit.identifiers : []) ??
      reached("notifies", identifiers),
    hasInsteadTrigger: reached("usesInsteadTrigger", identifiers) !== null,
    ticket: ticket ? { status: ticket.name, timeline: timelineOf(ticket.value ?? "") } : null,
  };
}
