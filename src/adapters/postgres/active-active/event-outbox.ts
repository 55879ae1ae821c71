/**
 * Which rows of shared tables wait to be sent as events.
 *
 * NOTES-1. Each region notes a row in the transaction that changes it, or joins it, until its event was accepted. So a region that knows a state,
 *     and has no note of it, knows that it was sent.
 */
import { perTick } from "../../../core/active-active/version.ts";
import { quoteBody, quoteText } from "../server/quote.ts";
import { hasKey, keyOf, type SharedTable, schema, stateColumn, stateOf } from "./shared-table.ts";

const notes = `${schema}.events`;

/** The row without a key says since when a table is noted. */
export const outboxSetupSql = `
  create table if not exists ${notes} (
    tab text not null,
    key text not null,
    -- The newest writes of each region that the row had seen.
    seen jsonb not null,
    number bigint generated always as identity,
    primary key (tab, key)
  );
  create index if not exists events_number on ${notes} (tab, number);
  create or replace function ${schema}.knows(seen jsonb, other jsonb) returns boolean language sql immutable as
    ${quoteBody(` select not exists (
      select from jsonb_array_elements(other) one where not exists (
        select from jsonb_array_elements(seen) own where own::bigint % ${perTick} = one::bigint % ${perTick} and one::bigint <= own::bigint)
    ) `)};`;

const isNoted = ({ rule }: SharedTable) => rule.events !== undefined;

export const beginOutbox = (table: SharedTable) =>
  isNoted(table)
    ? `insert into ${notes} (tab, key, seen) values (${quoteText(table.name)}, '', jsonb_build_array(${schema}.tick() * ${perTick})) on conflict do nothing;`
    : `delete from ${notes} where tab = ${quoteText(table.name)};`;

/** `rows`: a query of `key` and `seen`. Empty for a table without events. */
export const enqueueStatement = (table: SharedTable, rows: string) =>
  isNoted(table)
    ? `insert into ${notes} (tab, key, seen) select ${quoteText(table.name)}, key, seen from (${rows}) changed where seen <> '[]'
        on conflict (tab, key) do update set seen = excluded.seen, number = default`
    : "";

export const enqueueWritten = (table: SharedTable, rows: string) =>
  withEnd(
    enqueueStatement(
      table,
      `select ${keyOf(table, "r")}::text as key, r.${stateColumn}->'seen' as seen from ${rows} r`,
    ),
  );

export const enqueueRemoved = (table: SharedTable, rows: string) =>
  withEnd(
    enqueueStatement(
      table,
      `select g.key, g.state->'seen' as seen from ${rows} r join ${schema}.gone g on g.tab = ${quoteText(table.name)} and g.key = ${keyOf(table, "r")}::text`,
    ),
  );

const withEnd = (statement: string) => (statement === "" ? "" : `${statement};`);

export interface OutboxEntry {
  readonly number: string;
  readonly key: string;
  /** As it is now, as JSON. */
  readonly seen: string;
  /** null: it is removed. */
  readonly row: string | null;
}

/** Those after the number $1, $2 at most. No column of a user is called as the row is here. */
export const nextOutboxEntries = (table: SharedTable) => `
  select n.number::text, n.key, coalesce(r.seen, g.state->'seen', n.seen)::text as seen, r.row::text as row
  from (select * from ${notes} where tab = ${quoteText(table.name)} and key <> '' and number > $1::bigint order by number limit $2) n
  left join lateral (
    select ${stateOf(table, "holdfast_row")}->'seen' as seen, to_jsonb(holdfast_row) - '${stateColumn}' as row
    from ${table.sql} holdfast_row where ${hasKey(table, "holdfast_row", "n.key::jsonb")}
  ) r on true
  left join ${schema}.gone g on r.seen is null and g.tab = n.tab and g.key = n.key
  order by n.number`;

/** The session of the one that sends events. */
export const senderName = "holdfast-events";

/**
 * For another region. Of the keys $1 with the states $2: those that wait there, and those that were sent (NOTES-1). With an empty key: whether
 * somebody sends events there; a standby has no such row.
 */
export const outboxStatusSql = (table: SharedTable) => `
  select '' as key, exists (
    select from pg_stat_activity where datname = current_database() and usename = current_user and application_name = '${senderName}'
  ) as waits where not pg_is_in_recovery() union all
  select w.key, e.key is not null as waits from unnest($1::text[], $2::text[]) w (key, seen)
  left join ${notes} e on e.tab = ${quoteText(table.name)} and e.key = w.key
  where e.key is not null
    or (w.seen::jsonb->>0)::bigint > (select (seen->>0)::bigint from ${notes} where tab = ${quoteText(table.name)} and key = '')
    and ${schema}.knows(coalesce(
      (select ${stateOf(table, "holdfast_row")}->'seen' from ${table.sql} holdfast_row where ${hasKey(table, "holdfast_row", "w.key::jsonb")}),
      (select state->'seen' from ${schema}.gone where tab = ${quoteText(table.name)} and key = w.key)
    ), w.seen::jsonb)`;

/** Those of the keys $1 that have not changed since the states $2. A user who changes one of them does not wait for this, nor this for him. */
export const removeOutboxEntries = (table: SharedTable) => `
  delete from ${notes} where ctid = any (array(
    select e.ctid from ${notes} e join unnest($1::text[], $2::text[]) sent (key, seen) on e.key = sent.key
    where e.tab = ${quoteText(table.name)} and ${schema}.knows(sent.seen::jsonb, e.seen) for update of e skip locked))`;

/** Since when this region notes the table, as a version. */
export const enqueuedSince = ({ name }: SharedTable) =>
  `select (seen->>0)::bigint as since from ${notes} where tab = ${quoteText(name)} and key = ''`;
