/** Makes a member a standby of its upstream, whatever state it is in. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import type { Epoch } from "../../../core/model/id.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Divergence, Upstream } from "../../../ports/database.ts";
import { DatabaseError } from "../database-error.ts";
import { hasWalAt } from "../replication/local-timeline.ts";
import { openUpstream } from "../replication/open-upstream.ts";
import { RecoveryStuck } from "../server/process/starting.ts";
import type { Server } from "../server/server.ts";
import { indicatesCorruption } from "../server/storage/corruption.ts";
import { moveToRetainedDirectory, requireUsableDirectory } from "../server/storage/data-directory.ts";
import { retainedDirectoryIn } from "../server/storage/directory-checks.ts";
import { isIoError } from "../server/storage/disk-health.ts";
import { makePrivateDirectory } from "../server/storage/durable-file.ts";
import type { MemberFile } from "../server/storage/member-file.ts";
import { type LostWrites, saveDivergedWal } from "./divergence.ts";
import { type CatchUpTarget, followUpstream, refuseOldEpoch, startFollowing } from "./follow.ts";
import { readLostWrites } from "./lost-writes.ts";
import { isCloneSmaller, rewindMember } from "./rewind.ts";
import { startSealedStandby, walEndOfStandby } from "./sealed.ts";
import { type ArchivedBaseBackup, seedMember } from "./seed.ts";
import type { SeedBackoff } from "./seed-backoff.ts";
import { discardConsentFile } from "./seed-space.ts";
import { compareWithUpstream, findCollision, type HistoryRelation, type WalTail } from "./upstream.ts";

export interface RejoinDeps {
  readonly server: Server;
  readonly file: MemberFile;
  readonly wall: () => WallMs;
  readonly backoff: SeedBackoff;
  readonly archive: SeedingArchive;
  readonly missingWal: MissingWalSource;
  /** Makes inspections report the diverged writes. Once the member follows a new epoch, they are the only evidence of the loss. */
  readonly refreshRetainedData: () => Promise<void>;
}

/** A source of WAL that the upstream has removed. */
export interface MissingWalSource {
  isAvailable(upstream: Upstream, signal: AbortSignal): Promise<boolean>;
  /** Whether the source has all WAL from the end of the member's WAL to the start of the upstream's. */
  coversGap(upstream: Upstream, tail: WalTail, signal: AbortSignal): Promise<boolean>;
  /** Supplies such WAL to the member while `follow` runs. */
  supply(upstream: Upstream, onProgress: (text: string) => void, follow: () => Promise<void>): Promise<void>;
}

export interface SeedingArchive {
  /** Finds an archived backup that is preferable to copying the primary, or is the only option; null if there is none. */
  find(
    source: { readonly systemId: string; readonly timeline: number; readonly epoch: Epoch },
    isOnlyOption: boolean,
    signal: AbortSignal,
  ): Promise<ArchivedBaseBackup | null>;
  /** True if the last seed that relied on the archive could not follow its primary. */
  isOutdated: boolean;
}

export interface RejoinRequest {
  readonly upstream: Upstream;
  /** A nearer standby of the upstream. A base backup is taken from the upstream only if this one fails. */
  readonly neighbour?: Upstream | undefined;
  /** Copies the upstream even if the existing data could be used. */
  readonly replace: boolean;
  readonly maxBytesPerSecond: number;
  readonly onProgress: (text: string) => void;
}

export interface Rejoined {
  readonly how: "followed" | "started" | "rewound" | "seeded";
  readonly divergence: Divergence | null;
}

/** Changes the upstream of a running standby if its history is part of that upstream's history. */
export async function followIfHistoryMatches(
  server: Server,
  file: MemberFile,
  upstream: Upstream,
  signal: AbortSignal,
): Promise<void> {
  refuseOldEpoch(file, upstream);
  const localEnd = await walEndOfStandby(server, file, signal);
  const connection = await openUpstream(server, upstream, signal);
  let target: CatchUpTarget;
  try {
    const relation = await compareWithUpstream(server, connection, localEnd);
    if (relation.kind !== "can-stream")
      throw new DatabaseError(
        "HOLDFAST_PG_DIVERGED",
        `${file.state.member} cannot replicate from ${upstream.member}: ${relation.because}; it has to rejoin`,
        { mustRejoin: true },
      );
    target = relation.target;
  } finally {
    connection.close();
  }
  await followUpstream(server, file, upstream, target, signal);
}

/**
 * Rejoins a member in the cheapest way that its data allows. To find the end of its WAL, it starts PostgreSQL as a standby without an
 * upstream. That also recovers it from a crash, as pg_rewind requires. PostgreSQL determines the last valid record; Holdfast's WAL
 * reader only lists the diverged transactions.
 */
export async function rejoinMember(
  deps: RejoinDeps,
  request: RejoinRequest,
  signal: AbortSignal,
): Promise<Rejoined> {
  const { server, file } = deps;
  const { upstream, onProgress } = request;
  refuseOldEpoch(file, upstream);
  // Read first, because the start below resets the epoch.
  const lastEpoch = Math.max(file.state.epoch, file.state.floor);
  const connection = await openUpstream(server, upstream, signal);
  try {
    const needsSeed = request.replace || !server.hasData() || file.state.unfinished !== "";
    if (needsSeed) return await seed(deps, request, null, signal);
    warnOfVersionMismatch(server, upstream, await connection.serverVersion(), onProgress);
    const start = await startForInspection(deps, onProgress, signal);
    if (start.kind === "unreadable") {
      onProgress(
        `PostgreSQL cannot start with its data (${start.because}): the data is moved aside, and the member is cloned from the primary again`,
      );
      return await seed(deps, request, await moveDataAside(deps, lastEpoch), signal);
    }
    const relation = await compareWithUpstream(server, connection, start.end);
    if (
      relation.kind === "can-stream" ||
      (relation.kind === "wal-removed" && (await deps.missingWal.coversGap(upstream, relation.tail, signal)))
    ) {
      await deps.missingWal.supply(upstream, onProgress, () =>
        followUpstream(server, file, upstream, relation.target, signal),
      );
      return { how: start.kind === "running" ? "followed" : "started", divergence: null };
    }
    const mayHaveLostWrites = lastEpoch < (upstream.lossAt ?? 0);
    const found =
      (relation.kind === "wal-removed" && mayHaveLostWrites && findCollision(relation)) || relation;
    onProgress(found.because);
    if (found.kind === "wal-removed") return await seed(deps, request, null, signal);
    // Once PostgreSQL has recycled diverged WAL, the data files are the last copy of its commits.
    if (
      found.kind === "foreign" ||
      (mayHaveLostWrites && !hasWalAt(server.dataDir, found.localHistory, found.forkedAt))
    ) {
      await server.stopFast(signal);
      return await seed(deps, request, await moveDataAside(deps, lastEpoch), signal);
    }
    const directory = await divergedDirectory(deps, lastEpoch);
    const { localHistory, forkedAt: from } = found;
    const lost = await readLostWrites(server, localHistory, { from, to: start.end, directory });
    await server.stopFast(signal);
    const tail = { ...found, endedAt: start.end, lastEpoch, lost, directory };
    return await rejoinDiverged(deps, request, tail, signal);
  } finally {
    connection.close();
  }
}

/** Different minor releases work together, but the older one lacks fixes. */
function warnOfVersionMismatch(
  server: Server,
  upstream: Upstream,
  upstreamVersion: string,
  onProgress: (text: string) => void,
): void {
  const { binaries, conf } = server.context;
  if (binaries.version !== upstreamVersion)
    onProgress(
      `${upstream.member} runs PostgreSQL ${upstreamVersion}, and ${conf.member.name} ${binaries.version}: update the older one`,
    );
}

/** Runs before the base backup, which could not start without binaries of the upstream's major version. */
async function requireBinaries(server: Server, upstream: Upstream, upstreamVersion: string): Promise<void> {
  await server.files.resolveBinaries(Number.parseInt(upstreamVersion, 10)).catch((cause: Error) => {
    const because = `${upstream.member} runs PostgreSQL ${upstreamVersion}, and its standby ${server.context.conf.member.name} needs the same: ${cause.message}`;
    throw new DatabaseError("HOLDFAST_PG_NOT_FOUND", because, { cause });
  });
}

type StartOutcome =
  | { readonly kind: "running" | "started"; readonly end: Lsn }
  | { readonly kind: "unreadable"; readonly because: string };

async function startForInspection(
  deps: RejoinDeps,
  onProgress: (text: string) => void,
  signal: AbortSignal,
): Promise<StartOutcome> {
  const { server, file } = deps;
  await server.finishStart(signal);
  if (server.hasProcesses()) {
    try {
      return { kind: "running", end: await walEndOfStandby(server, file, signal) };
    } catch {
      signal.throwIfAborted();
      onProgress("stopping the running PostgreSQL");
      await server.kill(signal);
    }
  }
  onProgress("starting PostgreSQL to find the end of its history");
  try {
    return { kind: "started", end: await startSealedStandby(server, file, 0, signal) };
  } catch (error) {
    signal.throwIfAborted();
    // After an I/O error the data may still be intact, and a new base backup on the same disk would be no safer.
    if (!(error instanceof DatabaseError) || error.code !== "HOLDFAST_PG_START" || isIoError(error))
      throw error;
    if (error instanceof RecoveryStuck || indicatesCorruption(error.message))
      return { kind: "unreadable", because: error.message };
    throw new DatabaseError(
      "HOLDFAST_PG_START",
      `${error.message}; its data is unchanged: remove the cause, or move ${server.dataDir} away, and its agent clones the primary again`,
      { retryable: true, cause: error },
    );
  }
}

async function rejoinDiverged(
  deps: RejoinDeps,
  request: RejoinRequest,
  relation: HistoryRelation & { readonly kind: "diverged" } & {
    readonly endedAt: Lsn;
    readonly lastEpoch: Epoch;
    readonly lost: LostWrites;
    readonly directory: string;
  },
  signal: AbortSignal,
): Promise<Rejoined> {
  const { server, file } = deps;
  const { upstream, onProgress } = request;
  const { account } = server.context;
  const { forkedAt, endedAt, localHistory: history, lastEpoch: epoch, lost, directory } = relation;
  const { dataDir } = server;
  const divergence = await saveDivergedWal({
    dataDir,
    history,
    forkedAt,
    endedAt,
    directory,
    account,
    epoch,
    lost,
  });
  await deps.refreshRetainedData();
  onProgress(`kept ${divergence.transactions.length} diverged transactions in ${directory}`);
  if (server.context.binaries.pgRewind === null || relation.hasTimelineCollision)
    return seed(deps, request, divergence, signal);
  const isLimited = request.maxBytesPerSecond > 0;
  if (isLimited && !deps.backoff.hasFailed && (await isCloneSmaller(server, upstream, signal))) {
    onProgress(`${upstream.member} has much more WAL than data, so a clone is faster than pg_rewind`);
    return seed(deps, request, divergence, signal);
  }
  const connection = await openUpstream(server, upstream, signal);
  try {
    const target = await connection.identify();
    await rewindMember(server, file, { ...request, connection }, signal);
    await deps.missingWal.supply(upstream, onProgress, () =>
      startFollowing(server, file, upstream, target, signal),
    );
    return { how: "rewound", divergence };
  } catch (error) {
    signal.throwIfAborted();
    // The member is already rewound; only its upstream is gone.
    if (!(error instanceof DatabaseError) || error.code === "HOLDFAST_PG_UPSTREAM") throw error;
    onProgress(`rewinding failed, so the member is cloned from the primary again: ${error.message}`);
  } finally {
    connection.close();
  }
  return seed(deps, request, divergence, signal);
}

async function seed(
  deps: RejoinDeps,
  request: RejoinRequest,
  divergence: Divergence | null,
  signal: AbortSignal,
): Promise<Rejoined> {
  const { server, file } = deps;
  const { upstream, onProgress } = request;
  const slotConnection = await openUpstream(server, upstream, signal);
  try {
    const upstreamVersion = await slotConnection.serverVersion();
    await requireBinaries(server, upstream, upstreamVersion);
    warnOfVersionMismatch(server, upstream, upstreamVersion, onProgress);
    await slotConnection.reserveWal().catch((error: Error) => {
      signal.throwIfAborted();
      onProgress(`${upstream.member} keeps no WAL for the new standby: ${error.message}`);
    });
    const source = await slotConnection.identify();
    const { systemId } = source;
    // An operator who requests a reseed is assumed to have fixed the cause of earlier failures.
    if (request.replace || existsSync(discardConsentFile(server))) deps.backoff.reset();
    const { archive, backoff } = deps;
    // The archive and a nearby standby get one attempt each, which a problem of this host must not use up.
    await requireUsableDirectory(file, server.dataDir);
    // A base backup that includes its WAL fails at the very end if the source has removed some of it.
    const withoutWal = !archive.isOutdated && (await deps.missingWal.isAvailable(upstream, signal));
    const isSeededFromStandby = await seedFromNearbyStandby(
      deps,
      { ...request, systemId, withoutWal },
      signal,
    );
    // Damaged pages may be in the archive too.
    const mayUseArchive = !isSeededFromStandby && !request.replace && !archive.isOutdated;
    const archived = mayUseArchive
      ? await archive.find({ ...source, epoch: upstream.epoch }, backoff.hasFailed, signal)
      : null;
    if (archived) {
      archive.isOutdated = true;
      await seedMember(server, file, { ...request, systemId, archived }, signal);
    } else if (!isSeededFromStandby)
      await backoff.run(upstream, signal, () =>
        seedMember(server, file, { ...request, systemId, withoutWal }, signal),
      );
    archive.isOutdated ||= withoutWal;
    const connection = await openUpstream(server, upstream, signal);
    const target = await connection.identify().finally(() => connection.close());
    await deps.missingWal.supply(upstream, onProgress, () =>
      startFollowing(server, file, upstream, target, signal),
    );
    archive.isOutdated = false;
    backoff.hasTriedNearbyStandby = false;
  } finally {
    slotConnection.close();
  }
  return { how: "seeded", divergence };
}

/** Seeds from a nearby standby, once. If that fails, or the member then cannot follow the upstream, the retry uses another source. */
async function seedFromNearbyStandby(
  { server, file, backoff }: RejoinDeps,
  request: RejoinRequest & { readonly systemId: string; readonly withoutWal: boolean },
  signal: AbortSignal,
): Promise<boolean> {
  const { neighbour } = request;
  if (!neighbour || backoff.hasTriedNearbyStandby) return false;
  backoff.hasTriedNearbyStandby = true;
  try {
    await seedMember(server, file, { ...request, upstream: neighbour }, signal);
    return true;
  } catch (error) {
    signal.throwIfAborted();
    request.onProgress(`cannot copy from ${neighbour.member}: ${(error as Error).message}`);
    return false;
  }
}

async function divergedDirectory(deps: RejoinDeps, epoch: Epoch): Promise<string> {
  const parent = retainedDirectoryIn(deps.server.context.stateDir);
  await makePrivateDirectory(parent, deps.server.context.account);
  const at = new Date(deps.wall()).toISOString().replace(/[-:.]/g, "");
  return join(parent, `${epoch}-${at}`);
}

/** Renames a data directory that the member cannot continue with, and keeps it for an operator. */
async function moveDataAside(deps: RejoinDeps, epoch: Epoch): Promise<Divergence> {
  const { server, file } = deps;
  const directory = await divergedDirectory(deps, epoch);
  await file.update({ unfinished: "seed" });
  const retainedDirectory = await moveToRetainedDirectory(server.dataDir, directory, server.context.account);
  return { forkedAt: 0, endedAt: 0, keptIn: retainedDirectory, transactions: [] };
}
