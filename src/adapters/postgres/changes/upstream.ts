/** Checks whether an upstream is the primary of the epoch, and whether a member's history is part of the upstream's. */
import { join } from "node:path";
import { formatLsn, type Lsn } from "../../../core/model/database/lsn.ts";
import {
  compareHistories,
  hasWalAt,
  parseHistory,
  readLocalHistory,
  type TimelineRange,
  truncateHistory,
} from "../replication/local-timeline.ts";
import type { ReplicationConnection } from "../replication/replication.ts";
import { readSegment, segmentSize } from "../replication/wal-files.ts";
import { readControlFile } from "../server/hot-standby-limits.ts";
import type { Server } from "../server/server.ts";
import type { CatchUpTarget } from "./follow.ts";

/** The last bytes of a member's WAL, which lie in one segment. */
export interface WalTail {
  readonly from: Lsn;
  readonly bytes: Buffer;
}

export type HistoryRelation =
  /** The member can stream from the end of its WAL. */
  | { readonly kind: "can-stream"; readonly target: CatchUpTarget }
  /** The member could continue, but the upstream has removed the WAL in between. */
  | {
      readonly kind: "wal-removed";
      readonly target: CatchUpTarget;
      readonly tail: WalTail;
      readonly localHistory: readonly TimelineRange[];
      readonly because: string;
    }
  | {
      readonly kind: "diverged";
      readonly forkedAt: Lsn;
      readonly localHistory: readonly TimelineRange[];
      /** Two timelines have the same number. pg_rewind compares only numbers, and would mistake one for the other. */
      readonly hasTimelineCollision: boolean;
      readonly because: string;
    }
  /** The data belongs to another database system. */
  | { readonly kind: "foreign"; readonly because: string };

/** How many bytes at the end of the common WAL are compared. Commit records differ by their time in microseconds. */
const comparedBytes = 16 * 1024;

/**
 * Compares the histories. `localEnd` must be read before the call. The upstream sends only flushed WAL, so a member that is ahead
 * of the position that it reports has diverged.
 */
export async function compareWithUpstream(
  server: Server,
  connection: ReplicationConnection,
  localEnd: Lsn,
): Promise<HistoryRelation> {
  const { dataDir } = server;
  const identity = await connection.identify();
  const systemId = readControlFile(dataDir)?.systemId ?? "unreadable";
  if (systemId !== identity.systemId)
    return {
      kind: "foreign",
      because: `its database system is ${systemId}, the upstream's is ${identity.systemId}`,
    };
  const text = await connection.timelineHistory(identity.timeline);
  const upstreamHistory = truncateHistory(
    parseHistory(identity.timeline, text),
    Math.max(identity.position, localEnd),
  );
  const localHistory = readLocalHistory(dataDir, localEnd);
  const { common, forkedAt } = compareHistories(localHistory, upstreamHistory);
  const target = { timeline: identity.timeline, position: identity.position };
  const bytesTo = (end: Lsn): Promise<HistoryRelation> | HistoryRelation =>
    common === null
      ? { kind: "can-stream", target }
      : compareBytes(dataDir, connection, { ...common, end }, localHistory, target);
  if (forkedAt === null && (common === null || localEnd <= identity.position)) return bytesTo(localEnd);
  const end = Math.min(forkedAt ?? localEnd, identity.position);
  // Even the WAL before that point may differ.
  const before = hasWalAt(dataDir, truncateHistory(localHistory, end), end - 1) ? await bytesTo(end) : null;
  if (before?.kind === "diverged") return before;
  const hasTimelineCollision = end !== forkedAt;
  const because = hasTimelineCollision
    ? `diverged: its own WAL ends at ${formatLsn(localEnd)}, ahead of the upstream's ${formatLsn(end)}`
    : `diverged: the histories differ from ${formatLsn(end)} on, and its own ends at ${formatLsn(localEnd)}`;
  return { kind: "diverged", forkedAt: end, localHistory, hasTimelineCollision, because };
}

/**
 * For a member that has missed a failover, and whose last WAL the upstream has removed. If it is on the upstream's timeline
 * nevertheless, another promotion has chosen the same number.
 */
export function findCollision({
  localHistory,
  target,
}: HistoryRelation & { readonly kind: "wal-removed" }):
  | (HistoryRelation & { readonly kind: "diverged" })
  | null {
  const last = localHistory.at(-1);
  return last?.timeline === target.timeline ? collisionOn(last, localHistory) : null;
}

function collisionOn(
  { timeline, begin }: TimelineRange,
  localHistory: readonly TimelineRange[],
): HistoryRelation & { readonly kind: "diverged" } {
  return {
    kind: "diverged",
    forkedAt: begin,
    localHistory,
    hasTimelineCollision: true,
    because: `diverged: its timeline ${timeline} differs from the upstream's timeline of that number, at or after ${formatLsn(begin)}`,
  };
}

/**
 * Compares the WAL itself. Two members that were promoted from the same position, unaware of each other, have timelines with
 * the same number, switch point and history file. Only their WAL differs.
 */
async function compareBytes(
  dataDir: string,
  connection: ReplicationConnection,
  common: TimelineRange,
  localHistory: readonly TimelineRange[],
  target: CatchUpTarget,
): Promise<HistoryRelation> {
  const walDir = join(dataDir, "pg_wal");
  const segmentBytes = segmentSize(walDir);
  const { timeline, end } = common;
  const segmentBegin = end === 0 ? 0 : end - 1 - ((end - 1) % segmentBytes);
  const from = Math.max(common.begin, segmentBegin, end - comparedBytes);
  if (end <= from) return { kind: "can-stream", target };
  const localBytes = readSegment(walDir, timeline, from, end - from, segmentBytes);
  let upstreamBytes: Buffer;
  try {
    upstreamBytes = await connection.readWal(timeline, from, localBytes.length);
  } catch (error) {
    // The file of that WAL is missing. The text may be in any language.
    const { code, message } = error as { code?: unknown; message?: string };
    if (code === "58P01")
      return {
        kind: "wal-removed",
        target,
        tail: { from, bytes: localBytes },
        localHistory,
        because: `the upstream: ${message}`,
      };
    throw error;
  }
  return localBytes.equals(upstreamBytes)
    ? { kind: "can-stream", target }
    : collisionOn(common, localHistory);
}
