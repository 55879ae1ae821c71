/** Queries a running cluster for the facts that the adoption checks need. */

import type { Client } from "pg";
import { shellWord } from "../../../core/model/primitives/shell-word.ts";
import { quoteIdentifier } from "../server/quote.ts";
import { maintenanceDatabase } from "../server/storage/adopted-settings.ts";

/** How to reach the cluster. */
export interface ClusterConnection {
  readonly major: number;
  readonly superuser: string;
  /** The shell command with which an operator runs a statement on the cluster. */
  readonly psql: string;
  /** True if the cluster runs on another host. */
  readonly isElsewhere: boolean;
  connect(database: string): Promise<Client>;
}

export interface FoundDatabase {
  readonly name: string;
  readonly bytes: number;
  readonly locale: string;
  readonly extensions: readonly string[];
  readonly policies: number;
  /** The number of unlogged tables, which are empty after each change of primary. */
  readonly unlogged: number;
  /** The foreign servers that it connects to. */
  readonly servers: readonly string[];
}

export interface ObjectCounts {
  readonly version: string;
  readonly sessions: number;
  /** The age of the oldest open transaction, or null if there is none. */
  readonly openForMs: number | null;
  readonly tls: number;
  readonly standbys: number;
  readonly slots: readonly string[] | null;
  readonly logical: readonly string[] | null;
  readonly subscriptions: readonly string[];
  /** The archive command or archive library. */
  readonly archiver: string | null;
  /** True if the last archiving attempt failed. */
  readonly archiverFails: boolean;
  readonly checksums: boolean;
  readonly fsync: boolean;
  readonly standby: boolean;
  readonly schema: boolean;
}

export const counts = `select split_part(current_setting('server_version'), ' ', 1) as version,
  (select count(*)::int from pg_stat_activity where backend_type = 'client backend' and pid <> pg_backend_pid()) as sessions,
  (select (1000 * extract(epoch from max(clock_timestamp() - xact_start)))::float8 from pg_stat_activity
     where backend_type = 'client backend' and pid <> pg_backend_pid()) as "openForMs",
  (select count(*)::int from pg_stat_ssl where ssl) as tls,
  (select count(*)::int from pg_stat_replication) as standbys,
  (select array_agg(slot_name::text order by slot_name) from pg_replication_slots where slot_type = 'physical') as slots,
  (select array_agg(slot_name::text order by slot_name) from pg_replication_slots where slot_type = 'logical' and not temporary) as logical,
  array(select subname::text from pg_subscription order by 1) as subscriptions,
  case when current_setting('archive_mode') <> 'off' then coalesce(
    nullif(current_setting('archive_library', true), ''), nullif(current_setting('archive_command'), '')) end as archiver,
  (select last_failed_time is not null and last_failed_time >= coalesce(last_archived_time, last_failed_time)
     from pg_stat_archiver) as "archiverFails",
  current_setting('data_checksums') = 'on' as checksums,
  current_setting('fsync') = 'on' as fsync,
  pg_is_in_recovery() as standby,
  exists (select from pg_namespace where nspname = 'holdfast') as schema`;

export async function rowsOf<T>(client: Client, statement: string): Promise<readonly T[]> {
  return (await client.query(statement)).rows as T[];
}

/** Builds a shell command for the statement. `database` defaults to `postgres`. */
export function commandFor({ psql }: ClusterConnection, statement: string, database?: string): string {
  const statements =
    database === undefined ? [statement] : [`\\connect ${quoteIdentifier(database)}`, statement];
  return [psql, ...statements.map((one) => `-c ${shellWord(one)}`)].join(" ");
}

export async function findDatabases(
  client: Client,
  cluster: ClusterConnection,
): Promise<readonly FoundDatabase[]> {
  // The column of `pg_database` with the ICU locale has had several names.
  const rows = await rowsOf<{ name: string; bytes: string; about: Record<string, string | null> }>(
    client,
    "select datname as name, pg_database_size(oid) as bytes, to_jsonb(d) as about from pg_database as d where datallowconn and not datistemplate order by 1",
  );
  const found: FoundDatabase[] = [];
  for (const { name, bytes, about: attributes } of rows) {
    const session = name === maintenanceDatabase ? client : await cluster.connect(name);
    try {
      const [row] = await rowsOf<Omit<FoundDatabase, "name" | "bytes" | "locale">>(
        session,
        `select (select count(*)::int from pg_policy) as policies,
         (select count(*)::int from pg_class where relpersistence = 'u' and relkind = 'r') as unlogged,
         array(select srvname::text from pg_foreign_server order by 1) as servers,
         array(select extname::text from pg_extension where extname <> 'plpgsql' order by 1) as extensions`,
      );
      const icu = attributes.datlocale ?? attributes.daticulocale;
      const locale =
        attributes.datlocprovider === "i" && icu ? `${icu} (ICU)` : (attributes.datcollate ?? "");
      if (row === undefined) throw new Error("a query without FROM has one row");
      found.push({ name, bytes: Number(bytes), locale, ...row });
    } finally {
      if (session !== client) await session.end();
    }
  }
  return found;
}
