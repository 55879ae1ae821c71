/**
 * Finds what blocks a standby's replay, reports it to operators, and removes it before a seal or a promotion.
 *
 * Received WAL is durable, and the standby can acknowledge it. But the startup process must replay WAL before the standby can
 * be sealed, promoted or given a new upstream, and it does nothing else while a query, a pause or an apply delay blocks it.
 */
import { hotStandbySettingNames } from "../../../core/model/database/postgres.ts";
import type { ReplayLag } from "../../../core/model/record.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { psqlInstruction } from "../server/checks/psql-command.ts";
import { findLowSettings, type HotStandbyLimits, readPrimaryLimits } from "../server/hot-standby-limits.ts";
import { signalReload, treePathsOf } from "../server/process/postmaster.ts";
import { killCommandOf } from "../server/process/process-tree.ts";
import type { Server } from "../server/server.ts";
import type { PreparedQuery } from "../server/session.ts";
import { configuredLimitsOf, userSettingsOf } from "../server/settings/settings.ts";

interface BlockingSession {
  readonly pid: number;
  readonly user: string;
  readonly name: string;
  readonly client: string | null;
  readonly since: string | null;
  readonly query: string;
}

interface BlockerRow {
  readonly standby: boolean;
  readonly startup: number | null;
  /** The startup process's `wait_event`. */
  readonly waits: string | null;
  readonly pause: string | null;
  readonly delay: string;
  /** Whether `restore_command` is set. The startup process notices its removal only after the running command returns. */
  readonly restores: boolean;
  /** The settings that must be at least as high as on the primary, such as `max_connections`. */
  readonly coupled: HotStandbyLimits;
  readonly readers: readonly BlockingSession[] | null;
}

/**
 * The sessions that the startup process waits for. For a lock, these are its holders, which pg_blocking_pids does not report
 * for this process. For a snapshot conflict, PostgreSQL names none, so the oldest snapshot is terminated first. For a buffer
 * pin, it is the session that is reading.
 */
const replayBlockersQuery: PreparedQuery = {
  name: "replay-hold",
  text: `
  select pg_is_in_recovery() as standby, s.pid as startup, s.wait_event as waits,
    case when pg_is_in_recovery() then pg_get_wal_replay_pause_state() end as pause,
    current_setting('recovery_min_apply_delay') as delay, current_setting('restore_command') <> '' as restores,
    json_build_object(${hotStandbySettingNames.map((name) => `'${name}', current_setting('${name}')::int`).join(", ")}) as coupled,
    (select json_agg(reader) from (
       select a.pid, a.usename as "user", a.application_name as name, host(a.client_addr) as client,
              to_char(a.xact_start at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"') as since, left(a.query, 500) as query
       from pg_stat_activity a
       where a.backend_type = 'client backend' and a.pid <> pg_backend_pid() and case
         when s.wait_event_type = 'Lock' then a.pid in (
           select held.pid from pg_locks wanted join pg_locks held
             on held.granted and (held.locktype, held.database, held.relation, held.transactionid, held.virtualxid, held.classid, held.objid)
               is not distinct from
               (wanted.locktype, wanted.database, wanted.relation, wanted.transactionid, wanted.virtualxid, wanted.classid, wanted.objid)
           where wanted.pid = s.pid and not wanted.granted)
         when s.wait_event in ('RecoveryConflictSnapshot', 'RecoveryConflictTablespace') then a.backend_xmin is not null
         when s.wait_event_type = 'BufferPin' then a.state = 'active'
         else false end
       order by age(a.backend_xmin) desc nulls last, a.xact_start
       limit 5) as reader) as readers
  from (select 1) as one left join pg_stat_activity s on s.backend_type = 'startup'`,
};

type ReplayBlocker = Pick<ReplayLag, "heldBy" | "isPausedByUser">;

/** What blocks the replay; `heldBy` is empty if it is only busy. */
async function findReplayBlocker(server: Server, timeoutMs: number): Promise<ReplayBlocker> {
  const [row] = await server.monitoringQuery<BlockerRow>(replayBlockersQuery, timeoutMs);
  if (!row?.standby) return { heldBy: "" };
  if (!isPaused(row)) return { heldBy: describeBlocker(row) };
  const low = findLowSettings(row.coupled, await readPrimaryLimits(server.dataDir));
  if (low.length > 0)
    return {
      heldBy: `settings that are lower than its primary's: ${low.map(({ name, current, needed }) => `${name} = ${current}, ${needed} there`).join("; ")}`,
    };
  return {
    heldBy: `a manual pause; to end it, ${psqlInstruction(server, "select pg_wal_replay_resume()")}`,
    isPausedByUser: true,
  };
}

function describeBlocker(row: BlockerRow): string {
  if (row.waits === "RecoveryApplyDelay") return `the setting recovery_min_apply_delay = ${row.delay}`;
  const [session, ...more] = row.readers ?? [];
  if (!session) return "";
  const others = more.length === 0 ? "" : `, and ${more.length} more`;
  return `a reader: ${describeSession(session)}${others}`;
}

function describeSession({ pid, user, name, client, since, query }: BlockingSession): string {
  const from = [name, client && `from ${client}`].filter(Boolean).join(" ");
  const transactionText = since === null ? "" : `, in a transaction since ${since}`;
  return `pid ${pid}, user ${user}${from && ` (${from})`}${transactionText}: ${redactLiterals(query)}`;
}

/** The query without its values, which do not belong in a log. The statement is enough to recognise it. */
export function redactLiterals(query: string): string {
  const shown = query
    .replace(/\/\*.*?(\*\/|$)|--[^\n]*/gs, " ")
    .replace(/(\$\w*\$).*?(\1|$)/gs, "?")
    .replace(/'(?:[^']|'')*('|$)/gs, "?")
    .replace(/\b\d+(\.\d+)?\b/g, "?")
    .replace(/\s+/g, " ")
    .trim();
  return shown.length <= 80 ? shown : `${shown.slice(0, 79)}…`;
}

/**
 * A seal requests a pause too, which slow replay takes a while to reach. A request behind an apply delay is an operator's,
 * because a seal removes that delay.
 */
function isPaused({ pause, waits }: BlockerRow): boolean {
  return pause === "paused" || (pause === "pause requested" && waits === "RecoveryApplyDelay");
}

/**
 * Terminates only what the startup process is waiting for: sessions, or a hung `restore_command`. PostgreSQL would cancel the
 * sessions itself if it had read the new setting before the wait began, but it does not reload while it waits.
 */
export async function terminateReplayBlockers(server: Server): Promise<void> {
  const [row] = await server.query<BlockerRow>(replayBlockersQuery);
  const [first, ...others] = row?.readers ?? [];
  if (row?.waits === "RestoreCommand" && !row.restores && row.startup !== null)
    killCommandOf(row.startup, treePathsOf(server.dataDir));
  if (!row || !first || row.startup === null) return;
  // Terminate all holders of a lock at once. Terminate other sessions one per call, for as long as the startup process waits.
  const isLock = row.waits !== null && !/^(RecoveryConflict|BufferPin)/.test(row.waits);
  for (const session of isLock ? [first, ...others] : [first]) {
    await server.query("select pg_terminate_backend($1)", [session.pid]);
    server.log(
      `${server.context.conf.member.name} terminates a query that blocks its replay: ${describeSession(session)}`,
    );
  }
  // The process checks again after up to a second, or when it receives a signal.
  signalReload(row.startup);
}

/**
 * Kills a user's `archive_cleanup_command` that blocks the checkpointer. Only the checkpointer makes commits wait for
 * standbys (COMMIT-1), and a primary does not run the command again.
 */
export async function unblockCheckpointer(server: Server): Promise<void> {
  if (!userSettingsOf(server.context.conf).archive_cleanup_command) return;
  const rows = await server.query<{ pid: number }>(
    "select pid from pg_stat_activity where wait_event = 'ArchiveCleanupCommand'",
  );
  for (const { pid } of rows) killCommandOf(pid, treePathsOf(server.dataDir));
}

/** Unblocks the replay of a standby that is sealed, or is about to follow another primary. The standby may restart for that. */
export async function unblockReplay(server: Server, signal: AbortSignal): Promise<void> {
  const state = await pauseState(server);
  if (state === "not paused") return terminateReplayBlockers(server);
  if (await isPausedForLowSettings(server, state)) return restartWithRequiredSettings(server, signal);
  await server.query("select pg_wal_replay_resume()");
}

export async function pauseState(server: Server): Promise<string> {
  const [row] = await server.query<{ state: string }>(
    "select case when pg_is_in_recovery() then pg_get_wal_replay_pause_state() else 'not paused' end as state",
  );
  return row?.state ?? "";
}

/**
 * Whether replay has stopped for good. A standby whose settings are below its primary's must restart with higher ones, and
 * shuts down if replay is resumed. `state`: a result of `pauseState`.
 */
export async function isPausedForLowSettings(server: Server, state: string): Promise<boolean> {
  if (state !== "paused") return false;
  const [row] = await server.query<BlockerRow>(replayBlockersQuery);
  return (
    row !== undefined && findLowSettings(row.coupled, await readPrimaryLimits(server.dataDir)).length > 0
  );
}

/** Restarts a standby with its configured settings, or higher ones where its primary's are higher. */
export async function restartWithRequiredSettings(
  server: Server,
  signal: AbortSignal,
  whileStopped: () => Promise<void> = async () => undefined,
): Promise<void> {
  await server.stopFast(signal);
  await whileStopped();
  await server.files.prepareRestart("standby");
  await server.start(signal);
}

/** The settings that a running standby should raise by a restart. Returns an empty string if no setting needs raising. */
export async function settingsToRaise(server: Server, timeoutMs: number): Promise<string> {
  const [row] = await server.monitoringQuery<BlockerRow>(replayBlockersQuery, timeoutMs);
  if (!row?.standby) return "";
  const low = [
    ...findLowSettings(row.coupled, configuredLimitsOf(server.context)),
    ...findLowSettings(row.coupled, await readPrimaryLimits(server.dataDir)),
  ];
  const highest = new Map(low.sort((a, b) => a.needed - b.needed).map((one) => [one.name, one]));
  return [...highest.values()]
    .map(({ name, current, needed }) => `${name} from ${current} to ${needed}`)
    .join(", ");
}

/** How long replay may lag before the cause is queried, and the interval between such queries. */
const blockerCheckEveryMs: SpanMs = 900;

/** Tracks a standby's replay lag and its cause. */
export class ReplayWatch {
  readonly #server: Server;
  /** When to query the cause of the lag next; null if the standby has replayed everything. */
  #nextCheckAt: number | null = null;
  #blocker: ReplayBlocker = { heldBy: "" };
  /** When the standby was last seen to have replayed all that it had received. */
  #caughtUpAt = Number.NEGATIVE_INFINITY;

  constructor(server: Server) {
    this.#server = server;
  }

  /** Returns undefined if replay is current and not paused. `replayedMsAgo` is the age of the last replayed transaction. */
  async check(
    { behindBytes, isPaused, replayedMsAgo }: ReplayProgress,
    timeoutMs: SpanMs,
  ): Promise<ReplayLag | undefined> {
    const now = performance.now();
    if (behindBytes <= 0) this.#caughtUpAt = now;
    if (behindBytes <= 0 && !isPaused) {
      this.#nextCheckAt = null;
      this.#blocker = { heldBy: "" };
      return undefined;
    }
    this.#nextCheckAt ??= now + blockerCheckEveryMs;
    if (this.#nextCheckAt <= now) {
      this.#blocker = await findReplayBlocker(this.#server, timeoutMs);
      this.#nextCheckAt = now + blockerCheckEveryMs;
    }
    // After a period without writes, the last replayed transaction is old even though replay has not lagged.
    const ageMs = replayedMsAgo === null ? null : Math.min(replayedMsAgo, Math.round(now - this.#caughtUpAt));
    const behindMs = behindBytes <= 0 ? 0 : ageMs;
    return { behindBytes, behindMs, ...this.#blocker };
  }
}

interface ReplayProgress {
  readonly behindBytes: number;
  readonly isPaused: boolean;
  readonly replayedMsAgo: number | null;
}
