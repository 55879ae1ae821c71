/**
 * A commit ticket identifies a transaction that has written, so that the next primary can determine whether it committed.
 *
 * `pg_xact_status` alone is wrong after a failover: the next primary gives the IDs that it has never seen to other transactions. So the
 * ticket also has the WAL's insert position after a write. If the next primary has replayed the WAL up to there, it has seen the ID and
 * never reuses it. If it has not, it cannot have the commit record either, which comes later.
 *
 * A transaction can have an ID and no WAL record yet. Its computed outcome is then arbitrary, which is harmless only if it writes nothing
 * afterwards. So a ticket stays valid after the next statement only if a command tag has reported a changed row before
 * (`transaction.ts`).
 */
import { type Lsn, parseLsn } from "../../../core/model/database/lsn.ts";
import type { TimelineFork } from "../../../core/model/record.ts";
import { uint32At } from "./wire.ts";

export interface Ticket {
  /** The transaction ID with its epoch (`xid8`), as a decimal number. */
  readonly xid: string;
  /** A WAL position after the transaction's WAL records so far, and before its commit record. */
  readonly position: Lsn;
  /** The primary's timeline, or null if it is unknown. */
  readonly timeline: number | null;
}

/** This query assigns no transaction ID and writes nothing, so a transaction that changes no row stays read-only. */
export const ticketQuery =
  "select /* holdfast commit ticket */ pg_catalog.pg_current_xact_id_if_assigned(), " +
  "pg_catalog.pg_current_wal_insert_lsn()";
/** A backend of a primary never changes its timeline, so only its first ticket reads it. */
export const firstTicketQuery = `${ticketQuery}, pg_catalog.pg_walfile_name('0/1')`;

const nullLength = 0xffff_ffff;

/** Parses the DataRow of either ticket query. `timeline` comes from an earlier ticket. Returns null if the transaction has not written. */
export function ticketIn(row: string, timeline: number | null): Ticket | null {
  if (uint32At(row, 7) === nullLength) return null;
  const values: string[] = [];
  for (let at = 7; at < row.length; at += 4 + uint32At(row, at))
    values.push(row.slice(at + 4, at + 4 + uint32At(row, at)));
  const [xid = "", position = "", walFile] = values;
  return { xid, position: parseLsn(position), timeline: walFile ? timelineOf(walFile) : timeline };
}

export function timelineOf(walFile: string): number {
  return Number.parseInt(walFile.slice(0, 8), 16);
}

export type CommitOutcome = "committed" | "not-committed" | "unknown";

export interface TicketFacts {
  /** The result of `pg_xact_status` at the next primary; `future` if that server has not reached the ID. */
  readonly status: string;
  /** The timeline of the next primary. */
  readonly timeline: number;
  /** The promotions since the ticket was taken, in order, or null if not all are known. */
  readonly forks: readonly TimelineFork[] | null;
}

export function commitOutcomeOf(ticket: Ticket, { status, timeline, forks }: TicketFacts): CommitOutcome {
  // This is true whether the ID was reused or not.
  if (status === "aborted" || status === "future") return "not-committed";
  if (forks === null || forks.length === 0 || forks.at(-1)?.timeline !== timeline) return "unknown";
  if (forks.some(({ parent }, at) => parent !== (forks[at - 1] ?? ticket).timeline)) return "unknown";
  if (forks.some(({ at }) => at < ticket.position)) return "not-committed";
  return status === "committed" ? "committed" : "unknown";
}
