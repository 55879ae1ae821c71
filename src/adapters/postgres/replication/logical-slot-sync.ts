/**
 * Synchronizes the primary's logical replication slots to a standby on PostgreSQL 15 and 16. Later versions do this
 * themselves.
 *
 * - SLOTCOPY-1. A local slot is created from the state file of the primary's slot. PostgreSQL reads such files only at
 *   startup, so the standby restarts once for a new slot.
 * - SLOTCOPY-2. The position of a local slot is never ahead of what the consumer has confirmed to the primary.
 * - SLOTCOPY-3. A local slot is complete only if the primary has retained all catalog rows that it needs: it has reached the
 *   `catalog_xmin` that the primary's slot had when the standby's physical slot began to protect those rows. A gap in
 *   streaming resets this. Incomplete slots are dropped at promotion, because they would miss changes.
 * - SLOTCOPY-4. After a failover, the new primary skips a range of WAL positions before its first write. A consumer may have
 *   confirmed positions that only the lost primary had, and PostgreSQL skips every transaction that commits before them.
 */
import { readdirSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { segmentName } from "../../../core/archive/layout.ts";
import { formatLsn, type Lsn, parseLsn } from "../../../core/model/database/lsn.ts";
import { move, syncPath } from "../../../host/files/durable.ts";
import type { Upstream } from "../../../ports/database.ts";
import { quoteText } from "../server/quote.ts";
import type { Server } from "../server/server.ts";
import { isHoldfastSlot, slotOf } from "../server/settings/slot-settings.ts";
import { makePrivateDirectory, writeDurable } from "../server/storage/durable-file.ts";
import { openUpstream } from "./open-upstream.ts";
import { readPublishedSlots } from "./published-slots.ts";
import { restartWithRequiredSettings } from "./replay.ts";
import { segmentSize } from "./wal-files.ts";

interface LogicalSlot {
  readonly name: string;
  readonly database: string | null;
  readonly confirmed: string | null;
  readonly restart: string | null;
  readonly xmin: number | null;
  readonly isUsable: boolean;
}

const columns = `slot_name as name, database, confirmed_flush_lsn::text as confirmed, restart_lsn::text as restart,
  catalog_xmin::text::bigint::float8 as xmin,
  coalesce(wal_status, '') <> 'lost' and coalesce(to_jsonb(s) ->> 'conflicting', 'false') = 'false' as "isUsable"`;

const queryTimeoutMs = 5000;
/** The timeout for `pg_replication_slot_advance`, which decodes all WAL since the previous call. */
const advanceWithinMs = 60_000;

export class LogicalSlotSync {
  readonly #server: Server;
  /** Slot -> its `catalog_xmin` on the primary when the catalog rows for the local slot were first protected (SLOTCOPY-3). */
  readonly #safeCatalogXmins = new Map<string, number>();
  /** Slots that the standby lacks and can copy by a restart. */
  missing: readonly string[] = [];

  constructor(server: Server) {
    this.#server = server;
  }

  /** Marks all local slots incomplete, because the primary may have removed catalog rows that they need. */
  reset(): void {
    this.#safeCatalogXmins.clear();
    this.missing = [];
    this.#server.synchronizedSlots = new Set();
  }

  /** Advances each local slot towards the primary's. Resolves with the names of the complete ones. */
  async sync(upstream: Upstream, names: readonly string[], signal: AbortSignal): Promise<readonly string[]> {
    const primarySlots = await queryPrimarySlots(this.#server, upstream, signal);
    const localSlots = await this.#server.query<LogicalSlot>(
      `select ${columns} from pg_replication_slots as s where slot_type = 'logical' and not temporary`,
    );
    const [{ replayed } = { replayed: null }] = await this.#server.query<{ replayed: string | null }>(
      "select pg_last_wal_replay_lsn()::text as replayed",
    );
    const protectedXmin = primarySlots.find(
      ({ name }) => name === slotOf(this.#server.context.conf.member.name),
    )?.xmin;
    const complete: string[] = [];
    const missing: string[] = [];
    for (const name of names) {
      const primarySlot = primarySlots.find((each) => each.name === name);
      const localSlot = localSlots.find((each) => each.name === name);
      if (
        !primarySlot?.isUsable ||
        primarySlot.confirmed === null ||
        primarySlot.xmin === null ||
        primarySlot.restart === null
      )
        continue;
      if (localSlot === undefined) {
        this.#safeCatalogXmins.delete(name);
        if (this.#hasWal(parseLsn(primarySlot.restart))) missing.push(name);
        continue;
      }
      if (!localSlot.isUsable || localSlot.confirmed === null || localSlot.xmin === null) {
        await this.#server.query("select pg_drop_replication_slot($1)", [name]);
        continue;
      }
      // SLOTCOPY-3: if the standby's physical slot was recreated, the primary may have removed catalog rows in between.
      if (!protectedXmin || !xidPrecedesOrEquals(protectedXmin, localSlot.xmin))
        this.#safeCatalogXmins.delete(name);
      else if (!this.#safeCatalogXmins.has(name)) this.#safeCatalogXmins.set(name, primarySlot.xmin);
      const safeCatalogXmin = this.#safeCatalogXmins.get(name);
      const isAhead = parseLsn(primarySlot.confirmed) < parseLsn(localSlot.confirmed);
      if (!isAhead && safeCatalogXmin !== undefined && xidPrecedesOrEquals(safeCatalogXmin, localSlot.xmin))
        complete.push(name);
      // SLOTCOPY-2
      const targetLsn = Math.min(parseLsn(primarySlot.confirmed), parseLsn(replayed ?? "0/0"));
      if (parseLsn(localSlot.confirmed) < targetLsn) await this.#advance(localSlot, targetLsn);
    }
    this.missing = missing;
    this.#server.synchronizedSlots = new Set(complete);
    return complete;
  }

  async #advance({ name, database }: LogicalSlot, targetLsn: Lsn): Promise<void> {
    // PostgreSQL would log two lines for each advance.
    const session = this.#server.openSession(
      applicationName,
      database ?? undefined,
      "-c log_min_messages=fatal",
    );
    try {
      const values = [name, formatLsn(targetLsn)];
      await session.query("select pg_replication_slot_advance($1, $2)", values, advanceWithinMs);
    } catch (error) {
      // 58P01: its WAL is gone. 55000: the slot is no longer valid. The slot is copied from the primary again.
      if (!["58P01", "55000"].includes(String((error as { code?: unknown }).code))) throw error;
      await this.#server.query("select pg_drop_replication_slot($1)", [name]);
    } finally {
      session.close();
    }
  }

  /** A local slot needs the WAL from its `restart_lsn` on. A new standby has it once the consumer has read further. */
  #hasWal(from: Lsn): boolean {
    const directory = join(this.#server.dataDir, "pg_wal");
    const segment = segmentName(0, from, segmentSize(directory)).slice(8);
    return readdirSync(directory).some((name) => name.length === 24 && name.endsWith(segment));
  }
}

const applicationName = "holdfast-slots";

/** Compares transaction IDs, allowing for wraparound. */
function xidPrecedesOrEquals(a: number, b: number): boolean {
  return ((a - b) | 0) <= 0;
}

async function queryPrimarySlots(
  server: Server,
  upstream: Upstream,
  signal: AbortSignal,
): Promise<readonly LogicalSlot[]> {
  const combined = AbortSignal.any([signal, AbortSignal.timeout(queryTimeoutMs)]);
  const connection = await openUpstream(server, upstream, combined);
  try {
    const rows = await connection.sql(`select ${columns} from pg_replication_slots as s where not temporary`);
    return rows as unknown as readonly LogicalSlot[];
  } finally {
    connection.close();
  }
}

/** SLOTCOPY-1: restarts a standby with copies of these slots. */
export async function copySlots(
  server: Server,
  upstream: Upstream,
  names: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const connection = await openUpstream(server, upstream, signal);
  let states: readonly { readonly name: string; readonly state: Buffer }[];
  try {
    states = (await connection.sql(
      `select slot_name as name, pg_read_binary_file('pg_replslot/' || slot_name || '/state') as state
       from pg_replication_slots where slot_name in (${names.map(quoteText).join(", ")})`,
    )) as never;
  } finally {
    connection.close();
  }
  const { account } = server.context;
  const directory = join(server.dataDir, "pg_replslot");
  const remove = () =>
    Promise.all(states.map(({ name }) => rm(join(directory, name), { recursive: true, force: true })));
  await restartWithRequiredSettings(server, signal, async () => {
    await remove();
    for (const { name, state } of states) {
      // PostgreSQL removes leftover directories with this suffix.
      const temporary = join(directory, `${name}.tmp`);
      await rm(temporary, { recursive: true, force: true });
      await makePrivateDirectory(temporary, account);
      await writeDurable(join(temporary, "state"), state, account);
      await move(temporary, join(directory, name));
    }
    await syncPath(directory);
  }).catch(async (error: unknown) => {
    if (signal.aborted || server.hasProcesses()) throw error;
    await remove();
    await server.start(signal);
    throw error;
  });
}

/** How much WAL a consumer may have confirmed that the new primary never had. */
const walSkipBytes = 8 * 1024 * 1024;

/** Runs on a new primary before clients write. `isFailover` is true after a failover, and false after a switchover. */
export async function finalizeSyncedSlots(server: Server, isFailover: boolean): Promise<void> {
  const names = readdirSync(join(server.dataDir, "pg_replslot")).filter(
    (name) => !isHoldfastSlot(name) && !name.endsWith(".tmp"),
  );
  if (names.length === 0) return;
  const published = (await readPublishedSlots(server))?.slots ?? [];
  const complete = names.filter((name) => server.synchronizedSlots.has(name));
  for (const name of names.filter((each) => published.includes(each) && !complete.includes(each))) {
    await server.query(
      `select pg_terminate_backend(active_pid, 1000) from pg_replication_slots where slot_name = $1 and active`,
      [name],
    );
    await server.query("select pg_drop_replication_slot($1)", [name]);
    server.log(
      `logical replication slot ${name} was not complete on ${server.context.conf.member.name}, and is dropped: its consumer must start from a new snapshot`,
    );
  }
  // SLOTCOPY-4
  if (!isFailover || complete.length === 0) return;
  const position = async () => {
    const [row] = await server.query<{ at: string }>("select pg_current_wal_insert_lsn()::text as at");
    return parseLsn(row?.at ?? "0/0");
  };
  const begin = await position();
  while ((await position()) < begin + walSkipBytes) {
    await server.query("select pg_logical_emit_message(false, 'holdfast', 'leap')");
    await server.query("select pg_switch_wal()");
  }
}
