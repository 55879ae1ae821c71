/**
 * The transactional outbox for change events of active-active tables.
 *
 * NOTES-1. Each region enqueues a row in the transaction that changes or merges it, and keeps the entry until
 *   its event is accepted. So if a region has a row state without an entry, that state's event was sent.
 */
import { versionsPerTick } from "../../../core/active-active/version.ts";
import { quoteBody, quoteText } from "../server/quote.ts";
import { hasKey, keyOf, type SharedTable, schema, stateColumn, stateOf } from "./shared-table.ts";

const outboxTable = `${schema}.events`;

/** The entry with an empty key records when a table's outbox was started. */
export const outboxSetupSql = `
  create table if not exists ${outboxTable} (
    tab text not null,
    key text not null,
    -- The newest writes of each region that the row had seen.
    seen jsonb not null,
    number bigint generated always as identity,
    primary key (tab, key)
  );
  create index if not exists events_number on ${outboxTable} (tab, number);
  create or replace function ${schema}.knows(seen jsonb, other jsonb) returns boolean language sql immutable as
    ${quoteBody(` select not exists (
      select from jsonb_array_elements(other) one where not exists (
        select from jsonb_array_elements(seen) own where own::bigint % ${versionsPerTick} = one::bigint % ${versionsPerTick} and one::bigint <= own::bigint)
    ) `)};`;

const hasEvents = ({ rule }: SharedTable) => rule.events !== undefined;

export const beginOutbox = (table: SharedTable) =>
  hasEvents(table)
    ? `insert into ${outboxTable} (tab, key, seen) values (${quoteText(table.name)}, '', jsonb_build_array(${schema}.tick() * ${versionsPerTick})) on conflict do nothing;`
    : `delete from ${outboxTable} where tab = ${quoteText(table.name)};`;

/** `rows` is a query that returns `key` and `seen`. Returns "" for a table without events. */
export const enqueueStatement = (table: SharedTable, rows: string) =>
  hasEvents(table)
    ? `insert into ${outboxTable} (tab, key, seen) select ${quoteText(table.name)}, key, seen from (${rows}) changed where seen <> '[]'
        on conflict (tab, key) do update set seen = excluded.seen, number = default`
    : "";

export const enqueueWritten = (table: SharedTable, rows: string) =>
  terminated(
    enqueueStatement(
      table,
      `select ${keyOf(table, "r")}::text as key, r.${stateColumn}->'seen' as seen from ${rows} r`,
    ),
  );

export const enqueueRemoved = (table: SharedTable, rows: string) =>
  terminated(
    enqueueStatement(
      table,
      `select g.key, g.state->'seen' as seen from ${rows} r join ${schema}.gone g on g.tab = ${quoteText(table.name)} and g.key = ${keyOf(table, "r")}::text`,
    ),
  );

const terminated = (statement: string) => (statement === "" ? "" : `${statement};`);

export interface OutboxEntry {
  readonly number: string;
  readonly key: string;
  /** The row's current version vector, as JSON. */
  readonly seen: string;
  /** Null if the row was deleted. */
  readonly row: string | null;
}

/** Selects up to $2 entries after number $1. The row's alias cannot collide with a user's column. */
export const nextOutboxEntries = (table: SharedTable) => `
  select n.number::text, n.key, coalesce(r.seen, g.state->'seen', n.seen)::text as seen, r.row::text as row
  from (select * from ${outboxTable} where tab = ${quoteText(table.name)} and key <> '' and number > $1::bigint order by number limit $2) n
  left join lateral (
    select ${stateOf(table, "holdfast_row")}->'seen' as seen, to_jsonb(holdfast_row) - '${stateColumn}' as row
    from ${table.sql} holdfast_row where ${hasKey(table, "holdfast_row", "n.key::jsonb")}
  ) r on true
  left join ${schema}.gone g on r.seen is null and g.tab = n.tab and g.key = n.key
  order by n.number`;

/** The `application_name` of the event sender's session. */
export const senderName = "holdfast-events";

/**
 * Runs in another region. Reports which of the keys $1 with states $2 are pending there, and which were sent
 * (NOTES-1). The row with an empty key says whether a sender runs there; a standby omits it.
 */
export const outboxStatusSql = (table: SharedTable) => `
  select '' as key, exists (
    select from pg_stat_activity where datname = current_database() and usename = current_user and application_name = '${senderName}'
  ) as waits where not pg_is_in_recovery() union all
  select w.key, e.key is not null as waits from unnest($1::text[], $2::text[]) w (key, seen)
  left join ${outboxTable} e on e.tab = ${quoteText(table.name)} and e.key = w.key
  where e.key is not null
    or (w.seen::jsonb->>0)::bigint > (select (seen->>0)::bigint from ${outboxTable} where tab = ${quoteText(table.name)} and key = '')
    and ${schema}.knows(coalesce(
      (select ${stateOf(table, "holdfast_row")}->'seen' from ${table.sql} holdfast_row where ${hasKey(table, "holdfast_row", "w.key::jsonb")}),
      (select state->'seen' from ${schema}.gone where tab = ${quoteText(table.name)} and key = w.key)
    ), w.seen::jsonb)`;

/**
 * Deletes the entries for keys $1 that still have the states $2. It neither waits for nor blocks concurrent
 * writers.
 */
export const removeOutboxEntries = (table: SharedTable) => `
  delete from ${outboxTable} where ctid = any (array(
    select e.ctid from ${outboxTable} e join unnest($1::text[], $2::text[]) sent (key, seen) on e.key = sent.key
    where e.tab = ${quoteText(table.name)} and ${schema}.knows(sent.seen::jsonb, e.seen) for update of e skip locked))`;

/** Selects the version at which this region started the table's outbox. */
export const enqueuedSince = ({ name }: SharedTable) =>
  `select (seen->>0)::bigint as since from ${outboxTable} where tab = ${quoteText(name)} and key = ''`;
