/**
 * Finds sessions whose commits are acknowledged before another region has them, so that a failover loses the latest ones.
 *
 * - Users may set `synchronous_commit` for roles and databases.
 * - A subscription has its own setting, which is off by default. Its publisher then discards changes that a failover can
 *   still lose.
 * - PostgreSQL identifies a standby by name only. A clone of its host, or a tool with its connection string, can acknowledge
 *   commits in its place.
 */

import type { AsyncCommits } from "../../../../core/model/database/postgres.ts";
import { quoteIdentifier } from "../quote.ts";
import type { Server } from "../server.ts";
import type { PreparedQuery } from "../session.ts";
import { psqlInstruction } from "./psql-command.ts";

/** A field is null if it does not restrict the setting: a setting with neither role nor database applies to all roles. */
export interface AsyncCommitRow {
  readonly role: string | null;
  readonly database: string | null;
  readonly subscription: string | null;
}

const synchronousValues = "('on', 'true', 'yes', '1', 'remote_apply')";

export const asyncCommitsQuery: PreparedQuery = {
  name: "early-commits",
  text: `
  select r.rolname as role, d.datname as database, null as subscription from pg_db_role_setting as s
    left join pg_roles as r on r.oid = s.setrole left join pg_database as d on d.oid = s.setdatabase
    where r.rolcanlogin is not false and exists (select from unnest(s.setconfig) as one
      where one like 'synchronous_commit=%' and lower(split_part(one, '=', 2)) not in ${synchronousValues})
  union all select null, datname, subname from pg_subscription join pg_database as d on d.oid = subdbid
    where lower(subsynccommit) not in ${synchronousValues}
  order by 3 nulls first, 2, 1 limit 20`,
};

/** A session keeps the settings that its role and database had when it began. */
const sessionsQuery: PreparedQuery = {
  name: "oldest-sessions",
  text: `
  select usename as role, datname as database, extract(epoch from min(backend_start))::float8 as since,
    extract(epoch from clock_timestamp())::float8 as now
  from pg_stat_activity where backend_type = 'client backend' and usename <> 'holdfast' group by 1, 2`,
};

interface OldestSession {
  readonly role: string;
  readonly database: string;
  readonly since: number;
  readonly now: number;
}

/** Finds synchronous standby names that more than one connection uses. */
const duplicateStandbysQuery: PreparedQuery = {
  name: "twin-standbys",
  text: `
  select lower(application_name) as name,
    array_agg(coalesce(host(client_addr) || ':' || client_port, 'this host') order by backend_start) as places
  from pg_stat_replication where sync_priority > 0 and state = 'streaming' and flush_lsn is not null
  group by 1 having count(*) > 1 order by 1`,
};

interface DuplicateStandby {
  readonly name: string;
  /** The client address of each connection. */
  readonly places: readonly string[];
}

export class AsyncCommitWatch {
  readonly #server: Server;
  #previousSettings: readonly AsyncCommitRow[] = [];
  /** Settings that were reset, and when that was noticed, by the server's clock. */
  #resetSettings: readonly (AsyncCommitRow & { readonly at: number })[] = [];
  #duplicates: readonly DuplicateStandby[] = [];

  constructor(server: Server) {
    this.#server = server;
  }

  /**
   * Returns the affected sessions (`who`), each with the fix (`mend`). Call this on a primary. Reports nothing with
   * asynchronous replication, where no commit waits and the RPO reflects that.
   */
  async check(timeoutMs: number): Promise<readonly AsyncCommits[]> {
    if (this.#server.context.conf.store.replication !== "synchronous") return [];
    const settings = await this.#server.monitoringQuery<AsyncCommitRow>(asyncCommitsQuery, timeoutMs);
    const isSame = (a: AsyncCommitRow) => (b: AsyncCommitRow) =>
      a.role === b.role && a.database === b.database && a.subscription === b.subscription;
    const removed = this.#previousSettings.filter(
      (row) => row.subscription === null && !settings.some(isSame(row)),
    );
    this.#previousSettings = settings;
    this.#resetSettings = this.#resetSettings.filter((row) => !settings.some(isSame(row)));
    if (removed.length + this.#resetSettings.length > 0) {
      const sessions = await this.#server.monitoringQuery<OldestSession>(sessionsQuery, timeoutMs);
      const now = sessions[0]?.now ?? 0;
      this.#resetSettings = [...this.#resetSettings, ...removed.map((row) => ({ ...row, at: now }))].filter(
        (row) =>
          sessions.some(
            ({ role, database, since }) =>
              since < row.at && (row.role ?? role) === role && (row.database ?? database) === database,
          ),
      );
    }
    return [
      ...settings.map((row) => ({
        who: describeScope(row),
        mend: psqlInstruction(
          this.#server,
          synchronousCommitSql(row),
          row.subscription === null ? undefined : row.database,
        ),
      })),
      ...this.#resetSettings.map((row) => ({
        who: `${describeScope(row)} in sessions that started before the setting was reset`,
        mend: "reconnect these sessions",
      })),
      ...(await this.#findDuplicateStandbys(timeoutMs)),
    ];
  }

  /** Reports only duplicates seen in two consecutive checks: a standby that reconnects is listed twice until `wal_sender_timeout`. */
  async #findDuplicateStandbys(timeoutMs: number): Promise<readonly AsyncCommits[]> {
    const previous = this.#duplicates;
    this.#duplicates = await this.#server.monitoringQuery<DuplicateStandby>(
      duplicateStandbysQuery,
      timeoutMs,
    );
    return this.#duplicates
      .filter(({ places: addresses }) =>
        previous.some((duplicate) => duplicate.places.join() === addresses.join()),
      )
      .map(({ name, places: addresses }) => ({
        who: "all sessions",
        cause: `${addresses.length} WAL receivers confirm commits as ${name}, from ${addresses.join(", ")}`,
        mend: `stop the receiver that is not a member, or give it another application_name than ${name}`,
      }));
  }
}

/** Describes where a setting applies, such as `role app in database orders`. */
export function describeScope({ role, database, subscription }: AsyncCommitRow): string {
  if (subscription !== null) return `subscription ${subscription} in database ${database}`;
  if (role === null) return database === null ? "every role" : `database ${database}`;
  return database === null ? `role ${role}` : `role ${role} in database ${database}`;
}

/** The statement that makes these commits synchronous. For a subscription, it must run in the subscription's database. */
export function synchronousCommitSql({ role, database, subscription }: AsyncCommitRow): string {
  if (subscription !== null)
    return `alter subscription ${quoteIdentifier(subscription)} set (synchronous_commit = on)`;
  const databaseClause = database === null ? "" : `database ${quoteIdentifier(database)}`;
  const roleClause = role === null ? "role all" : `role ${quoteIdentifier(role)}`;
  const target =
    role === null && databaseClause !== ""
      ? databaseClause
      : [roleClause, databaseClause].filter(Boolean).join(" in ");
  return `alter ${target} reset synchronous_commit`;
}
