/** Copies a data store into its archive as a base backup: in pieces, so that none of it is ever sent twice, or kept on a disk in between. */
import { setTimeout as sleep } from "node:timers/promises";
import { recordName, timelineOf } from "../../../core/archive/layout.ts";
import type { ArchivedBackup } from "../../../core/model/archive.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import { defaultDatabase } from "../../../core/model/database/postgres.ts";
import type { Epoch } from "../../../core/model/id.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { DataStore } from "../../../core/model/topology.ts";
import type { ClockReadings } from "../../../ports/clock.ts";
import type { Objects } from "../../../ports/objects.ts";
import { backupName } from "../backup/backup-directory.ts";
import { type BackupTls, copyFromIntactSource, findSource, type Source } from "../backup/source.ts";
import { streamBaseBackup } from "../replication/base-backup.ts";
import { ReplicationConnection } from "../replication/replication.ts";
import { unchangedBytesIn } from "./changed-pages.ts";
import { type Basis, findBasis, isBehindBase, isRefusal } from "./incremental-basis.ts";
import { encodeRecord } from "./integrity/record-text.ts";
import { PieceSink, pieceBytes } from "./piece-sink.ts";

/** A standby gets 25 s in all to replay a new checkpoint. Then the primary is copied. */
const standbyAttempts = 8;
const replayWaitMs = 100;

export interface BaseBackupRequest {
  readonly place: Objects;
  readonly store: DataStore;
  /** A standby there is copied if one streams. */
  readonly region: string;
  /** Password of the role `replicator`. */
  readonly password: string;
  readonly tls?: BackupTls | undefined;
  /** Earlier WAL is missing from the archive, or no listed key opens it. */
  readonly walFrom: Lsn;
  /** The ID of the branch that the data store serves, and the epoch of its primary. A member on another one is not copied. */
  readonly served?: { readonly branch: string; readonly epoch: Epoch };
  /** The backups that lead to that branch, oldest first. Omitted if the destination cannot be read. */
  readonly earlier?: readonly ArchivedBackup[] | undefined;
  /** See `BackUpOrder`. */
  readonly fullAfter?: WallMs | undefined;
  readonly clock: ClockReadings;
  /** Version of Holdfast. */
  readonly by: string;
  readonly onProgress: (doneBytes: number, totalBytes: number) => void;
  /** Gets the name of each member whose copy failed on damaged pages. */
  readonly onDamage?: (member: string) => void;
}

export async function takeArchivedBase(
  request: BaseBackupRequest,
  signal: AbortSignal,
): Promise<ArchivedBackup> {
  const { store, region, password, tls, onDamage = () => undefined } = request;
  const sources = { members: store.members, region, password, database: defaultDatabase, tls };
  // A standby's backup begins at the last checkpoint that it has replayed, which may be older than the archive's WAL.
  for (let attempt = 0; ; attempt++) {
    const onlyPrimary = attempt === standbyAttempts;
    try {
      const copy = (source: Source) => takeFrom(source, request, signal);
      return await copyFromIntactSource({ ...sources, onlyPrimary }, copy, onDamage, signal);
    } catch (error) {
      if (!(error instanceof BeginsTooEarly) || onlyPrimary) throw error;
    }
    if (attempt === 0)
      await requestCheckpoint(await findSource({ ...sources, onlyPrimary: true }, signal), signal);
    await sleep(replayWaitMs * 2 ** attempt, undefined, { signal });
  }
}

class BeginsTooEarly extends Error {}

/** The replication role may not run CHECKPOINT. The start of a backup makes one, in a new WAL segment. */
async function requestCheckpoint(primary: Source, signal: AbortSignal): Promise<void> {
  const connection = await ReplicationConnection.open(primary.target, "physical", signal);
  try {
    await new Promise((onRow, reject) => {
      const command = "BASE_BACKUP (CHECKPOINT 'fast', WAIT false, MAX_RATE 32)";
      connection.copy(command, { onRow, onCopy: async () => undefined }).catch(reject);
    });
  } finally {
    connection.close();
  }
}

async function takeFrom(source: Source, request: BaseBackupRequest, signal: AbortSignal) {
  const basis = await findBasis(source, request, signal);
  try {
    return await take(source, request, basis, signal);
  } catch (error) {
    if (!(error instanceof IncrementalRefused)) throw error;
    if (basis.base && (await isBehindBase(source, basis.base, signal))) throw new BeginsTooEarly();
    const whyFull = `PostgreSQL on ${source.member.name} refused an incremental backup: ${error.message}`;
    return take(source, request, { whyFull }, signal);
  }
}

class IncrementalRefused extends Error {}

async function take(
  source: Source,
  request: BaseBackupRequest,
  { base, manifest, whyFull }: Basis,
  signal: AbortSignal,
): Promise<ArchivedBackup> {
  const { place, store, clock, walFrom, served } = request;
  const connection = await ReplicationConnection.open(source.target, "physical", signal);
  const ask = async () => ({
    ...(await connection.identify()),
    version: await connection.serverVersion(),
    size: String((await connection.sql("SHOW wal_segment_size"))[0]?.wal_segment_size),
  });
  const { timeline, version, size } = await ask().finally(() => connection.close());
  // Its epoch is 0 if it has no record of one.
  if (served && (timeline !== timelineOf(served.branch) || (source.epoch || served.epoch) !== served.epoch))
    throw new Error(
      `${source.member.name} is on timeline ${timeline} in epoch ${source.epoch}, which the archive does not follow`,
    );
  const segmentBytes = Number.parseInt(size, 10) * (size.endsWith("GB") ? 2 ** 30 : 2 ** 20);
  const takenAt = clock.wall();
  const name = backupName(takenAt);
  const previous = base ? undefined : request.earlier?.at(-1);
  let [bytes, unchangedBytes, hasBegun] = [0, 0, false];
  const measure = (piece: Buffer) => {
    if (previous) unchangedBytes += unchangedBytesIn(piece, previous.begin);
  };
  const sink = new PieceSink(place, name, measure, signal);
  const copy = async () => {
    const ends = await streamBaseBackup(
      {
        from: source.target,
        maxBytesPerSecond: (store.seedMegabytesPerSecondMax ?? 0) * 1e6,
        withManifest: true,
        // Each piece has its own SHA-256.
        checksums: "CRC32C",
        baseManifest: manifest,
        withWal: false,
        onBegin: (lsn) => {
          hasBegun = true;
          // A restore reads the first segment from its start. A primary begins a new segment for a backup.
          if ((source.role === "primary" ? lsn : lsn - (lsn % segmentBytes)) < walFrom)
            throw new BeginsTooEarly();
        },
        onProgress: (doneBytes, totalBytes) => {
          bytes = doneBytes;
          request.onProgress(doneBytes, totalBytes);
        },
      },
      sink,
      signal,
    );
    return { ...ends, files: await sink.finish() };
  };
  const { begin, end, endTimeline, files } = await copy().catch(async (error: unknown) => {
    await sink.abandon().catch(() => undefined);
    throw base && !hasBegun && isRefusal(error) ? new IncrementalRefused(error.message) : error;
  });
  const record: ArchivedBackup = {
    schema: base ? 2 : 1,
    name,
    store: store.name,
    systemId: source.systemId,
    member: source.member.name,
    timeline: endTimeline,
    branch: endTimeline === timeline ? served?.branch : undefined,
    begin,
    end,
    takenAt,
    endedAt: clock.wall(),
    bytes,
    base: base && { name: base.name, bytes: base.bytes },
    whyFull,
    changed: previous && { since: previous.takenAt, bytes: Math.max(0, bytes - unchangedBytes) },
    major: Number.parseInt(version, 10),
    oldestVersion: source.oldestVersion,
    hasChecksums: source.hasChecksums,
    by: request.by,
    pieceBytes,
    files,
  };
  await place.put(recordName("backups", name), encodeRecord(record), signal);
  return record;
}
