/**
 * Writes and reads the row of `holdfast.epoch`, which records the epoch and primary that a database's writes belong to.
 *
 * - CANARY-1. Agents depend on nothing that belongs to users. They log in to the first database in `loginDatabases` that accepts the
 *   connection, and members of other regions search for the row in the same order.
 * - CANARY-2. The application database has a copy of the row, for users and for agents before 0.3, which read only that copy.
 *   The copy may be missing, and so may its database.
 */
import type { QueryResultRow } from "pg";
import type { Epoch, MemberName } from "../../../core/model/id.ts";
import { quoteBody, quoteText } from "./quote.ts";
import { hasHoldfastSchema, requireHoldfastSchema } from "./schema-owner.ts";
import type { Server } from "./server.ts";
import type { Session } from "./session.ts";
import { maintenanceDatabase } from "./storage/adopted-settings.ts";

/**
 * Overrides libraries that users preload for all roles. The list cannot be empty, because pg_dumpall writes an empty list as invalid SQL, so
 * it names a library that every server has. Each connection clears `local_preload_libraries` itself.
 */
const overridePreloadsSql = `
  alter role replicator set session_preload_libraries = plpgsql;
  alter role replicator reset local_preload_libraries;`;

/** On a primary: replaces the empty lists that earlier releases stored. */
export async function repairReplicatorPreloads(server: Server): Promise<void> {
  const session = server.openSession("holdfast-repair");
  const emptyListsQuery = `select from pg_roles
    where rolname = 'replicator' and rolconfig && '{session_preload_libraries=,local_preload_libraries=}'`;
  try {
    if ((await session.query(emptyListsQuery, [], 5000)).length > 0)
      await session.query(overridePreloadsSql, [], 5000);
  } finally {
    session.close();
  }
}

/** What pg_rewind needs on its source: functions in the database that it connects to, and a login without the settings of all roles. */
const rewindGrants = `
  alter role replicator set role from current;
  ${overridePreloadsSql}
  grant execute on function pg_ls_dir(text, boolean, boolean) to replicator;
  grant execute on function pg_stat_file(text, boolean) to replicator;
  grant execute on function pg_read_binary_file(text) to replicator;
  grant execute on function pg_read_binary_file(text, bigint, bigint, boolean) to replicator;`;

/**
 * SQL that creates the objects that members need in a database, if missing. The table has one row, whose epoch only
 * increases. `session_replication_role = replica` disables event triggers, which could reject all DDL.
 */
export function epochSchemaSql(appRole: string | null): string {
  return `set session_replication_role = replica;
    create schema if not exists holdfast;
    ${requireHoldfastSchema}
    create table if not exists holdfast.epoch (
      singleton boolean primary key default true check (singleton),
      epoch bigint not null,
      member text not null,
      at timestamptz not null default clock_timestamp()
    );
    revoke all on schema holdfast from public;
    ${rewindGrants}
    do ${quoteBody(`
    declare reader name;
    begin
      execute format('grant connect on database %I to replicator', current_database());
      for reader in select rolname from pg_roles where rolname in ('replicator', ${quoteText(appRole ?? "replicator")}) loop
        execute format('grant usage on schema holdfast to %I', reader);
        execute format('grant select on holdfast.epoch to %I', reader);
      end loop;
    end`)};
    reset session_replication_role;`;
}

export type RunQuery = <R extends QueryResultRow>(
  text: string,
  values?: readonly unknown[],
) => Promise<readonly R[]>;

/** Opens a session in the application database, for its epoch row; null if agents already use that database (CANARY-2). */
export function openAppSession(server: Server): Session | null {
  const { database } = server.context.conf;
  return database === maintenanceDatabase ? null : server.openSession("holdfast-canary", database);
}

/** Short, because a promotion waits for this query and must not stall on an unhealthy application database. */
const appQueryTimeoutMs = 1000;

/** Runs `action` in the application database, best effort. Resolves with null on failure. */
export async function tryInAppDatabase<T>(
  server: Server,
  action: (query: RunQuery) => Promise<T>,
  appSession = openAppSession(server),
): Promise<T | null> {
  if (appSession === null) return null;
  try {
    return await action((text, values = []) => appSession.query(text, values, appQueryTimeoutMs));
  } catch {
    return null;
  } finally {
    appSession.close();
  }
}

/** Commits the row locally, without waiting for a standby. The caller may open `appSession` in advance. */
export async function writeEpochRow(
  server: Server,
  epoch: Epoch,
  member: MemberName,
  appSession = openAppSession(server),
): Promise<void> {
  const { appRole } = server.context.conf;
  const write = (query: RunQuery) =>
    query(
      `${requireHoldfastSchema}
       insert into holdfast.epoch (epoch, member) values (${epoch}, ${quoteText(member)})
       on conflict (singleton) do update set epoch = excluded.epoch, member = excluded.member, at = clock_timestamp()
       where holdfast.epoch.epoch < excluded.epoch or holdfast.epoch.member = excluded.member`,
    );
  const writeOrCreate = (query: RunQuery) =>
    write(query).catch(async (error: unknown) => {
      if (!isMissing(error)) throw error;
      await query(epochSchemaSql(appRole));
      await write(query);
    });
  await Promise.all([
    writeOrCreate((text, values) => server.query(text, values)),
    tryInAppDatabase(server, writeOrCreate, appSession),
  ]);
}

interface EpochRow {
  readonly epoch: Epoch;
  readonly member: MemberName;
}

/** Writes the row on a running primary if it is missing, because an earlier Holdfast version promoted the member (CANARY-2). */
export async function ensureEpochRow(server: Server, epoch: Epoch, member: MemberName): Promise<void> {
  const [row] = await server.query(
    `select where to_regclass('holdfast.epoch') is null or not ${hasHoldfastSchema}`,
  );
  if (row !== undefined) await writeEpochRow(server, epoch, member);
}

/**
 * Reads the row as far as the member has replayed; null if there is none yet. If its epoch is below `minEpoch`, also reads the
 * copy, which is the only row that earlier Holdfast versions update.
 */
export async function readEpochRow(server: Server, minEpoch: Epoch = 0): Promise<EpochRow | null> {
  const read = async (query: RunQuery): Promise<EpochRow | null> => {
    const [row] = await query<{ epoch: string; member: string }>(
      `${requireHoldfastSchema} select epoch, member from holdfast.epoch`,
    );
    return row === undefined ? null : { epoch: Number(row.epoch), member: row.member };
  };
  const inAgentDatabase = await read((text) => server.query(text)).catch((error: unknown) => {
    if (!isMissing(error)) throw error;
    return null;
  });
  if (inAgentDatabase !== null && minEpoch <= inAgentDatabase.epoch) return inAgentDatabase;
  const inAppDatabase = await tryInAppDatabase(server, read);
  return inAppDatabase !== null && (inAgentDatabase === null || inAgentDatabase.epoch < inAppDatabase.epoch)
    ? inAppDatabase
    : inAgentDatabase;
}

/** 42P01: no such table, 3F000: no such schema. */
function isMissing(error: unknown): boolean {
  return ["42P01", "3F000"].includes(String((error as { code?: unknown }).code));
}
