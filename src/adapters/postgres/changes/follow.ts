/** Points a standby at an upstream, and confirms that it streams. */
import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { historyFileName } from "../../../core/archive/layout.ts";
import { type Lsn, parseLsn } from "../../../core/model/database/lsn.ts";
import type { TimelineFork } from "../../../core/model/record.ts";
import { StallDetector } from "../../../host/stall.ts";
import type { Upstream } from "../../../ports/database.ts";
import { DatabaseError } from "../database-error.ts";
import { endOfRecords } from "../replication/complete-records.ts";
import { historyFileForFork, readLocalHistory } from "../replication/local-timeline.ts";
import { unblockReplay } from "../replication/replay.ts";
import type { WarmReplication } from "../replication/warm-replication.ts";
import {
  positionOf,
  readStandbyStatus,
  requireStandbyStatus,
  type StandbyRow,
} from "../server/checks/standby-status.ts";
import { readLog } from "../server/process/postmaster.ts";
import type { Server } from "../server/server.ts";
import { resolveHost } from "../server/settings/configuration.ts";
import { isLogPlain } from "../server/settings/plain-log.ts";
import {
  blockAllCommitsNames,
  conninfo,
  type RoleSettings,
  standbyName,
} from "../server/settings/settings.ts";
import { writeAtomic } from "../server/storage/durable-file.ts";
import type { MemberFile } from "../server/storage/member-file.ts";
import { until } from "../until.ts";
import { completeHistoryFiles } from "./history-files.ts";
import { startStandby } from "./new-tablespaces.ts";
import { confirmPause } from "./sealed.ts";

/**
 * The upstream's position when it was queried. A WAL receiver streams each older timeline first. A standby that is sealed or
 * promoted before it reaches this target would lack WAL that other members have.
 */
export interface CatchUpTarget {
  /** The timeline to follow, or null to accept any timeline that the upstream is on. */
  readonly timeline: number | null;
  readonly position: Lsn;
}

/**
 * Gives a sealed standby the history of the timeline to follow, so that it requests that one at once. Otherwise it
 * requests its current timeline, receives the segment from its start, learns that the timeline has ended, and starts
 * again: 0.65 s if the upstream is 40 ms away. A failed attempt costs only that time, because recovery itself checks the
 * file.
 */
async function installTimelineHistory(
  server: Server,
  fork: TimelineFork,
  row: StandbyRow,
  signal: AbortSignal,
): Promise<void> {
  const { dataDir, logFile } = server;
  const file = join(dataDir, "pg_wal", historyFileName(fork.timeline));
  if (!row.standby || row.startup === null || row.receiver !== null || existsSync(file)) return;
  const isOnParent = readLocalHistory(dataDir, positionOf(row)).at(-1)?.timeline === fork.parent;
  const text = historyFileForFork(dataDir, fork);
  if (!isOnParent || text === null || fork.at < parseLsn(row.replayed)) return;
  const logOffset = statSync(logFile).size;
  // The file is written atomically. Without it, the WAL receiver discovers the timeline itself, which is slower.
  await writeAtomic(file, text, server.context.account);
  // The startup process looks for new timelines when it wakes up and has nothing to read.
  process.kill(row.startup, "SIGHUP");
  if (!isLogPlain(server.context.conf)) {
    // This is a few milliseconds slower than reading the log. The startup process checks for new timelines in every second
    // loop.
    for (let round = 0; round < 2; round++) await confirmPause(server, signal);
    return;
  }
  // PostgreSQL accepts the timeline, or refuses it for one of two reasons. Its log says so in English.
  const outcomePattern = new RegExp(
    `new (target timeline is ${fork.timeline}\\b|timeline ${fork.timeline} (is not a child|forked off))`,
  );
  for (let poll = 0; poll < timelinePollsMax; poll++) {
    signal.throwIfAborted();
    if (outcomePattern.test(readLog(logFile, () => logOffset))) return;
    await pause(2);
  }
}

/** A quarter of a second. One or two checks are usually enough, but a busy machine needs more. */
const timelinePollsMax = 125;

export function refuseOldEpoch(file: MemberFile, upstream: Upstream): void {
  const { member, floor, epoch } = file.state;
  const highestEpoch = Math.max(floor, epoch);
  if (highestEpoch <= upstream.epoch) return;
  throw new DatabaseError(
    "HOLDFAST_PG_EPOCH",
    `${member} cannot replicate from ${upstream.member} of epoch ${upstream.epoch}: it has already seen epoch ${highestEpoch}`,
  );
}

/** Follows `upstream`; resolves when the standby streams. The caller has to make sure that their histories agree. */
export async function followUpstream(
  server: Server,
  file: MemberFile,
  upstream: Upstream,
  target: CatchUpTarget,
  signal: AbortSignal,
): Promise<void> {
  await server.files.setRole(await attach(server, file, upstream, target, signal));
  await completeHistoryFiles(server, target.position);
}

/**
 * Follows a primary that has just been promoted, while every commit waits for this standby. Resolves with its final role
 * settings, to be written later: each process of the server reads them.
 */
export async function followPromoted(
  server: Server,
  file: MemberFile,
  upstream: Upstream,
  { promotedAt, fork, warmConnection }: PromotedUpstream,
  signal: AbortSignal,
): Promise<RoleSettings> {
  refuseOldEpoch(file, upstream);
  const row = await readStandbyStatus(server);
  if (promotedAt < positionOf(row) && promotedAt < endOfRecords(server.dataDir, row))
    throw new DatabaseError(
      "HOLDFAST_PG_DIVERGED",
      `${server.context.conf.member.name} cannot replicate from ${upstream.member} without a history check: its own WAL ends beyond the promotion; compare the histories`,
    );
  if (fork) await installTimelineHistory(server, fork, row, signal);
  const target = { timeline: fork?.timeline ?? null, position: promotedAt };
  return attach(server, file, upstream, target, signal, warmConnection, row);
}

/** Where and how a standby can start to follow a newly promoted primary. */
export interface PromotedUpstream {
  readonly promotedAt: Lsn;
  readonly fork: TimelineFork | undefined;
  /** A warm replication connection to the new primary. */
  readonly warmConnection: WarmReplication | null;
}

async function attach(
  server: Server,
  file: MemberFile,
  upstream: Upstream,
  target: CatchUpTarget,
  signal: AbortSignal,
  warmConnection: WarmReplication | null = null,
  knownStatus: StandbyRow | null = null,
): Promise<RoleSettings> {
  const row = await requireStandbyStatus(server, "attach", knownStatus);
  // Both writes run in parallel. If an old seal survives on disk, it has no effect, because it refers to an earlier revision of the
  // control store.
  const { account, conf } = server.context;
  const [preferred = null, resolved] = await Promise.all([
    warmConnection?.listenForReceiver(conf.socketDir, account),
    resolveHost(upstream.address.host),
  ]);
  const primaryConninfo = conninfo(conf, upstream, server.files.passFile, { preferred, resolved });
  await Promise.all([
    file.update(standbyStateFor(file, upstream)),
    server.files.setRole(
      { conninfo: primaryConninfo, syncNames: blockAllCommitsNames, isChangingUpstream: true },
      [row.startup],
    ),
  ]);
  await awaitStreaming(server, upstream, target, signal);
  return { conninfo: primaryConninfo, syncNames: blockAllCommitsNames };
}

/** A member that has followed an epoch refuses all older ones, even after the control store is restored from an old backup. */
function standbyStateFor(file: MemberFile, { epoch }: Upstream) {
  const highestEpoch = Math.max(file.state.floor, epoch);
  return {
    role: "standby",
    epoch,
    floor: highestEpoch,
    sealedBasis: 0,
    sealedPosition: 0,
    ownEnd: 0,
  } as const;
}

/** Starts a data directory that needs the upstream's WAL to become consistent: a new base backup, or the result of pg_rewind. */
export async function startFollowing(
  server: Server,
  file: MemberFile,
  upstream: Upstream,
  target: CatchUpTarget,
  signal: AbortSignal,
): Promise<void> {
  await file.update(standbyStateFor(file, upstream));
  const resolved = await resolveHost(upstream.address.host);
  const primaryConninfo = conninfo(server.context.conf, upstream, server.files.passFile, {
    preferred: null,
    resolved,
  });
  const role = { conninfo: primaryConninfo, syncNames: blockAllCommitsNames };
  await server.files.prepare({ role: "standby", ...role, isChangingUpstream: true });
  await startStandby(server, signal);
  // A rewound or seeded member counts as a standby from here on: it has all the WAL that it needs to be consistent.
  if (file.state.unfinished !== "") await file.update({ unfinished: "" });
  await awaitStreaming(server, upstream, target, signal);
  await server.files.setRole(role);
  await completeHistoryFiles(server, target.position);
}

/**
 * How long a standby waits for WAL before the attempt fails. Its upstream may be gone; while it waits, it can neither confirm
 * what it has nor follow another member.
 */
const stallTimeoutMs = 10_000;

/** Polls between checks for queries that block replay: about 200 ms. Without a recovery conflict, a standby streams by then. */
const pollsPerBlockerCheck = 20;

async function awaitStreaming(
  server: Server,
  upstream: Upstream,
  target: CatchUpTarget,
  signal: AbortSignal,
): Promise<void> {
  const { member } = server.context.conf;
  const name = standbyName(member.name, upstream.epoch);
  let polls = 0;
  const stall = new StallDetector(stallTimeoutMs, server.progress.read);
  await until(
    async () => {
      const row = await readStandbyStatus(server);
      const position = positionOf(row);
      if (stall.isStalled())
        throw new DatabaseError(
          "HOLDFAST_PG_UPSTREAM",
          `${member.name} has received nothing from ${upstream.member} for ${stallTimeoutMs / 1000} s, although WAL is missing; it reconnects`,
          { retryable: true },
        );
      // libpq renders the name without quotes; after a receiver has changed its timeline, the name has our quotes.
      const hasExpectedName = new RegExp(`application_name='?${name}'?(\\s|$)`).test(
        row.receiver_conninfo ?? "",
      );
      const hasCaughtUp =
        (target.timeline === null || row.receiver_timeline === target.timeline) &&
        target.position <= position;
      const isStreaming = hasExpectedName && row.receiver_status === "streaming";
      if (isStreaming && hasCaughtUp) return true;
      // A standby switches to its upstream, or to a new timeline there, only between two records that it replays. A query that
      // conflicts with the replay would delay that.
      polls += 1;
      if (!isStreaming && polls % pollsPerBlockerCheck === 0) await unblockReplay(server, signal);
      return undefined;
    },
    // The primary counts the standby as soon as it streams. This polling interval delays only the agent's report, and each poll is
    // costly.
    10,
    signal,
  );
}
