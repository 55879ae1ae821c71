/**
 * Finds what blocks a standby's replay, reports it to operators, and removes it before a seal or a promotion.
 *
 * Received WAL is durable, and the standby can acknowledge it. But the startup process must replay WAL before the standby can
 * be sealed, promoted or given a new upstream, and it does nothing else while a query, a pause or an apply delay blocks it.
 */
import { coupledNames } from "../../../core/model/database/postgres.ts";
import type { ReplayLag } from "../../../core/model/record.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { byHand } from "../server/checks/psql-command.ts";
import { type CoupledSettings, readNeeded, tooLow } from "../server/coupled-settings.ts";
import { tellToReload, treePlace } from "../server/process/postmaster.ts";
import { endCommandOf } from "../server/process/process-tree.ts";
import type { Server } from "../server/server.ts";
import type { Prepared } from "../server/session.ts";
import { coupledOf, givenIn } from "../server/settings/settings.ts";

interface Reader {
  readonly pid: number;
  readonly user: string;
  readonly name: string;
  readonly client: string | null;
  readonly since: string | null;
  readonly query: string;
}

interface HoldRow {
  readonly standby: boolean;
  readonly startup: number | null;
  readonly waits: string | null;
  readonly pause: string | null;
  readonly delay: string;
  /** Whether `restore_command` is set. The startup process notices its removal only after the running command returns. */
  readonly restores: boolean;
  readonly coupled: CoupledSettings;
  readonly readers: readonly Reader[] | null;
}

/**
 * The sessions that the startup process waits for. For a lock, these are its holders, which pg_blocking_pids does not report
 * for this process. For a snapshot conflict, PostgreSQL names none, so the oldest snapshot is terminated first. For a buffer
 * pin, it is the session that is reading.
 */
const lookAtHold: Prepared = {
  name: "replay-hold",
  text: `
  select pg_is_in_recovery() as standby, s.pid as startup, s.wait_event as waits,
    case when pg_is_in_recovery() then pg_get_wal_replay_pause_state() end as pause,
    current_setting('recovery_min_apply_delay') as delay, current_setting('restore_command') <> '' as restores,
    json_build_object(${coupledNames.map((name) => `'${name}', current_setting('${name}')::int`).join(", ")}) as coupled,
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

type Hold = Pick<ReplayLag, "heldBy" | "isPausedByUser">;

/** What blocks the replay; `heldBy` is empty if it is only busy. */
async function whyHeld(server: Server, timeoutMs: number): Promise<Hold> {
  const [row] = await server.watch<HoldRow>(lookAtHold, timeoutMs);
  if (!row?.standby) return { heldBy: "" };
  if (!isPaused(row)) return { heldBy: describe(row) };
  const low = tooLow(row.coupled, readNeeded(server.dataDir));
  if (low.length > 0)
    return {
      heldBy: `settings that are lower than its primary's: ${low.map(({ name, is, needed }) => `${name} = ${is}, ${needed} there`).join("; ")}`,
    };
  return {
    heldBy: `a manual pause; to end it, ${byHand(server, "select pg_wal_replay_resume()")}`,
    isPausedByUser: true,
  };
}

function describe(row: HoldRow): string {
  if (row.waits === "RecoveryApplyDelay") return `the setting recovery_min_apply_delay = ${row.delay}`;
  const [reader, ...more] = row.readers ?? [];
  if (!reader) return "";
  const others = more.length === 0 ? "" : `, and ${more.length} more`;
  return `a reader: ${describeReader(reader)}${others}`;
}

function describeReader({ pid, user, name, client, since, query }: Reader): string {
  const from = [name, client && `from ${client}`].filter(Boolean).join(" ");
  const begun = since === null ? "" : `, in a transaction since ${since}`;
  return `pid ${pid}, user ${user}${from && ` (${from})`}${begun}: ${withoutValues(query)}`;
}

/** The query without its values, which do not belong in a log. The statement is enough to recognise it. */
export function withoutValues(query: string): string {
  const shown = query
    .replace(/\/\*.*?(\*\/|$)|--[^\n]*/gs, " ")
    .replace(/(\$\w*\$).*?(\1|$)/gs, "?")
    .replace(/'(?:[^']|'')*('|$)/gs, "?")
    .replace(/\b\d+(\.\d+)?\b/g, "?")
    .replace(/\s+/g, " ")
    .trim();
  return shown.length <= 80 ? shown : `${shown.slice(0, 79)}…`;
}

function isPaused({ pause }: HoldRow): boolean {
  return pause !== null && pause !== "not paused";
}

/**
 * Terminates only what the startup process is waiting for: sessions, or a hung `restore_command`. PostgreSQL would cancel the
 * sessions itself if it had read the new setting before the wait began, but it does not reload while it waits.
 */
export async function endHolders(server: Server): Promise<void> {
  const [row] = await server.query<HoldRow>(lookAtHold);
  const [first, ...others] = row?.readers ?? [];
  if (row?.waits === "RestoreCommand" && !row.restores && row.startup !== null)
    endCommandOf(row.startup, treePlace(server.dataDir));
  if (!row || !first || row.startup === null) return;
  // Terminate all holders of a lock at once. Terminate other sessions one per call, for as long as the startup process waits.
  const isLock = row.waits !== null && !/^(RecoveryConflict|BufferPin)/.test(row.waits);
  for (const reader of isLock ? [first, ...others] : [first]) {
    await server.query("select pg_terminate_backend($1)", [reader.pid]);
    server.note(
      `${server.place.conf.member.name} ends a query that blocks its replay: ${describeReader(reader)}`,
    );
  }
  // The process checks again after up to a second, or when it receives a signal.
  tellToReload(row.startup);
}

/**
 * Kills a user's `archive_cleanup_command` that blocks the checkpointer. Only the checkpointer makes commits wait for
 * standbys (COMMIT-1), and a primary does not run the command again.
 */
export async function freeCheckpointer(server: Server): Promise<void> {
  if (!givenIn(server.place.conf).archive_cleanup_command) return;
  const rows = await server.query<{ pid: number }>(
    "select pid from pg_stat_activity where wait_event = 'ArchiveCleanupCommand'",
  );
  for (const { pid } of rows) endCommandOf(pid, treePlace(server.dataDir));
}

/** Unblocks the replay of a standby that is sealed, or is about to follow another primary. The standby may restart for that. */
export async function letReplayGo(server: Server, signal: AbortSignal): Promise<void> {
  const state = await pauseState(server);
  if (state === "not paused") return endHolders(server);
  if (await isShortOfSettings(server, state)) return raiseSettings(server, signal);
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
export async function isShortOfSettings(server: Server, state: string): Promise<boolean> {
  if (state !== "paused") return false;
  const [row] = await server.query<HoldRow>(lookAtHold);
  return row !== undefined && tooLow(row.coupled, readNeeded(server.dataDir)).length > 0;
}

/** Restarts a standby with its configured settings, or higher ones where its primary's are higher. */
export async function raiseSettings(
  server: Server,
  signal: AbortSignal,
  whileStopped: () => Promise<void> = async () => undefined,
): Promise<void> {
  await server.stopFast(signal);
  await whileStopped();
  await server.files.prepareAgain("standby");
  await server.start(signal);
}

/** The settings that a running standby should raise by a restart; empty: none. */
export async function whatToRaise(server: Server, timeoutMs: number): Promise<string> {
  const [row] = await server.watch<HoldRow>(lookAtHold, timeoutMs);
  if (!row?.standby) return "";
  const low = [
    ...tooLow(row.coupled, coupledOf(server.place)),
    ...tooLow(row.coupled, readNeeded(server.dataDir)),
  ];
  const highest = new Map(low.sort((a, b) => a.needed - b.needed).map((one) => [one.name, one]));
  return [...highest.values()].map(({ name, is, needed }) => `${name} from ${is} to ${needed}`).join(", ");
}

/** Tracks a standby's replay lag and its cause. */

/** How long replay may lag before the cause is queried, and the interval between such queries. */
const holdEveryMs: SpanMs = 900;

export class ReplayWatch {
  readonly #server: Server;
  /** When to query the cause of the lag next; null if the standby has replayed everything. */
  #askAt: number | null = null;
  #hold: Hold = { heldBy: "" };
  /** When it was last seen to have replayed all that it had received. */
  #wholeAt = Number.NEGATIVE_INFINITY;

  constructor(server: Server) {
    this.#server = server;
  }

  /** Returns undefined if replay is current and not paused. `replayedMsAgo` is the age of the last replayed transaction. */
  async look(
    { behindBytes, isPaused, replayedMsAgo }: Replayed,
    timeoutMs: SpanMs,
  ): Promise<ReplayLag | undefined> {
    const now = performance.now();
    if (behindBytes <= 0) this.#wholeAt = now;
    if (behindBytes <= 0 && !isPaused) {
      this.#askAt = null;
      this.#hold = { heldBy: "" };
      return undefined;
    }
    this.#askAt ??= now + holdEveryMs;
    if (this.#askAt <= now) {
      this.#hold = await whyHeld(this.#server, timeoutMs);
      this.#askAt = now + holdEveryMs;
    }
    // After a period without writes, the last replayed transaction is old even though replay has not lagged.
    const ageMs = replayedMsAgo === null ? null : Math.min(replayedMsAgo, Math.round(now - this.#wholeAt));
    const behindMs = behindBytes <= 0 ? 0 : ageMs;
    return { behindBytes, behindMs, ...this.#hold };
  }
}

interface Replayed {
  readonly behindBytes: number;
  readonly isPaused: boolean;
  readonly replayedMsAgo: number | null;
}
