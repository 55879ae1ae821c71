/** Port to a region's copy of the audit trail, and to the acts that have no place in the chain yet. */
import type { AuditDraft } from "../core/model/access/audit.ts";

export interface AuditCopy {
  /** The newest line, and the number of its entry, also of a damaged one; null: there is none. */
  readonly last: { readonly n: number; readonly line: string } | null;
  /** Resolves when the lines are on disk. Rejects if they are not. */
  append(lines: readonly string[]): Promise<void>;
  /** Lines of entries after number `after`, the oldest first, `max` at most. Damaged lines are among them. */
  read(after: number, max: number): Promise<readonly string[]>;
  /** Acts that a process before this one did not bring into the chain. */
  waiting(): readonly AuditDraft[];
  /** Replaces the acts that wait. Resolves when they are on disk. */
  keepWaiting(drafts: readonly AuditDraft[]): Promise<void>;
}

export type AuditNote = Omit<AuditDraft, "id" | "at" | "region"> & {
  readonly id?: string;
  /** Id of an act that makes this one a matter of course. */
  readonly unless?: string;
};
