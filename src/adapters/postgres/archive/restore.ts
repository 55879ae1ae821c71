/**
 * Restores a data store from an archive into a directory, and starts a separate server on it that is
 * reachable only through its socket.
 *
 * RESTORE-3. An interrupted restore resumes: the copy at the incomplete file, and the recovery from its last
 *     checkpoint.
 */

import { existsSync } from "node:fs";
import { mkdir, readdir, readFile, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { defaultRates, percentOf, progressOf, type RestoreProgress } from "../../../core/archive/estimate.ts";
import { bytesToRestore } from "../../../core/archive/incremental.ts";
import type { RestoreRates } from "../../../core/model/archive.ts";
import { formatLsn, parseLsn } from "../../../core/model/database/lsn.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { DataStore } from "../../../core/model/topology.ts";
import type { ClockReadings } from "../../../ports/clock.ts";
import type { Objects } from "../../../ports/objects.ts";
import { requireFreeSpace } from "../backup/files.ts";
import { findLinks, ScratchServer } from "../backup/scratch-server.ts";
import type { WalEdit } from "../backup/wal-tablespaces.ts";
import { DirectorySink } from "../replication/base-backup.ts";
import { readControlFile, readPrimaryLimits } from "../server/hot-standby-limits.ts";
import { findInaccessibleParent, findOsUser, type OsUser } from "../server/os-user.ts";
import { type Binaries, findBinaries } from "../server/process/binaries.ts";
import { treePathsOf } from "../server/process/postmaster.ts";
import { killTree } from "../server/process/process-tree.ts";
import { makePrivateDirectory, writeDurable, writeUnsynced } from "../server/storage/durable-file.ts";
import { markerFile } from "../server/storage/member-file.ts";
import { unpacedBytes } from "../server/storage/write-pacer.ts";
import { withFallback } from "./fall-back.ts";
import { checkPieces, fetchBase } from "./fetch-base.ts";
import type { RestorePlan } from "./plan-restore.ts";
import { WalFeed } from "./wal-feed.ts";

export interface RestoreRequest {
  readonly place: Objects;
  readonly plan: RestorePlan;
  /** The directory for `data` and the restore's working files. */
  readonly folder: string;
  /** The data store whose libraries the recovery preloads. */
  readonly store?: DataStore | undefined;
  readonly binDir: string | undefined;
  readonly runAs: string | undefined;
  readonly clock: ClockReadings;
  /** The rates of the last restore test, if known. */
  readonly rates?: RestoreRates | undefined;
  /** No member runs on this host, so the restore may saturate the disk. */
  readonly isAlone?: boolean;
  /** At each tenth of the copy, and of the recovery. */
  readonly onProgress: (progress: RestoreProgress) => void;
  /** The restore has met damage, and starts again with this plan. */
  readonly onFallback?: (plan: RestorePlan) => void;
}

export interface Restored {
  /** Differs from the request's after a fallback. */
  readonly plan: RestorePlan;
  /** The running server, which outlives this process. */
  readonly server: ScratchServer;
  readonly copyMs: SpanMs;
  readonly recoveryMs: SpanMs;
  readonly walBytes: number;
  /** For `makeMemberData`. */
  readonly walEdits: readonly WalEdit[];
}

interface Journal {
  readonly schema: 1;
  readonly backup: string;
  readonly stop: string;
  /** Which file of the backup is being copied, and how much of it is whole. */
  readonly file: number;
  readonly bytes: number;
  readonly isCopied: boolean;
  /** This host's boot ID. The recovery is not durable, so it resumes only if there was no power loss. */
  readonly boot: string;
}

const journalName = "restore.json";

/** Does for the recovery what `WritePacer` does for the copy. PostgreSQL starts no writeback without `fsync`. */
const pacedRecovery = { fsync: "on", backend_flush_after: "512kB" };

export function restoreFromArchive(request: RestoreRequest, signal: AbortSignal): Promise<Restored> {
  return withFallback(request, (plan) => restorePlanned({ ...request, plan }, signal), signal);
}

async function restorePlanned(request: RestoreRequest, signal: AbortSignal): Promise<Restored> {
  const { place, plan, folder, clock } = request;
  const { backup, segments, segmentBytes, stop, timeline } = plan;
  await requireOwn(folder);
  const account = findOsUser(request.runAs);
  const binaries = await findBinaries({ binDir: request.binDir, account, major: backup.major });
  const begin = clock.now();
  // PostgreSQL's user must be able to traverse the parent directories.
  await mkdir(dirname(folder), { recursive: true, mode: 0o711 });
  const barrier = findInaccessibleParent(folder, account);
  if (barrier !== null)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `user ${account.name} cannot reach ${folder}: it may not enter ${barrier}; run "chmod o+x ${barrier}", or name another directory`,
    );
  await makePrivateDirectory(folder, account);
  const dataDir = join(folder, "data");
  // Kill any server that a killed restore has left running.
  if (existsSync(dataDir)) await killTree(treePathsOf(dataDir), signal);
  await copyBase(request, dataDir, account, signal);
  const copied = clock.now();
  // The control file of a backup has the last checkpoint before its end, and its recovery begins with the one before its start.
  const isBegun = !existsSync(join(dataDir, "backup_label"));
  const redo = isBegun ? (readControlFile(dataDir)?.redo ?? 0) : 0;
  // With the segment before: a record that was edited in it may end in the next one.
  const left = { ...plan, segments: segments.filter(({ end }) => redo < end + segmentBytes) };
  const feed = new WalFeed(join(folder, "wal"), account);
  await feed.prepare(left);
  const server = await ScratchServer.prepare(
    { place: folder, dataDir, binaries, account, store: request.store },
    {
      restore_command: feed.command,
      recovery_target_timeline: String(timeline),
      recovery_target_lsn: formatLsn(stop.lsn),
      recovery_target_inclusive: stop.isIncluded ? "on" : "off",
      recovery_target_action: "promote",
      // No client reads during recovery, and without hot standby the settings need not be as high as the
      // primary's.
      hot_standby: "off",
      // It is a copy: after a power cut it is restored again.
      fsync: "off",
      full_page_writes: "off",
      shared_buffers: "256MB",
      checkpoint_timeout: "1h",
      max_wal_size: "4GB",
      ...(!request.isAlone && unpacedBytes < neededBytes(plan) && pacedRecovery),
    },
  );
  const walBytes = left.segments.length * segmentBytes;
  const feeding = new AbortController();
  let failure: unknown = null;
  const fed = feed
    .run(
      place,
      left,
      reporter({ ...request, plan: left }, "recovery"),
      AbortSignal.any([signal, feeding.signal]),
    )
    .catch((error: unknown) => {
      if (!feeding.signal.aborted) failure = error;
    });
  const because = await server
    .start(signal)
    .catch(async (error: unknown) => {
      await server[Symbol.asyncDispose]();
      throw error;
    })
    .finally(() => feeding.abort());
  await fed;
  if (because !== "") {
    const isOfData = server.hasRefusedData();
    await server[Symbol.asyncDispose]();
    // The primary's setting was raised after the base backup. The control file has the new value now.
    const needed = (await readPrimaryLimits(dataDir))?.max_prepared_transactions ?? 0;
    if (failure === null && server.preparedTransactionsMax < needed) return restorePlanned(request, signal);
    throw failure instanceof HoldfastError ? failure : refusal(because, binaries, isOfData);
  }
  await rm(feed.folder, { recursive: true, force: true });
  // It names the member that the backup was taken from, and no other could begin with it.
  await rm(join(dataDir, markerFile), { force: true });
  // A standby that has missed timelines asks for each number.
  for (const [name, text] of plan.histories)
    await writeUnsynced(join(dataDir, "pg_wal", name), text, account);
  // From there on, the new timeline has other records.
  const forkedAt = stop.isIncluded ? stop.end : stop.lsn;
  const walEdits = feed.edits.filter(({ lsn }) => lsn < forkedAt);
  return { plan, server, copyMs: copied - begin, recoveryMs: clock.now() - copied, walBytes, walEdits };
}

/** Takes the bytes that are done, also those from before an interruption. */
function reporter(
  { plan, clock, rates = defaultRates, onProgress }: RestoreRequest,
  what: RestoreProgress["what"],
): (doneBytes: number) => void {
  const sizes = { bytes: bytesToRestore(plan.backup), walBytes: plan.segments.length * plan.segmentBytes };
  let first: { readonly bytes: number; readonly at: number } | null = null;
  let told = -1;
  return (doneBytes) => {
    first ??= { bytes: doneBytes, at: clock.now() };
    const since = { bytes: doneBytes - first.bytes, ms: clock.now() - first.at };
    const progress = progressOf(what, doneBytes, since, sizes, rates);
    if (percentOf(progress) <= told) return;
    told = percentOf(progress);
    onProgress(progress);
  };
}

/** Ensures that nothing is changed or killed in a directory that no restore has created. */
async function requireOwn(folder: string): Promise<void> {
  const names = await readdir(folder).catch((error: NodeJS.ErrnoException) => {
    if (error.code === "ENOENT") return [] as string[];
    throw error;
  });
  if (names.length === 0 || names.includes(journalName)) return;
  throw new HoldfastError(
    "HOLDFAST_RESTORE_IMPOSSIBLE",
    `${folder} is not empty, and was not created by a restore: name another directory`,
  );
}

/** The recovery failed because of the backup or its WAL, and would fail on any host. */
export class UnrecoverableData extends HoldfastError {}

function refusal(because: string, { version }: Binaries, isOfData: boolean): HoldfastError {
  return new (isOfData ? UnrecoverableData : HoldfastError)(
    "HOLDFAST_RESTORE_FAILED",
    `PostgreSQL ${version} did not recover the data: ${because}`,
  );
}

/** RESTORE-3 */
async function copyBase(
  request: RestoreRequest,
  dataDir: string,
  account: OsUser,
  signal: AbortSignal,
): Promise<void> {
  const { place, plan, folder } = request;
  const { backup, stop } = plan;
  const journalFile = join(folder, journalName);
  const fresh: Journal = {
    schema: 1,
    backup: backup.name,
    stop: formatLsn(stop.lsn),
    file: 0,
    bytes: 0,
    isCopied: false,
    boot: await readFile("/proc/sys/kernel/random/boot_id", "utf8").catch(() => ""),
  };
  const before = await readJournal(journalFile);
  const isSame = before?.backup === fresh.backup;
  if (existsSync(dataDir) && before === null)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `${dataDir} already exists, and was not created by a restore of this version: name another directory`,
    );
  // Neither the copy nor the recovery is durable.
  const isSameLife = isSame && before.boot === fresh.boot && fresh.boot !== "";
  const isRecovering = isSameLife && before.isCopied && parseLsn(before.stop) <= stop.lsn;
  // The end of an archive, `--to latest`, is further on each time.
  // A recovery by version 0.3.0 may have linked a tablespace outside the data directory.
  if (isRecovering && existsSync(join(dataDir, "recovery.signal")) && (await findLinks(dataDir)).length === 0)
    return writeDurable(journalFile, `${JSON.stringify({ ...before, stop: fresh.stop })}\n`, account);
  // Otherwise a recovery has changed it.
  const isResuming = isSameLife && !before.isCopied;
  // The plan has checked an incremental backup and its base.
  if (!plan.base) await checkPieces(place, backup, signal);
  if (!isResuming) await rm(dataDir, { recursive: true, force: true });
  let journal = isResuming ? before : fresh;
  const write = (next: Journal) => {
    journal = next;
    return writeDurable(journalFile, `${JSON.stringify(next)}\n`, account);
  };
  await write(journal);
  const done = [...(plan.base?.files ?? []), ...backup.files].slice(0, journal.file);
  const doneBytes = done.reduce(
    (sum, { sums }) => sum + (sums.length - 1) * backup.pieceBytes,
    journal.bytes,
  );
  requireFreeSpace(folder, neededBytes(plan) - doneBytes);
  const sink = new DirectorySink(dataDir, join(dataDir, "pg_tblspc"), account, true, {
    isResuming,
    isPaced: !request.isAlone,
  });
  try {
    await sink.begin();
    const report = reporter(request, "copy");
    const onPiece = async (doneBytes: number, at: Pick<Journal, "file" | "bytes">) => {
      report(doneBytes);
      const isFurther = journal.file < at.file || journal.bytes < at.bytes;
      if (!isFurther || at.bytes === 0) return;
      journal = { ...journal, ...at };
      await writeUnsynced(journalFile, `${JSON.stringify(journal)}\n`, account);
    };
    await fetchBase(
      { place, backup, base: plan.base, sink, done: journal, withManifest: true, onPiece },
      signal,
    );
    // What begins with this data syncs it after the recovery, which writes much of it again.
    await sink.finishUnsynced();
  } finally {
    await sink.close();
  }
  await write({ ...journal, isCopied: true });
}

async function readJournal(path: string): Promise<Journal | null> {
  const text = await readFile(path, "utf8").catch(() => "null");
  // A power loss may leave the journal empty. The directory then still belongs to a restore, but nothing is
  // resumed.
  const found = JSON.parse(text.replaceAll("\0", "") || '{"schema":1}') as Journal | null;
  return found?.schema === 1 ? found : null;
}

/** What the recovery keeps of the WAL at most: `max_wal_size` and somewhat more, and what is fetched ahead. */
const walMaxBytes = 5 * 2 ** 30;

/** The real data may be on the same disk, and must not run out of space. */
export function neededBytes({ backup, segments, segmentBytes }: RestorePlan): number {
  return bytesToRestore(backup) + Math.min(walMaxBytes, segments.length * segmentBytes);
}
