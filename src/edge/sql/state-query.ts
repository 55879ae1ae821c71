/**
 * The queries that read the state of a session. `core/sql/move.ts` decides from their rows whether it can move.
 *
 * They run in the session itself, as a FunctionCall message. That preserves the client's unnamed statement, and its last query in
 * `pg_stat_activity`.
 */
import type { StateItem } from "../../core/sql/move.ts";
import {
  calledFunction,
  type Message,
  MessageReader,
  message,
  valueIn,
} from "../../host/postgres-messages.ts";
import { minLsnSetting } from "./text/effects.ts";

/** The OID of `query_to_xml(query, nulls, tableforest, targetns)`, a built-in function that executes SQL. */
const queryToXml = 2924;
/** The kind of row for a session's temporary schema. An empty one does not prevent a move. */
export const temporarySchema = "temporary-schema";

/** An SQL condition: the session's commits do not wait for a standby's disk, or did not when it began. */
const commitsAsynchronouslyIn = (settings: string) => `exists (select from ${settings}
  where name = 'synchronous_commit' and not array[setting, reset_val] <@ '{on,remote_apply}')`;
export const commitsAsynchronously = commitsAsynchronouslyIn("pg_show_all_settings()");

/** This setting marks a read-only session. Its next standby must have replayed all that it has seen or waits for. */
const readOnlySetting = "current_setting('holdfast.reads', true)";

/** Settings that a session may have, although `pg_settings` does not list them as set by it. */
interface UnlistedSettings {
  /** Custom settings that the client or a function may have set. */
  readonly names: readonly string[];
  /** Settings for which a database or role has a default, which may be newer than the session. */
  readonly defaults: readonly string[];
}

const listOf = (names: readonly string[]): string => `'{${[...new Set(names)].join(",")}}'::text[]`;

/**
 * Calls functions instead of their system views, whose first use in a session takes ten times as long. Listing the settings is a third of
 * the work, so it is done once.
 *
 * A moved session keeps the defaults that it began with, except those that only a superuser may set.
 */
const sessionStateSql = ({ names, defaults }: UnlistedSettings): string => `
with settings as materialized (select name, setting, reset_val, source, context from pg_catalog.pg_show_all_settings())
select 'user', session_user::text, null, null
union all select 'setting', 'role', current_setting('role'), null
union all select 'setting', 'search_path', search_path, null from caller
union all select case source when 'session' then 'setting' else 'default' end, name, current_setting(name), null
  from settings
  where name not in ('role', 'search_path', 'transaction_isolation', 'transaction_read_only', 'transaction_deferrable')
    and (source = 'session' or context = 'user'
      and (source in ('global', 'database', 'user', 'database user') or lower(name) = any(${listOf(defaults)})))
union all select 'setting', name, current_setting(name, true), null
  from unnest(${listOf([...names, ...defaults.filter((name) => name.includes("."))])}) name
  where name <> '${minLsnSetting}' or ${readOnlySetting} is null
union all select 'setting', '${minLsnSetting}',
  case when not pg_is_in_recovery() then pg_current_wal_insert_lsn()
    else greatest(pg_last_wal_replay_lsn(), nullif(current_setting('${minLsnSetting}', true), '')::pg_lsn) end::text, null
  where ${readOnlySetting} is not null
union all select case when from_sql then 'sql-prepared' else 'prepared' end, name, statement, parameter_types::oid[]::text
  from pg_catalog.pg_prepared_statement()
union all select 'asynchronous', '', null, null where ${commitsAsynchronouslyIn("settings")}
union all select 'cursor', name, null, null from pg_catalog.pg_cursor() where name <> ''
union all select case when current_setting('holdfast.listen', true) = 'again' then 'listens' else 'channel' end, c, null, null
  from pg_catalog.pg_listening_channels() c
union all (select 'lock', objid::text, null, null from pg_catalog.pg_lock_status()
  where locktype = 'advisory' and pid = pg_backend_pid() limit 1)
union all select '${temporarySchema}', nspname, null, null from pg_catalog.pg_namespace
  where pg_my_temp_schema() <> 0 and oid = pg_my_temp_schema()`;

/** This query runs only in a session that has a temporary schema. */
const temporaryObjectsSql = `
(select 'temporary', relname, null, null from pg_catalog.pg_class where relnamespace = pg_my_temp_schema() limit 1)
union all (select 'temporary', proname, null, null from pg_catalog.pg_proc where pronamespace = pg_my_temp_schema() limit 1)
union all (select 'temporary', typname, null, null from pg_catalog.pg_type
  where typnamespace = pg_my_temp_schema() and typrelid = 0 limit 1)`;

/**
 * Queries whether a standby has replayed `holdfast.after`, or null if that is no valid position. If the last record ends with its page,
 * the primary's insert position is already past the header of the next page: 24 bytes, or 40 in a new segment.
 */
const replayStatusSql = `
select 'replayed', '', case
  when coalesce(after, '') = '' then true
  when after ~ '^[0-9A-Fa-f]{1,8}/[0-9A-Fa-f]{1,8}$'
    then replayed + case when (replayed - '0/0') % 8192 = 0 then 40 else 0 end >= after::pg_lsn end::text, null
from current_setting('${minLsnSetting}', true) after, pg_last_wal_replay_lsn() replayed`;

export const temporaryObjectsQuery = (): Buffer => rowsQuery(temporaryObjectsSql);
export const replayQuery = (): Buffer => rowsQuery(replayStatusSql);
export const sessionStateQuery = (unlisted: UnlistedSettings): Buffer => rowsQuery(sessionStateSql(unlisted));

/** Each value as the bytes that the client would get, in hexadecimal: nothing in it needs an escape. */
const column = (name: string): string =>
  `coalesce(encode(convert_to(${name}, current_setting('client_encoding')), 'hex'), '-')`;

/**
 * `query` returns the four columns of a `StateItem`. It runs with `pg_catalog` alone on the search path, so that no function, operator
 * or type of a user can be invoked, not even by IN or CASE, which cannot be qualified. The session's own path is `caller.search_path`.
 * The path and `settings` last until the end of the call, which is a transaction of its own.
 */
export function rowsQuery(query: string, settings: Readonly<Record<string, string>> = {}): Buffer {
  const columns = ["what", "name", "value", "types"];
  const rows = `string_agg(concat_ws(',', ${columns.map(column).join(", ")}), ' ')`;
  const inner = `select ${rows} as held from (${query}) rows (${columns.join(", ")})`;
  const set = Object.entries({ search_path: "pg_catalog, pg_temp", ...settings }).map(
    ([name, value]) => `pg_catalog.set_config('${name}', '${value}', true) is not null`,
  );
  const text = `pg_catalog.concat('with caller (search_path) as (select ', pg_catalog.quote_literal(path), '::text) ', $holdfast$${inner}$holdfast$)`;
  const outer = `select pg_catalog.query_to_xml(${text}, false, false, '') as answer
    from (select pg_catalog.current_setting('search_path') as path offset 0) caller where ${set.join(" and ")}`;
  return calledFunction(queryToXml, outer, "f", "f", "");
}

/** Collects the response to such a query. */
export class StateResponse {
  readonly #reader = new MessageReader();
  readonly #messages: Message[] = [];

  /** `others`: notices, notifications and changed settings. */
  read(chunk: Buffer): { readonly asyncMessages: Buffer; readonly isComplete: boolean } {
    const messages = this.#reader.read(chunk);
    const others = messages.filter(({ type }) => "NAS".includes(type));
    this.#messages.push(...messages.filter(({ type }) => !"NAS".includes(type)));
    return {
      asyncMessages: Buffer.concat(others.map(({ type, body }) => message(type, body))),
      // A notification may follow at once, and come in two parts.
      isComplete: this.#messages.at(-1)?.type === "Z" && !this.#reader.isInMessage,
    };
  }

  /** Whether the query failed, even if only its commit failed after the result was sent. */
  get hasFailed(): boolean {
    return this.#messages.some(({ type }) => type === "E");
  }

  /** The result rows, or null if the query failed. */
  get items(): readonly StateItem[] | null {
    return stateItemsIn(this.#messages);
  }
}

/** The rows in the response to `rowsQuery`, or null if the query failed. */
export function stateItemsIn(response: readonly Message[]): readonly StateItem[] | null {
  const result = response.find(({ type }) => type === "V");
  if (result === undefined) return null;
  const encodedRows = /<held>([^<]*)</.exec(valueIn(result.body) ?? "")?.[1] ?? "";
  return encodedRows
    .split(" ")
    .filter(Boolean)
    .map((row) => {
      const [what, name, value, types] = row
        .split(",")
        .map((hex) => (hex === "-" ? null : Buffer.from(hex, "hex").toString("latin1")));
      return {
        what: what ?? "",
        name: name ?? "",
        value: value ?? null,
        types: (types ?? "{}").slice(1, -1).split(",").filter(Boolean).map(Number),
      };
    });
}
