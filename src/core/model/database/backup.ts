/** The metadata of a local base backup: how it was taken, and the result of its last restore test. */
import type { Epoch, MemberName, RegionName, StoreName } from "../id.ts";
import type { SpanMs, WallMs } from "../time.ts";

/** `backup.json`, written when everything else of the backup is on disk. */
export interface BackupRecord {
  readonly schema: 1;
  readonly topology: string;
  readonly store: StoreName;
  /** The source of the backup. */
  readonly member: MemberName;
  readonly region: RegionName;
  readonly role: "primary" | "standby";
  readonly epoch: Epoch;
  readonly systemId: string;
  /** When the backup began. It contains all earlier commits, except for the replication lag of a standby source. */
  readonly takenAt: WallMs;
  readonly tookMs: SpanMs;
  readonly bytes: number;
  /** The PostgreSQL major version, such as 15. */
  readonly major: number;
  /** The Holdfast version that took the backup. */
  readonly by: string;
  /** Files that PostgreSQL's own manifest leaves out: WAL. */
  readonly unlisted: readonly ListedFile[];
}

export interface ListedFile {
  /** Relative to the data directory, such as `base/5/1259`. */
  readonly path: string;
  readonly bytes: number;
  readonly algorithm: ChecksumAlgorithm;
  /** Hexadecimal; empty where the algorithm is NONE. */
  readonly checksum: string;
}

export type ChecksumAlgorithm = "NONE" | "CRC32C" | "SHA224" | "SHA256" | "SHA384" | "SHA512";

/** `test.json`: the result of the backup's last restore test. */
export interface BackupTest {
  readonly schema: 1;
  readonly backup: string;
  readonly outcome: "passed" | "failed";
  /** Up to 100 defects. The list is empty if the test passed. */
  readonly damages: readonly BackupDamage[];
  /** When the test began. */
  readonly testedAt: WallMs;
  /** The Holdfast version that ran the test. */
  readonly by: string;
  /** The PostgreSQL version used, such as `15.18`. Empty if the test failed before starting it. */
  readonly postgres: string;
  /** The time to verify, copy and recover the backup until it accepted connections, or null if it never did. */
  readonly restoreMs: SpanMs | null;
  readonly tookMs: SpanMs;
  readonly bytes: number;
  /** Null without data checksums, with a non-default page size, or if the test failed earlier. */
  readonly pagesChecked: number | null;
  readonly tables: number;
  readonly rows: number;
  /** Row counts of the first 1000 tables by name. */
  readonly rowsOf: Readonly<Record<string, number>>;
  /** The time of the last commit during the backup (ISO 8601), or null if there was none. */
  readonly lastCommitAt: string | null;
}

export interface BackupDamage {
  /** Relative to the backup directory. Empty if no single file is at fault. */
  readonly file: string;
  readonly because: string;
}

/** A backup directory, with the metadata that could be read. */
export interface StoredBackup {
  /** UTC, such as `20261122T023000Z`: names are in the order of time. */
  readonly name: string;
  readonly folder: string;
  /** The content of `backup.json`, or null if that file cannot be read. */
  readonly record: BackupRecord | null;
  /** Null if the backup was never tested, or the result is unreadable. */
  readonly test: BackupTest | null;
}
