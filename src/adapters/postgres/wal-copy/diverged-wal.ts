/** Finds where a WAL copy leaves the history of its next primary, and saves the commits that only the copy has (WALCOPY-2). */
import { copyFile, mkdir, open } from "node:fs/promises";
import { dirname, join } from "node:path";
import { segmentName } from "../../../core/archive/layout.ts";
import type { Lsn } from "../../../core/model/database/lsn.ts";
import type { Epoch } from "../../../core/model/id.ts";
import { replaceFileAsync } from "../../../host/files/atomic-file.ts";
import { syncPath } from "../../../host/files/durable.ts";
import type { Divergence } from "../../../ports/database.ts";
import { manifestName, manifestOf } from "../changes/divergence.ts";
import { listLostCommits } from "../changes/lost-writes.ts";
import { compareHistories, type TimelineRange, truncateHistory } from "../replication/local-timeline.ts";
import type { ReplicationConnection } from "../replication/replication.ts";
import type { WalDirectory } from "./wal-directory.ts";

/** The amount compared at the end of the common WAL. Commit records differ by their microsecond timestamps. */
const comparedBytes = 16 * 1024;

export interface CommonWal {
  /** The primary may lack the copy's WAL from here on. */
  readonly end: Lsn;
  /** Whether the copy can continue to receive there. */
  readonly canResume: boolean;
}

interface Primary {
  readonly connection: ReplicationConnection;
  readonly history: readonly TimelineRange[];
  readonly position: Lsn;
  /** Whether its epoch is later than the last one that the copy followed. */
  readonly isNew: boolean;
}

export async function findCommonWal(
  directory: WalDirectory,
  history: readonly TimelineRange[],
  primary: Primary,
): Promise<CommonWal> {
  const { begins, segmentBytes } = directory;
  const { common, forkedAt } = compareHistories(
    truncateHistory(history, directory.end),
    truncateHistory(primary.history, Math.max(primary.position, directory.end)),
  );
  const end = Math.min(forkedAt ?? directory.end, primary.position);
  if (end <= begins || common === null) return { end: begins, canResume: false };
  const from = Math.max(begins, end - (end % segmentBytes || segmentBytes), end - comparedBytes);
  const localWal = directory.read(from, end - from);
  // Two promotions at the same position, unaware of each other, give the same history. Only their WAL differs.
  const collision = { end: Math.max(begins, common.begin), canResume: false };
  try {
    const isSame = localWal.equals(await primary.connection.readWal(common.timeline, from, localWal.length));
    return isSame ? { end, canResume: true } : collision;
  } catch (error) {
    // The primary has removed that WAL.
    if ((error as { readonly code?: unknown }).code !== "58P01") throw error;
    const isPrimarysTimeline = common.timeline === primary.history.at(-1)?.timeline;
    return primary.isNew && isPrimarysTimeline ? collision : { end, canResume: false };
  }
}

export const divergedDirectoryIn = (path: string) => join(path, "diverged");

/** Saves the WAL from `forkedAt` on as segments that `pg_waldump` reads. Returns null if it has no commit of a user. */
export async function saveDivergedCommits(
  directory: WalDirectory,
  history: readonly TimelineRange[],
  forkedAt: Lsn,
  epoch: Epoch,
): Promise<Divergence | null> {
  const { end: endedAt, segmentBytes } = directory;
  if (endedAt <= forkedAt) return null;
  const transactions = await listLostCommits(directory.source(), forkedAt, endedAt);
  if (transactions.every(({ isOwn }) => isOwn)) return null;
  // An attempt that is repeated after a crash gets the same name.
  const keptIn = join(divergedDirectoryIn(directory.path), `${epoch}-wal-${endedAt.toString(16)}`);
  await mkdir(keptIn, { recursive: true, mode: 0o700 });
  for (let at = forkedAt - (forkedAt % segmentBytes); at < endedAt; at += segmentBytes) {
    const timeline = truncateHistory(history, Math.min(endedAt, at + segmentBytes)).at(-1)?.timeline ?? 1;
    const path = join(keptIn, segmentName(timeline, at, segmentBytes));
    await copyFile(directory.pathOf(at), path);
    await using file = await open(path, "r+");
    await file.truncate(segmentBytes);
    await file.sync();
  }
  const divergence = { forkedAt, endedAt, keptIn, transactions };
  const lost = { tables: [], rows: [], hasAsyncCommits: false };
  await replaceFileAsync(join(keptIn, manifestName), manifestOf(divergence, epoch, lost));
  for (const path of [keptIn, dirname(keptIn), directory.path]) await syncPath(path);
  return divergence;
}
