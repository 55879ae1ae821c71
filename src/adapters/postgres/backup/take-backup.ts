/**
 * Takes a base backup of a data store into its own directory: complete, synced and described, or not at all.
 */
import { mkdir, readFile, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { BackupRecord, ListedFile, StoredBackup } from "../../../core/model/database/backup.ts";
import { defaultDatabase } from "../../../core/model/database/postgres.ts";
import type { DataStore } from "../../../core/model/topology.ts";
import { move } from "../../../host/files/durable.ts";
import type { ClockReadings } from "../../../ports/clock.ts";
import { DatabaseError } from "../database-error.ts";
import { manifestFile, takeBaseBackup } from "../replication/base-backup.ts";
import { progressReporter } from "../replication/progress.ts";
import type { ReplicationTarget } from "../replication/replication.ts";
import { writeDurable } from "../server/storage/durable-file.ts";
import {
  backupName,
  backupOwner,
  backupsToPrune,
  clearUnfinished,
  dataDirectory,
  findBackup,
  listBackups,
  makeBackupDirectory,
  pastBackups,
  recordFile,
  removeBackup,
  unfinishedName,
} from "./backup-directory.ts";
import { listFile, requireFreeSpace, treeOf } from "./files.ts";
import { readManifest } from "./manifest.ts";
import { type BackupTls, copyFromIntactSource, describeDamage, type Source } from "./source.ts";

export interface TakeBackupRequest {
  /** A directory for this data store alone. */
  readonly folder: string;
  readonly topology: string;
  readonly store: DataStore;
  /** The region where the backup is kept. */
  readonly region: string;
  /** Password of the role `replicator`. */
  readonly password: string;
  readonly tls?: BackupTls | undefined;
  readonly clock: ClockReadings;
  /** Version of Holdfast. */
  readonly by: string;
  readonly reportProgress: (text: string) => void;
}

/** Resolves when the backup is synced to disk. */
export function takeBackup(request: TakeBackupRequest, signal: AbortSignal): Promise<StoredBackup> {
  const { store, region, password, tls, reportProgress } = request;
  const sources = { members: store.members, region, password, database: defaultDatabase, tls };
  return copyFromIntactSource(
    sources,
    (source) => takeFrom(source, request, signal),
    (member) => reportProgress(describeDamage(member)),
    signal,
  );
}

async function takeFrom(
  source: Source,
  request: TakeBackupRequest,
  signal: AbortSignal,
): Promise<StoredBackup> {
  const { folder, store, clock } = request;
  request.reportProgress(`copying from ${source.member.name}, ${source.role} of epoch ${source.epoch}`);
  await makeBackupDirectory(folder);
  await clearUnfinished(folder, signal);
  const [startedAt, begin] = [clock.wall(), clock.now()];
  const name = backupName(startedAt);
  const making = join(folder, unfinishedName("taking", name));
  await rm(making, { recursive: true, force: true });
  await mkdir(making, { mode: 0o700 });
  try {
    const data = join(making, dataDirectory);
    await copyFrom(request, source.target, data, signal);
    const listed = readManifest(await readFile(join(data, manifestFile))).files;
    const names = new Set([...listed.map(({ path }) => path), manifestFile]);
    const unlisted: ListedFile[] = [];
    for (const path of (await treeOf(data)).files)
      if (!names.has(path)) unlisted.push(await listFile(data, path, signal));
    const record: BackupRecord = {
      schema: 1,
      topology: request.topology,
      store: store.name,
      member: source.member.name,
      region: source.member.region,
      role: source.role,
      epoch: source.epoch,
      systemId: source.systemId,
      takenAt: startedAt,
      tookMs: Math.round(clock.now() - begin),
      bytes: [...listed, ...unlisted].reduce((sum, { bytes }) => sum + bytes, 0),
      major: Number.parseInt((await readFile(join(data, "PG_VERSION"))).toString("utf8"), 10),
      by: request.by,
      unlisted,
    };
    await writeDurable(join(making, recordFile), `${JSON.stringify(record, null, 2)}\n`, backupOwner);
    await move(making, join(folder, name));
  } catch (error) {
    await rm(making, { recursive: true, force: true });
    throw error;
  }
  return findBackup(folder, name);
}

/** Removes old backups (SHELF-3); resolves with their names. */
export async function pruneBackups(folder: string, keep: number): Promise<readonly string[]> {
  const going = backupsToPrune(pastBackups(await listBackups(folder)), keep);
  for (const { name } of going) await removeBackup(folder, name);
  return going.map(({ name }) => name);
}

async function copyFrom(
  { store, reportProgress }: TakeBackupRequest,
  from: ReplicationTarget,
  folder: string,
  signal: AbortSignal,
): Promise<void> {
  const told = progressReporter(10, (text) => reportProgress(`copied ${text}`));
  let isFirst = true;
  const onProgress = (doneBytes: number, totalBytes: number) => {
    // Checks the free space before the disk is full, since other programs may write to it too.
    if (isFirst) requireFreeSpace(dirname(folder), totalBytes - doneBytes);
    isFirst = false;
    told(doneBytes, totalBytes);
  };
  const maxBytesPerSecond = (store.seedMegabytesPerSecondMax ?? 0) * 1e6;
  try {
    await takeBaseBackup(
      {
        from,
        folder,
        tablespaces: join(folder, "pg_tblspc"),
        account: backupOwner,
        maxBytesPerSecond,
        withManifest: true,
        onProgress,
      },
      signal,
    );
  } catch (error) {
    if (!(error instanceof DatabaseError) || error.code !== "HOLDFAST_PG_SEED") throw error;
    const isFull = (error.cause as NodeJS.ErrnoException | undefined)?.code === "ENOSPC";
    const code = isFull ? "HOLDFAST_BACKUP_NO_ROOM" : "HOLDFAST_BACKUP_NOT_TAKEN";
    throw new DatabaseError(code, error.message, { retryable: !isFull, cause: error });
  }
}
