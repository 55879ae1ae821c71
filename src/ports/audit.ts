/** Port to a region's copy of the audit log, and to pending entries that are not yet in the hash chain. */
import type { AuditDraft } from "../core/model/access/audit.ts";
import type { StoredRecord } from "./store.ts";

export interface AuditCopy {
  /** The newest line and its entry number, even if the line is corrupt. Null if the log is empty. */
  readonly last: { readonly n: number; readonly line: string } | null;
  /** Resolves when the lines are on disk. Rejects if they are not. */
  append(lines: readonly string[]): Promise<void>;
  /** Returns up to `max` lines after entry number `after`, oldest first, including corrupt lines. */
  read(after: number, max: number): Promise<readonly string[]>;
  /** Returns the entries that a previous process saved but did not append to the chain. */
  readPending(): readonly AuditDraft[];
  /** Replaces the pending entries. Resolves when they are on disk. */
  savePending(drafts: readonly AuditDraft[]): Promise<void>;
}

/** The copies of control store records in this host's audit log. Their revision is 0. */
export interface KeptRecords {
  /** The newest copy of the record, or null. */
  get(key: string): Promise<StoredRecord | null>;
  /** The newest copy of each record with this prefix. An `outline` has an empty timeline, and is read from memory. */
  list(prefix: string, detail: "whole" | "outline"): Promise<readonly StoredRecord[]>;
  /** Whether the newest copy on disk has exactly this text. If not, starts to append one. */
  keep(record: StoredRecord): Promise<boolean>;
}

export type AuditNote = Omit<AuditDraft, "id" | "at" | "region"> & {
  readonly id?: string;
  /** The ID of another entry. If that entry exists, this one is redundant and is skipped. */
  readonly unless?: string;
};
