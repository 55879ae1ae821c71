/** Copies a data store into its archive as a base backup: in pieces, so that none of it is ever sent twice, or kept on a disk in between. */
import { createHash } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { recordName, timelineOf } from "../../../core/archive/layout.ts";
import type { ArchivedBackup } from "../../../core/model/archive.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import { defaultDatabase } from "../../../core/model/database/postgres.ts";
import type { Epoch } from "../../../core/model/id.ts";
import type { DataStore } from "../../../core/model/topology.ts";
import type { ClockReadings } from "../../../ports/clock.ts";
import type { Objects } from "../../../ports/objects.ts";
import { backupName } from "../backup/backup-directory.ts";
import { type BackupTls, copyFromIntactSource, findSource, type Source } from "../backup/source.ts";
import { type BackupSink, manifestFile, streamBaseBackup } from "../replication/base-backup.ts";
import { ReplicationConnection } from "../replication/replication.ts";

const pieceBytes = 16 * 2 ** 20;
/** The number of concurrent uploads, which bounds memory use. */
const atATime = 4;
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
      const copy = (source: Source) => take(source, request, signal);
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

async function take(
  source: Source,
  request: BaseBackupRequest,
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
  const sink = new PieceSink(place, `base/${name}`, signal);
  let bytes = 0;
  const copy = async () => {
    const ends = await streamBaseBackup(
      {
        from: source.target,
        maxBytesPerSecond: (store.seedMegabytesPerSecondMax ?? 0) * 1e6,
        withManifest: true,
        withWal: false,
        onBegin: (lsn) => {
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
    throw error;
  });
  const record: ArchivedBackup = {
    schema: 1,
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
    major: Number.parseInt(version, 10),
    by: request.by,
    pieceBytes,
    files,
  };
  await place.put(recordName("backups", name), Buffer.from(`${JSON.stringify(record)}\n`), signal);
  return record;
}

/** Such as `base/20261122T023000Z/base.tar.000001`. */
export function pieceName(backup: string, file: string, index: number): string {
  return `base/${backup}/${file}.${String(index).padStart(6, "0")}`;
}

class PieceSink implements BackupSink {
  readonly #place: Objects;
  readonly #folder: string;
  readonly #signal: AbortSignal;
  readonly #files: { readonly name: string; readonly sums: string[] }[] = [];
  #parts: Buffer[] = [];
  #bytes = 0;
  readonly #open = new Set<Promise<void>>();
  #failure: unknown = null;
  /** Whether another agent has started a backup in the same second. */
  #isShared = false;

  constructor(place: Objects, folder: string, signal: AbortSignal) {
    this.#place = place;
    this.#folder = folder;
    this.#signal = signal;
  }

  async beginArchive(name: string): Promise<void> {
    await this.#cut();
    this.#files.push({ name, sums: [] });
  }

  beginManifest(): Promise<void> {
    return this.beginArchive(manifestFile);
  }

  async write(bytes: Buffer): Promise<void> {
    let rest = bytes;
    while (rest.length > 0) {
      const part = rest.subarray(0, pieceBytes - this.#bytes);
      this.#parts.push(part);
      this.#bytes += part.length;
      rest = rest.subarray(part.length);
      if (this.#bytes === pieceBytes) await this.#cut();
    }
  }

  async finish() {
    await this.#cut();
    await Promise.all(this.#open);
    if (this.#failure !== null) throw this.#failure;
    return this.#files;
  }

  /** Removes its pieces: on a disk that they have filled, no WAL would be archived either. */
  async abandon(): Promise<void> {
    await Promise.all(this.#open);
    if (this.#isShared || this.#files.length === 0) return;
    for (const { name } of await this.#place.list(`${this.#folder}/`, this.#signal))
      await this.#place.remove(name, this.#signal);
  }

  async #cut(): Promise<void> {
    if (this.#failure !== null) throw this.#failure;
    const file = this.#files.at(-1);
    if (file === undefined || this.#bytes === 0) return;
    const piece = Buffer.concat(this.#parts);
    this.#parts = [];
    this.#bytes = 0;
    file.sums.push(createHash("sha256").update(piece).digest("hex"));
    const name = `${this.#folder}/${file.name}.${String(file.sums.length).padStart(6, "0")}`;
    const stored: Promise<void> = this.#place
      .put(name, piece, this.#signal)
      .then((outcome) => {
        this.#isShared ||= outcome === "differs";
        if (outcome === "differs") throw new Error(`${name} already exists with different content`);
      })
      .catch((error: unknown) => {
        this.#failure ??= error;
      })
      .finally(() => this.#open.delete(stored));
    this.#open.add(stored);
    if (atATime <= this.#open.size) await Promise.race(this.#open);
  }
}
