/**
 * Stops a primary that has no clients any more, so that its connected standbys have all of its WAL, and returns where that WAL
 * ends.
 *
 * Writes are frozen meanwhile. If nothing is left to be written and every standby has flushed the last record, the processes
 * are killed: each would need 10 ms of a core to exit by itself, followed by the shutdown checkpoint. When the server returns
 * as a standby, it recovers from its last checkpoint, made a moment before. In all other cases it shuts down normally.
 */
import { join } from "node:path";
import { type Lsn, parseLsn } from "../../../core/model/database/lsn.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import { openWalSource } from "../replication/local-timeline.ts";
import { readRecordEnd } from "../replication/wal-files.ts";
import { readRecords } from "../replication/wal-reader.ts";
import { positionOfStandby } from "../server/checks/standby-status.ts";
import { readControlFile } from "../server/hot-standby-limits.ts";
import type { MonitoringQuery, Server } from "../server/server.ts";
import type { PreparedQuery } from "../server/session.ts";
import { archiveSlot } from "../server/settings/slot-settings.ts";
import type { MemberFile } from "../server/storage/member-file.ts";
import { until } from "../until.ts";

export async function stopCleanly(server: Server, file: MemberFile, signal: AbortSignal): Promise<Lsn> {
  let standbyPosition: Lsn | null = null;
  try {
    if (server.hasProcesses()) {
      if (file.state.role === "standby") standbyPosition = await positionOfStandby(server);
      else {
        const quiesced = await awaitQuiescence(server.beginStop(), signal);
        if (quiesced !== null) return await killQuiesced(server, quiesced, signal);
      }
      await server.shutDown(signal);
      server.killInBackground();
    }
  } catch (error) {
    await server.kill(AbortSignal.timeout(5000));
    throw error;
  }
  if (standbyPosition !== null) return standbyPosition;
  return readShutdownLsn(server, file);
}

/**
 * The end of the record of the shutdown checkpoint. A WAL sender exits only when its standby has flushed all WAL, including
 * this record (WalSndDone in walsender.c). A standby that was too slow for that lacks this position, and so cannot claim the lease.
 */
function readShutdownLsn(server: Server, file: MemberFile): Lsn {
  const control = readControlFile(server.dataDir);
  if (control === null || control.state === "other")
    throw new Error(
      `the server of ${file.state.member} exited, but its control file does not confirm a clean shutdown`,
    );
  return readRecordEnd(server.dataDir, control.timeline, control.position);
}

interface QuiescedWal {
  readonly timeline: number;
  /** The end of the WAL on this server and on all connected standbys. */
  readonly position: Lsn;
}

interface QuiescenceRow {
  readonly timeline: number;
  readonly position: string;
  /** Whether every connected standby has flushed all WAL; null if none is connected. */
  readonly is_at_rest: boolean | null;
  readonly is_flushed: boolean;
  readonly processes: number;
  /** Whether WAL archiving or a replication slot requires a normal shutdown. */
  readonly is_waited_for: boolean;
}

/**
 * Checks whether all WAL is flushed on every standby. Only a normal shutdown delivers the last segment to an archive, and the
 * last change to a subscriber.
 */
const quiescenceQuery: PreparedQuery = {
  name: "rest",
  text: `
  select ('x' || substr(pg_walfile_name(wal.inserted), 1, 8))::bit(32)::int as timeline,
    wal.inserted::text as position,
    (select bool_and(state = 'streaming' and flush_lsn = wal.inserted) from pg_stat_replication) as is_at_rest,
    wal.inserted <= pg_current_wal_flush_lsn() as is_flushed,
    (select count(*)::int from pg_stat_get_backend_idset()) as processes,
    current_setting('archive_mode') <> 'off' or exists (select from pg_replication_slots where slot_name <> '${archiveSlot}') as is_waited_for
  from (select pg_current_wal_insert_lsn() as inserted) as wal`,
};

/**
 * An empty commit that flushes WAL. Records of read-only or aborted transactions (hint bits, abort records) are otherwise flushed
 * within 0.2 s, and are not sent before.
 */
const flush: PreparedQuery = {
  name: "flush",
  text: "select pg_logical_emit_message(true, 'holdfast', 'end')",
};

/**
 * How long to wait for WAL to stop growing. The farthest standby has the last record within a round trip. A process that
 * writes for longer, such as a vacuum, will not stop soon.
 */
const quiesceTimeoutMs: SpanMs = 100;
/** The more processes a normal shutdown must wait for, the longer it pays to wait instead. */
const quiescePerProcessMs: SpanMs = 1;
const queryTimeoutMs: SpanMs = 500;

const prepareTimeoutMs: SpanMs = 1000;

/**
 * Runs the statements once in advance: the first run plans them and reads catalogs, which should not happen while writes are
 * frozen.
 */
export async function prepareStop(server: Server): Promise<void> {
  for (const statement of [flush, quiescenceQuery])
    await server.monitoringQuery(statement, prepareTimeoutMs).catch(() => undefined);
}

const flushPositions: PreparedQuery = {
  name: "flush-positions",
  text: `select pg_current_wal_flush_lsn()::text as own, application_name as name, flush_lsn::text as flushed
    from pg_stat_replication where flush_lsn is not null`,
};

const tooManyConnections = "53300";

/**
 * Writes a WAL record, and waits until the standby with this `application_name` has flushed it. Throws if it flushes nothing
 * for `stallMs`. Its state proves nothing: a standby counts as streaming for seconds after its link was blocked.
 */
export async function confirmFlush(
  server: Server,
  name: string,
  stallMs: SpanMs,
  signal: AbortSignal,
): Promise<void> {
  // The primary may be handing over because its own storage is slow. An inspection would close its session during such a commit.
  const session = server.openSession("holdfast-flush");
  try {
    await awaitFlush(
      (statement, timeoutMs) => session.query(statement, [], timeoutMs),
      name,
      stallMs,
      signal,
    );
  } catch (error) {
    if ((error as { code?: unknown }).code !== tooManyConnections) throw error;
    await awaitFlush(server.monitoringQuery.bind(server), name, stallMs, signal);
  } finally {
    session.close();
  }
}

async function awaitFlush(
  query: MonitoringQuery,
  name: string,
  stallMs: SpanMs,
  signal: AbortSignal,
): Promise<void> {
  await query(flush, 4 * stallMs);
  let wanted: Lsn | undefined;
  let progress = { position: 0, at: performance.now() };
  await until(
    async () => {
      const rows = await query<Record<"own" | "name" | "flushed", string>>(flushPositions, stallMs);
      for (const row of rows.filter((one) => one.name === name)) {
        wanted ??= parseLsn(row.own);
        const position = parseLsn(row.flushed);
        if (wanted <= position) return true;
        if (progress.position < position) progress = { position, at: performance.now() };
      }
      if (progress.at + stallMs < performance.now())
        throw new Error(`it has flushed no WAL for ${stallMs} ms`);
      return undefined;
    },
    10,
    signal,
  );
}

/** Waits until all standbys have flushed all WAL. Returns null on timeout, or if an archive or a slot needs a normal shutdown. */
async function awaitQuiescence(
  monitoringQuery: MonitoringQuery,
  signal: AbortSignal,
): Promise<QuiescedWal | null> {
  const startedAt = performance.now();
  const quiesced = await until<QuiescedWal | "none">(
    async () => {
      const [row] = await monitoringQuery<QuiescenceRow>(quiescenceQuery, queryTimeoutMs);
      if (row === undefined) return "none";
      const { is_waited_for: needsShutdown, is_at_rest: isReplicated } = row;
      if (needsShutdown || isReplicated === null) return "none";
      if (isReplicated) return { timeline: row.timeline, position: parseLsn(row.position) };
      if (startedAt + quiesceTimeoutMs + row.processes * quiescePerProcessMs < performance.now())
        return "none";
      if (!row.is_flushed) await monitoringQuery(flush, queryTimeoutMs);
      return undefined;
    },
    2,
    signal,
  ).catch(() => "none" as const);
  signal.throwIfAborted();
  return quiesced === "none" ? null : quiesced;
}

/**
 * Kills an idle server. Throws if a process wrote WAL after `position`: standbys may lack those records, so the members'
 * positions must be compared.
 */
async function killQuiesced(
  server: Server,
  { timeline, position }: QuiescedWal,
  signal: AbortSignal,
): Promise<Lsn> {
  await server.halt(signal);
  const wal = openWalSource(join(server.dataDir, "pg_wal"), [
    { timeline, begin: 0, end: Number.POSITIVE_INFINITY },
  ]);
  if (readRecords(wal, position).next().done !== true)
    throw new Error(`the server of ${server.context.conf.member.name} kept writing while it was stopped`);
  return position;
}
