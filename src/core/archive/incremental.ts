/**
 * Decides whether a base backup may be incremental.
 *
 * INCREMENTAL-1. An incremental backup depends on one full backup, its base, and expires with it. Retention judges only full backups,
 *     as releases before 0.9.0 do, which skip the records of incremental ones.
 * INCREMENTAL-2. No version of PostgreSQL that is known to miss changed pages takes part: not in the base, and not as a member.
 */
import type { ArchivedBackup } from "../model/archive.ts";

/**
 * Major -> the first minor version that can have PostgreSQL's commits ecbda4b15a1 and 21866ae2ae3. Without the first, a table that VACUUM
 * truncated and COPY extended again is restored with its deleted rows. Without the second, a promotion can leave stale rows.
 */
export const firstCorrectMinors: Readonly<Record<number, number>> = { 17: 13, 18: 8, 19: 1 };

export const pageBytes = 8192;

/** Why this version of PostgreSQL, such as `17.10`, takes no incremental backups. Null if it does. */
export function refuseIncrementals(version: string): string | null {
  const [major = 0, minor = 0] = version.split(".").map((part) => Number.parseInt(part, 10));
  if (major < 17) return `incremental backups need PostgreSQL 17.13 or later, not ${version}`;
  const needed = firstCorrectMinors[major] ?? 0;
  return minor < needed
    ? `incremental backups of PostgreSQL ${version} can restore deleted rows, so they need ${major}.${needed} or later`
    : null;
}

/** What an incremental backup needs to know of the member that it copies. */
export interface SourceFacts {
  /** The oldest version of PostgreSQL among the members that respond. Any of them may have written or summarized the WAL. */
  readonly oldestVersion: string;
  readonly hasChecksums: boolean;
  readonly pageBytes: number;
}

/** Why the next backup cannot depend on `base`, or null if it can. `last` is the newest backup. */
export function refuseBase(base: ArchivedBackup, last: ArchivedBackup, source: SourceFacts): string | null {
  const refusal = refuseIncrementals(source.oldestVersion);
  if (refusal !== null) return refusal;
  if (source.pageBytes !== pageBytes) return `PostgreSQL was built with pages of ${source.pageBytes} bytes`;
  if (base.oldestVersion === undefined || refuseIncrementals(base.oldestVersion) !== null)
    return `the full backup ${base.name} was taken before the update of Holdfast or PostgreSQL`;
  // pg_checksums rewrites every page without WAL.
  if (base.hasChecksums !== source.hasChecksums)
    return `data checksums were switched ${source.hasChecksums ? "on" : "off"} after the full backup ${base.name}`;
  // Each one repeats the changes of those before it, and a restore reads it in addition to its base.
  return last !== base && base.bytes < 2 * last.bytes
    ? `the incremental backup ${last.name} had more than half the size of its base`
    : null;
}

/** The bytes that a restore of this backup fetches. The restored data is no larger. */
export function bytesToRestore({ bytes, base }: Pick<ArchivedBackup, "bytes" | "base">): number {
  return bytes + (base?.bytes ?? 0);
}
