/**
 * The restore test: reads a backup, compares it with its manifest, restores it into a scratch directory,
 * recovers it with a separate PostgreSQL server, and checks its tables, indexes and pages.
 *
 * - A backup is recorded as passed only after it was really restored.
 * - RESTORE-2. A test that could not run is an error, and is never recorded as a failure of the backup.
 * - A test removes everything that it made. The next test removes the rest of one that was killed (SHELF-2).
 */
import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import type {
  BackupDamage,
  BackupRecord,
  BackupTest,
  StoredBackup,
} from "../../../core/model/database/backup.ts";
import type { DataStore } from "../../../core/model/topology.ts";
import type { ClockReadings } from "../../../ports/clock.ts";
import { listCommits } from "../changes/divergence.ts";
import { DatabaseError } from "../database-error.ts";
import { manifestFile } from "../replication/base-backup.ts";
import { openWalSource } from "../replication/local-timeline.ts";
import { progressReporter } from "../replication/progress.ts";
import { findInaccessibleParent, findOsUser, type OsUser } from "../server/os-user.ts";
import { type Binaries, findBinaries } from "../server/process/binaries.ts";
import { hostErrors } from "../server/storage/corruption.ts";
import { makePrivateDirectory, writeDurable } from "../server/storage/durable-file.ts";
import {
  backupOwner,
  clearUnfinished,
  dataDirectory,
  recordFile,
  testFile,
  unfinishedName,
} from "./backup-directory.ts";
import { checkRestored } from "./check-restored.ts";
import { copyChecked, damagesMax, isForbidden, requireFreeSpace } from "./files.ts";
import { type Manifest, readManifest } from "./manifest.ts";
import { ScratchServer } from "./scratch-server.ts";

export interface TestRequest {
  readonly backup: StoredBackup;
  /**
   * The directory in which the test makes a temporary directory for the restored data. Its disk needs room
   * for all of it.
   */
  readonly scratch: string;
  /** The data store whose libraries the recovery preloads. */
  readonly store?: DataStore | undefined;
  readonly binDir: string | undefined;
  readonly runAs: string | undefined;
  readonly clock: ClockReadings;
  /** Version of Holdfast. */
  readonly by: string;
  readonly reportProgress: (text: string) => void;
}

/** Room for the WAL segments that a recovery writes. */
const recoveryBytes = 64 * 1024 * 1024;

/** The findings at the end of a test, whether it passed or failed. */
type Findings = Omit<BackupTest, "schema" | "backup" | "outcome" | "testedAt" | "by" | "tookMs">;

const nothing: Findings = {
  damages: [],
  postgres: "",
  restoreMs: null,
  bytes: 0,
  pagesChecked: null,
  tables: 0,
  rows: 0,
  rowsOf: {},
  lastCommitAt: null,
};

/** Writes the result beside the backup. Rejects, and writes nothing, if the test could not run (RESTORE-2). */
export async function testBackup(request: TestRequest, signal: AbortSignal): Promise<BackupTest> {
  const { backup, clock, by } = request;
  const [testedAt, begin] = [clock.wall(), clock.now()];
  const found = await examine(request, signal);
  const test: BackupTest = {
    schema: 1,
    backup: backup.name,
    outcome: found.damages.length === 0 ? "passed" : "failed",
    testedAt,
    by,
    tookMs: Math.round(clock.now() - begin),
    ...found,
  };
  await writeDurable(join(backup.folder, testFile), `${JSON.stringify(test, null, 2)}\n`, backupOwner);
  return test;
}

async function examine(request: TestRequest, signal: AbortSignal): Promise<Findings> {
  const { backup, scratch } = request;
  const { record } = backup;
  if (!record) return { ...nothing, damages: [{ file: recordFile, because: "it cannot be read" }] };
  const path = join(backup.folder, dataDirectory, manifestFile);
  let manifest: Manifest;
  try {
    manifest = readManifest(await readFile(path));
  } catch (error) {
    if (isForbidden(error)) throw error;
    const because = error instanceof RangeError ? error.message : `it cannot be read: ${error}`;
    return { ...nothing, damages: [{ file: join(dataDirectory, manifestFile), because }] };
  }
  const account = findOsUser(request.runAs);
  const binaries = await findBinariesOf(record, request, account);
  const barrier = findInaccessibleParent(join(scratch, "x"), account);
  if (barrier !== null)
    throw new DatabaseError(
      "HOLDFAST_BACKUP_UNTESTED",
      `user ${account.name} cannot reach ${scratch}: it may not enter ${barrier}; run "chmod o+x ${barrier}" or name another directory with --scratch`,
    );
  await clearUnfinished(scratch, signal);
  requireFreeSpace(scratch, record.bytes + recoveryBytes);
  const place = join(scratch, unfinishedName("testing"));
  await rm(place, { recursive: true, force: true });
  await makePrivateDirectory(place, account);
  try {
    return await restore({ request, record, manifest, account, binaries, place }, signal);
  } finally {
    await rm(place, { recursive: true, force: true });
  }
}

interface Parts {
  readonly request: TestRequest;
  readonly record: BackupRecord;
  readonly manifest: Manifest;
  readonly account: OsUser;
  readonly binaries: Binaries;
  readonly place: string;
}

async function restore(parts: Parts, signal: AbortSignal): Promise<Findings> {
  const { request, record, manifest, account, binaries, place } = parts;
  const { backup, clock, reportProgress } = request;
  const begin = clock.now();
  const dataDir = join(place, dataDirectory);
  const told = progressReporter(10, (text) => reportProgress(`checked and restored ${text}`));
  const { bytes, damages } = await copyChecked({
    from: join(backup.folder, dataDirectory),
    to: dataDir,
    listed: [...manifest.files, ...record.unlisted],
    known: [manifestFile],
    account,
    onProgress: (doneBytes) => told(doneBytes, record.bytes),
    signal,
  });
  if (damages.length > 0) return { ...nothing, bytes, damages: damages.map(below) };
  await using server = await ScratchServer.prepare({
    place,
    dataDir,
    binaries,
    account,
    store: request.store,
  });
  const because = await server.start(signal);
  const known = { ...nothing, bytes, postgres: binaries.version };
  if (/No space left on device/.test(because)) throw new DatabaseError("HOLDFAST_BACKUP_NO_ROOM", because);
  if (hostErrors.test(because))
    throw new DatabaseError(
      "HOLDFAST_BACKUP_UNTESTED",
      `PostgreSQL cannot start on this machine: ${because}`,
    );
  if (because !== "")
    return {
      ...known,
      damages: [{ file: "", because: `PostgreSQL does not start from the backup: ${because}` }],
    };
  const restoreMs = Math.round(clock.now() - begin);
  reportProgress(`restored and consistent after ${restoreMs} ms; reading every table`);
  const checked = await checkRestored(server, dataDir, signal);
  return {
    ...known,
    ...checked,
    restoreMs,
    lastCommitAt: await newestCommit(join(backup.folder, dataDirectory), manifest),
    damages: checked.damages.slice(0, damagesMax).map(below),
  };
}

function below({ file, because }: BackupDamage): BackupDamage {
  return { file: file && `${dataDirectory}/${file}`, because };
}

/** The time of the last commit in the backup's own WAL. The time of earlier commits is unknown. */
async function newestCommit(dataDir: string, { wal }: Manifest): Promise<string | null> {
  const source = openWalSource(join(dataDir, "pg_wal"), wal);
  let newest: string | null = null;
  for (const { begin, end } of wal)
    newest = (await listCommits(source, begin, end)).at(-1)?.committedAt ?? newest;
  return newest;
}

/** Another major version cannot start from the backup, which is no fault of the backup. */
async function findBinariesOf(
  { major }: BackupRecord,
  { binDir }: TestRequest,
  account: OsUser,
): Promise<Binaries> {
  return findBinaries({ binDir, account, major }).catch((cause: unknown) => {
    const because = cause instanceof Error ? cause.message : String(cause);
    throw new DatabaseError(
      "HOLDFAST_BACKUP_UNTESTED",
      `to test this backup, install PostgreSQL ${major}, or name the directory of its programs with --pg-bin: ${because}`,
      { cause },
    );
  });
}
