/**
 * Triggers that capture users' changes inside their own transactions.
 *
 * - Each row stores its own version vector, so no row of a second table has to be locked.
 * - The change log holds only keys, and the current row is sent. A row that changes often is therefore sent
 *   once.
 * - Changing `session_replication_role` discards a session's plans, so users' sessions do it only when they
 *   reinsert a deleted row.
 * - The triggers also fire with `session_replication_role = replica`. They skip only the replication role,
 *   whose writes come from other regions.
 * - Sessions format dates and times differently, so keys and values are captured with fixed settings
 *   (`textSettings`).
 */
import { defaultPart } from "../../../core/active-active/rule.ts";
import { versionsPerTick } from "../../../core/active-active/version.ts";
import { activeActiveRole } from "../../../core/model/database/postgres.ts";
import { quoteBody, quoteIdentifier, quoteText } from "../server/quote.ts";
import { requireOwnedBySuperuser } from "../server/schema-owner.ts";
import { alterationSetupSql } from "./alterations.ts";
import { guardOf, guardSetupSql } from "./ddl-guard.ts";
import { beginOutbox, enqueueRemoved, enqueueWritten, outboxSetupSql } from "./event-outbox.ts";
import { grantSchema, grantTable, grantTypes } from "./privileges.ts";
import {
  bytesOf,
  columnsOfKind,
  functionFor,
  hasColumnRules,
  hasKey,
  keyOf,
  registersOf,
  rowMaxBytes,
  type SharedTable,
  schema,
  staleSetting,
  stateColumn,
  stateOf,
  textSettings,
  valuesOf,
} from "./shared-table.ts";
import { recordRelease, untrackedSetupSql } from "./untracked.ts";

/** A snapshot in which no transaction is visible. */
export const initialSnapshot = "1:1:";

/** One statement may change a million rows, but the log is read a few hundred keys at a time. */
const keysPerEntry = 500;

const plainKey = /^(smallint|integer|bigint|uuid|text|character varying|boolean)\b/;

/**
 * Triggers fire in name order. The `~` prefix runs the stamp after user triggers, which may change the row.
 */
const triggerFor = (purpose: string) => (purpose === "stamp" ? "~holdfast_stamp" : `holdfast_${purpose}`);

/** Idempotent SQL that creates the objects that all replicated tables of a database use. */
export const captureSetupSql = `
  create schema if not exists ${schema};
  ${requireOwnedBySuperuser(schema)}
  create table if not exists ${schema}.log (
    xid xid8 not null default pg_current_xact_id(),
    number bigint generated always as identity,
    tab text not null,
    keys jsonb not null,
    at timestamptz not null default clock_timestamp(),
    primary key (xid, number)
    -- Entries live for seconds, and users would wait while they are compressed.
  ) with (toast_tuple_target = 8160);
  create table if not exists ${schema}.gone (
    tab text not null,
    key text not null,
    state jsonb not null,
    row json not null,
    xid xid8 not null default pg_current_xact_id(),
    primary key (tab, key)
  );
  create index if not exists gone_xid on ${schema}.gone (xid);
  create table if not exists ${schema}.lost (
    tab text not null,
    key text not null,
    part text not null,
    version bigint not null,
    winner bigint not null,
    row json,
    instead json,
    rule text not null,
    settled text not null default '',
    decided timestamptz,
    at timestamptz not null default clock_timestamp(),
    primary key (tab, key, part, version, winner)
  );
  create table if not exists ${schema}.heard (
    region text primary key,
    progress json not null,
    at timestamptz not null default clock_timestamp()
  );
  create table if not exists ${schema}.sources (
    region text primary key,
    -- All that was committed there before is here.
    whole timestamptz not null default '-infinity'
  );
  create table if not exists ${schema}.readers (
    region text primary key,
    number integer not null,
    -- Numbers of its earlier databases, which rows still name.
    former integer[] not null default '{}',
    -- Up to where it has the log on its disk. '${initialSnapshot}': the log has gone on without it.
    read pg_snapshot not null,
    -- Up to where it has all removals.
    removals pg_snapshot not null,
    at timestamptz not null default clock_timestamp()
  );
  create table if not exists ${schema}.region (
    number integer primary key
  );
  create table if not exists ${schema}.tables (
    name text primary key,
    capture text not null,
    columns jsonb not null
  );
  ${outboxSetupSql}
  ${untrackedSetupSql}
  ${grantSchema}
  ${alterationSetupSql}
  create or replace function ${schema}.age_ms() returns double precision language sql volatile security definer set search_path = pg_catalog, pg_temp as
    ${quoteBody(` select greatest(0, 1000 * (extract(epoch from clock_timestamp()) - min(extract(epoch from whole))))::double precision from ${schema}.sources `)};
  alter function ${schema}.age_ms() owner to ${activeActiveRole};
  create or replace function ${schema}.tick() returns bigint language sql volatile as
    ${quoteBody(` select ((date_part('epoch', clock_timestamp()) - 1577836800) * 100000)::bigint `)};
  create or replace function ${schema}.seen(seen jsonb, version bigint) returns jsonb language sql immutable as
    ${quoteBody(` select jsonb_build_array(version) || coalesce((
      select jsonb_agg(one order by place) from jsonb_array_elements(seen) with ordinality as each (one, place)
      where one::bigint % ${versionsPerTick} <> version % ${versionsPerTick}), '[]') `)};
  create or replace function ${schema}.reborn(own jsonb, gone jsonb, largers text[]) returns jsonb language sql immutable as
    ${quoteBody(` select jsonb_strip_nulls(jsonb_build_object(
      'seen', ${schema}.seen(gone->'seen', version),
      'at', coalesce((select jsonb_object_agg(part, version) from jsonb_object_keys(own->'at') part), '{}')
        || coalesce((select jsonb_object_agg(part, newest) from unnest(largers) part), '{}'),
      'shares', gone->'shares',
      'members', (select jsonb_object_agg(name, (
        select coalesce(jsonb_object_agg(element, jsonb_build_array(version)), '{}') from jsonb_object_keys(elements) element
      )) from jsonb_each(own->'members') as member (name, elements))))
      from (select (gone->'seen'->>0)::bigint as newest, (own->'seen'->>0)::bigint as first) as both_ends,
        lateral (select greatest(first / ${versionsPerTick}, newest / ${versionsPerTick} + 1) * ${versionsPerTick} + first % ${versionsPerTick} as version) as next
    `)};
  create or replace function ${schema}.await(known pg_snapshot, at_most interval) returns void language plpgsql volatile as
    ${quoteBody(` declare until timestamptz := clock_timestamp() + at_most; begin
      while clock_timestamp() < until
        and not exists (select from ${schema}.log where xid >= pg_snapshot_xmax(known))
        and not exists (select from ${schema}.log where xid = any (array(select pg_snapshot_xip(known))))
      -- Less often the longer nothing comes: each look costs some processor time.
      loop perform pg_sleep(least(0.03, 0.005 + date_part('epoch', clock_timestamp() - until + at_most) / 5)); end loop;
    end `)};
  ${guardSetupSql}
`;

const list = (parts: readonly string[]) => parts.join(", ");
const quoted = quoteIdentifier;

/**
 * Returns idempotent SQL that installs a table's triggers. Run it again after the columns change. `region` is
 * this region's number.
 */
export function captureSql(table: SharedTable, region: number, name: string): string {
  const [stamp, reinserted, changed, removed, emptied] = [
    "stamp",
    "again",
    "changed",
    "removed",
    "emptied",
  ].map((purpose) => functionFor(table, purpose));
  const largers = columnsOfKind(table, "larger").map(({ name }) => quoteText(name));
  const isNewKey = `(${list(table.key.map(({ name }) => `NEW.${quoted(name)}`))}) is distinct from (${list(table.key.map(({ name }) => `OLD.${quoted(name)}`))})`;
  const entries = (rows: string) => `
        insert into ${schema}.log (tab, keys) select ${quoteText(table.name)}, jsonb_agg(key) from (
          select ${keyOf(table, "r")} as key, (row_number() over () - 1) / ${keysPerEntry} as piece from ${rows} r) pieces group by piece;`;
  const firstKeys = (rows: string) =>
    `(select ${keyOf(table, "r")} as key from ${rows} r limit ${keysPerEntry + 1}) k`;
  const areFew = `count(*) between 1 and ${keysPerEntry}`;
  const logFew = `insert into ${schema}.log (tab, keys) select ${quoteText(table.name)}, jsonb_agg(k.key) from`;
  // The fast path for the common case of a few rows needs only one statement.
  const log = (rows: string) => `
      ${logFew} ${firstKeys(rows)} having ${areFew};
      if not found then${entries(rows)}
      end if;`;
  const isGone = `${schema}.gone g on g.tab = ${quoteText(table.name)} and g.key`;
  // After a column is dropped or renamed, tombstones keep only the columns with a rule until the function is
  // recreated.
  const ruled = {
    ...table,
    columns: table.columns.filter(({ name }) => Object.hasOwn(table.rule.columns, name)),
  };
  const insertTombstones = (
    rows: string,
    state: string,
    values: string,
  ) => `insert into ${schema}.gone as g (tab, key, state, row)
          select ${quoteText(table.name)}, ${keyOf(table, "r")}::text,
            was.state || jsonb_build_object('seen', ${schema}.seen(was.state->'seen',
              greatest(${schema}.tick(), coalesce((was.state->'seen'->>0)::bigint, 0) / ${versionsPerTick} + 1) * ${versionsPerTick} + ${region})),
            ${values}
          from ${rows} r cross join lateral (select ${state} as state) was
          on conflict (tab, key) do update set state = excluded.state, row = excluded.row, xid = excluded.xid;`;
  const remove = (rows: string) => `${deleteGuard(table, name, rows)}
      begin
        ${insertTombstones(rows, stateOf(table, "r"), valuesOf(table, "r"))}
      exception when undefined_column then
        ${insertTombstones(rows, stateOf(table, "r"), valuesOf(ruled, "r"))}
      end;${log(rows)}${enqueueRemoved(table, rows)}
      return null;`;
  const settings = Object.entries(textSettings).map(([setting, value]) => ` set ${setting} = '${value}'`);
  // Each function setting adds microseconds to a write, and most key types need none.
  const hasPlainKey = table.key.every(({ type }) => plainKey.test(type));
  const definerOptions = (isKeyOnly = false) =>
    `language plpgsql security definer set search_path = pg_catalog, pg_temp${isKeyOnly && hasPlainKey ? "" : settings.join("")}`;
  // Each expression costs a transaction some microseconds.
  const firstStamp = `
      if TG_OP = 'INSERT' then
        NEW.${stateColumn} := jsonb_build_object('seen', jsonb_build_array(greatest(${schema}.tick(), 1) * ${versionsPerTick} + ${region}));
        return NEW;
      end if;`;
  const hasDates = columnsOfKind(table, "set").some(({ element }) => element === "date");
  const counters = columnsOfKind(table, "counter").map(({ name }) => quoteText(name));
  const trigger = (purpose: string, when: string, rows: string, runs = "") => `
    create or replace trigger ${quoted(triggerFor(purpose))} ${when} on ${table.sql} ${rows}
      when (current_user <> '${activeActiveRole}') execute function ${runs};
    alter table ${table.sql} enable always trigger ${quoted(triggerFor(purpose))};`;
  // These are not public, because a user could attach them to another table and forge changes of this one.
  const privateFunctions = [stamp, changed, removed, emptied].map((one) => `${one}()`);
  const replicationRoleFunctions = [`${reinserted}(jsonb, jsonb, jsonb)`, ...privateFunctions.slice(1)];
  return `
  -- ${table.shape} ${table.history}
  alter table ${table.sql} add column if not exists ${stateColumn} jsonb;
  create or replace function ${stamp}() returns trigger language plpgsql set search_path = pg_catalog, pg_temp${hasDates ? " set datestyle = 'ISO'" : ""} as ${quoteBody(`
    declare was jsonb; newest bigint; version bigint;
    begin${sizeGuard(table)}${hasColumnRules(table) || table.rule.home !== undefined ? "" : firstStamp}
      newest := 0;
      if TG_OP = 'UPDATE' then
        if ${isNewKey} then
          raise exception 'the key of a row of % cannot change: every region writes this table', ${quoteText(table.name)}
            using errcode = 'feature_not_supported', hint = 'Remove the row, and insert it with its new key.';
        end if;
        was := ${plainState("OLD")};
        newest := coalesce((was->'seen'->>0)::bigint, 0);
      end if;${homeGuard(table, name)}
      version := greatest(${schema}.tick(), newest / ${versionsPerTick} + 1) * ${versionsPerTick} + ${region};
      if newest = 0 or newest % ${versionsPerTick} = ${region} and jsonb_array_length(was->'seen') = 1 then
        NEW.${stateColumn} := jsonb_build_object('seen', jsonb_build_array(version));
      else
        NEW.${stateColumn} := jsonb_build_object('seen', ${schema}.seen(was->'seen', version));
      end if;${hasColumnRules(table) ? columnStateSql(table) : ""}
      return NEW;
    end `)};
  create or replace function ${reinserted}(changed jsonb, own jsonb, gone jsonb) returns void ${definerOptions()} set session_replication_role = replica as ${quoteBody(`
    #variable_conflict use_variable
    begin
      update ${table.sql} r set ${stateColumn} = ${schema}.reborn(own, gone, array[${list(largers)}]::text[])
        where ${hasKey(table, "r", "changed")};
    end `)};
  revoke execute on function ${reinserted}(jsonb, jsonb, jsonb) from public;
  create or replace function ${changed}() returns trigger ${definerOptions(true)} as ${quoteBody(`
    declare hit record;
    begin
      if TG_OP = 'INSERT' then
        ${logFew} ${firstKeys("holdfast_rows")} left join ${isGone} = k.key::text having ${areFew} and count(g.key) = 0;
        if not found then
          for hit in select g.key::jsonb as key, g.state, r.${stateColumn} as own from holdfast_rows r join ${isGone} = ${keyOf(table, "r")}::text
          loop
            perform ${reinserted}(hit.key, hit.own, hit.state);
          end loop;${entries("holdfast_rows")}
        end if;
      else${log("holdfast_rows")}
      end if;${enqueueWritten(table, "holdfast_rows")}
      return null;
    end `)};
  create or replace function ${removed}() returns trigger ${definerOptions()} as ${quoteBody(`
    begin${remove("holdfast_rows")} end `)};
  create or replace function ${emptied}() returns trigger ${definerOptions()} as ${quoteBody(`
    begin
      -- An older snapshot would miss rows, which would then come back from the other regions.
      if current_setting('transaction_isolation') <> 'read committed' then
        perform ${schema}.refuse(${quoteText(table.name)}, 'TRUNCATE needs the isolation level READ COMMITTED', 'Use DELETE, or that isolation level.');
      end if;${remove(table.sql)} end `)};
  revoke execute on function ${list(privateFunctions)} from public;
  ${replicationRoleFunctions.map((one) => `alter function ${one} owner to ${activeActiveRole};`).join("\n  ")}
  ${grantTable(table)}
  ${beginOutbox(table)}
  ${trigger("stamp", "before insert or update", "for each row", `${stamp}(${list(counters)})`)}
  ${trigger("inserted", "after insert", "referencing new table as holdfast_rows for each statement", `${changed}()`)}
  ${trigger("updated", "after update", "referencing new table as holdfast_rows for each statement", `${changed}()`)}
  ${trigger("removed", "after delete", "referencing old table as holdfast_rows for each statement", `${removed}()`)}
  ${trigger("emptied", "before truncate", "for each statement", `${emptied}()`)}
  ${guardOf(table, stamp as string)}
  ${grantTypes(table)}
  `;
}

const isStale = `current_setting('${staleSetting}', true) is not distinct from 'on'`;

function sizeGuard(table: SharedTable): string {
  const bytes = bytesOf(table, "NEW");
  if (bytes === null) return "";
  return `
      if not (${isStale}) then
        if ${bytes} > ${rowMaxBytes} then
          raise exception 'table % is replicated to other regions: a row can have at most ${rowMaxBytes / 2 ** 20} MB', ${quoteText(table.name)}
            using errcode = 'program_limit_exceeded', hint = 'Split the value into several rows, or store it elsewhere.';
        end if;
      end if;`;
}

const plainState = (row: string) => `coalesce(${row}.${stateColumn}, '{"seen": []}')`;
const triggers = ["stamp", "inserted", "updated", "removed", "emptied"];

/** Returns SQL that stops capturing a table's changes. The version column remains. */
export const stopCaptureSql = ({ name, sql }: SharedTable) =>
  `delete from ${schema}.definitions where name = ${quoteText(name)}; ${recordRelease(name)};
  ${triggers.map((purpose) => `drop trigger if exists ${quoted(triggerFor(purpose))} on ${sql}`).join("; ")}; revoke all on ${sql} from ${activeActiveRole}`;

/**
 * Maintains the per-column state, as in `core/active-active/write.ts`. Just after a column is dropped or
 * renamed, the whole row counts as written.
 */
function columnStateSql(table: SharedTable): string {
  const state = `NEW.${stateColumn}`;
  const at = [...registersOf(table)].map(([part, columns]) => {
    const [now, before] = ["NEW", "OLD"].map(
      (row) => `row(${list(columns.map(({ name }) => `${row}.${quoted(name)}`))})::record`,
    );
    const kept = `coalesce((was->'at'->>${quoteText(part)})::bigint, newest)`;
    // The rest of the row may have a new column.
    return [
      quoteText(part),
      `case when ${part === defaultPart ? `${isStale} or ` : ""}${now} *<> ${before} then version else ${kept} end`,
    ] as const;
  });
  const object = (pairs: readonly (readonly [string, string])[]) =>
    pairs.length === 0
      ? "'{}'::jsonb"
      : pairs.map(([name, value]) => `jsonb_build_object(${name}, ${value})`).join(" || ");
  const counters = columnsOfKind(table, "counter").map(
    ({ name }) => `NEW.${quoted(name)} := coalesce(NEW.${quoted(name)}, 0);`,
  );
  const sets = columnsOfKind(table, "set").map(
    ({ name }) =>
      `NEW.${quoted(name)} := array(select e from (select distinct e from unnest(NEW.${quoted(name)}) e where e is not null) once order by e::text collate "C");`,
  );
  const largers = columnsOfKind(table, "larger").map(({ name }) => ({
    name: quoteText(name),
    grows: `NEW.${quoted(name)} := greatest(OLD.${quoted(name)}, NEW.${quoted(name)});`,
  }));
  const members = columnsOfKind(table, "set").map(({ name }) => {
    const had = `was->'members'->${quoteText(name)}->(e::text)`;
    const each = `(select coalesce(jsonb_object_agg(e::text, coalesce(${had}, jsonb_build_array(version))), '{}') from unnest(NEW.${quoted(name)}) e)`;
    return [quoteText(name), each] as const;
  });
  const since = largers.map(({ name }) => [name, `was->'at'->${name}`] as const);
  const updated = (parts: Parameters<typeof object>[0]) =>
    `${state} := ${state} || jsonb_strip_nulls(jsonb_build_object('at', ${object(parts)}, 'shares', was->'shares'));`;
  return `
      if TG_OP = 'UPDATE' then
        was := ${stateOf(table, "OLD")};
      end if;
      ${[...counters, ...sets].join("\n      ")}
      if TG_OP = 'UPDATE' then
        ${largers.map(({ grows }) => grows).join("\n        ")}
        begin
          ${updated([...at, ...since])}
        exception when undefined_column then
          ${updated(since)}
        end;
      else
        ${state} := ${state} || jsonb_build_object('at', ${object(at.map(([part]) => [part, "version"]))});
      end if;
      ${members.length === 0 ? "" : `${state} := ${state} || jsonb_build_object('members', ${object(members)});`}`;
}

const refusal = (table: SharedTable, home: string) => `
          raise exception 'a row of % belongs to region %, and is written there only', ${quoteText(table.name)}, ${home}
            using errcode = 'read_only_sql_transaction', hint = 'Write it in its home region, or update its home column there to move it to this region.';`;

function homeGuard({ rule, ...rest }: SharedTable, region: string): string {
  if (rule.home === undefined) return "";
  const home = quoted(rule.home);
  return `
      if TG_OP = 'UPDATE' and OLD.${home} is distinct from ${quoteText(region)} then${refusal({ rule, ...rest }, `OLD.${home}`)}
      elsif TG_OP = 'INSERT' and NEW.${home} is distinct from ${quoteText(region)} then${refusal({ rule, ...rest }, `NEW.${home}`)}
      end if;`;
}

function deleteGuard(table: SharedTable, region: string, rows: string): string {
  const { home } = table.rule;
  if (home === undefined) return "";
  const others = `from ${rows} where ${quoted(home)} is distinct from ${quoteText(region)} limit 1`;
  return `
      if exists (select ${others}) then${refusal(table, `(select ${quoted(home)} ${others})`)}
      end if;`;
}
