/**
 * The only way to open a PostgreSQL connection with Holdfast's own credentials (`test/adapters/postgres/server/sql-rules.test.ts`).
 *
 * - SQL-1. Unqualified names resolve in `pg_catalog` only. In any schema where a user may create objects, that user can define a
 *     function or operator that matches better than the built-in one, and it would run with the session's rights.
 * - SQL-2. No setting that changes the meaning of a statement comes from `alter database`, `alter role` or the environment. Options
 *     of the startup message override all three.
 * - SQL-3. A superuser never plans or runs a statement on a user's table, and never casts a value of a user's type. Both run the
 *     owner's functions (index expressions, checks, triggers, casts), whatever the search path.
 */
import { Client, type ClientConfig } from "pg";

type SessionSettings = Readonly<Record<string, string | number>>;

/** SQL-1. No caller can override these. `pg_temp` is searched first unless it is named. */
const enforced: SessionSettings = {
  search_path: "pg_catalog,pg_temp",
  role: "none",
  standard_conforming_strings: "on",
};

/** SQL-2. A database's owner may change these for all its sessions. Every role may set them, in every version from 11 on. */
const defaults: SessionSettings = {
  statement_timeout: 0,
  lock_timeout: 0,
  idle_in_transaction_session_timeout: 0,
  // A database that is read-only for its users must still get a new primary. A standby refuses serializable transactions.
  default_transaction_read_only: "off",
  default_transaction_isolation: "read committed",
  exit_on_error: "off",
  // A library that this host lacks would make the login fail.
  local_preload_libraries: "",
  array_nulls: "on",
  transform_null_equals: "off",
  quote_all_identifiers: "off",
  backslash_quote: "safe_encoding",
  DateStyle: "ISO,MDY",
  IntervalStyle: "postgres",
  extra_float_digits: 3,
  bytea_output: "hex",
  // With "on", the planner evaluates a table's check constraints.
  constraint_exclusion: "partition",
  xmloption: "content",
  default_tablespace: "",
  temp_tablespaces: "",
  default_table_access_method: "heap",
  "plpgsql.extra_errors": "none",
};

export interface PrivilegedConfig extends ClientConfig {
  /** The server's major version, if known; 0 for a server that may be of any age. Default: the oldest that Holdfast supports. */
  readonly major?: number;
}

/**
 * A client that is not connected yet. `options` (`-c name=value ...`) override the defaults, but not the enforced settings.
 * Superusers add `agentOptions`.
 */
export function privilegedClient({ major = 15, ...config }: PrivilegedConfig): Client {
  // `pg` lets the options in a URL replace all others.
  const [, base, query = ""] = /^([^?]*)(?:\?(.*))?$/s.exec(config.connectionString ?? "") ?? [];
  const parameters = new URLSearchParams(query);
  const inUrl = parameters.getAll("options");
  parameters.delete("options");
  const options = [
    optionsOf({
      ...defaults,
      ...(14 <= major && { idle_session_timeout: 0 }),
      ...(17 <= major && { transaction_timeout: 0 }),
    }),
    ...inUrl,
    config.options ?? "",
    optionsOf(enforced),
  ];
  const client = new Client({
    // `pg` would fill absent fields from PGSSLMODE and PGSSLNEGOTIATION.
    ssl: false,
    sslnegotiation: "postgres",
    ...config,
    ...(inUrl.length > 0 && { connectionString: `${base}?${parameters}` }),
    options: options.filter(Boolean).join(" "),
  });
  // Without a listener, an error on an idle connection would crash the process. Queries still reject.
  client.on("error", () => undefined);
  return client;
}

/** Further options for a superuser's session. Its commits never wait for a standby. */
export function agentOptions(major: number): string {
  return optionsOf({
    synchronous_commit: "local",
    lock_timeout: 2000,
    // Ten inspections a second would fill the log where all statements are logged.
    log_statement: "none",
    log_min_duration_statement: -1,
    log_duration: "off",
    "pgaudit.log": "none",
    session_preload_libraries: "",
    // A login trigger that writes would lock the agent out of a standby.
    ...(17 <= major && { event_triggers: "off", transaction_timeout: 0 }),
  });
}

/** PGOPTIONS for PostgreSQL's own programs as the superuser. They set their search path themselves, and may wait for locks. */
export function toolOptions(major: number): string {
  return `${agentOptions(major)} ${optionsOf({ ...defaults, idle_session_timeout: 0, role: "none" })}`;
}

function optionsOf(settings: SessionSettings): string {
  return Object.entries(settings)
    .map(([name, value]) => `-c ${name}=${String(value).replace(/[\\ ]/g, "\\$&")}`)
    .join(" ");
}
