/**
 * The schema and the SQL of generated sessions. Results are the same in every run, except for values that begin with `~`.
 * Each session has its own schema, which is first in its search path.
 */

export const sharedSchema = `
  create role auditor; grant auditor to app;
  create schema annex; grant usage on schema annex to public;
  create table annex.items as select 1 as id, 5 as legacy, 555 as price; grant select on annex.items to public;
  create function add_note(n int) returns int language plpgsql as $$ begin insert into notes values (n); return n; end $$;
  create function lock_item() returns int language plpgsql as $$ begin perform from items for update; return 1; end $$;
  create procedure add_two() language plpgsql as $$ begin insert into notes values (8), (9); end $$;
  revoke app from other;
  do $$ declare name regprocedure; begin
    for name in select oid from pg_proc where proname in ('current_setting', 'pg_logical_emit_message',
      'pg_walfile_name', 'pg_current_wal_insert_lsn', 'pg_current_xact_id', 'pg_current_xact_id_if_assigned') loop
      execute format('revoke execute on function %s from public; grant execute on function %1$s to app, auditor', name);
    end loop;
  end $$`;

/** These exist only while a script uses them, because their mere presence may keep sessions from moving. */
export const setters = {
  act_for: "(tenant text) returns text language sql as $$ select set_config('app.tenant', tenant, false) $$",
  set_any: "(name text, value text) returns text language sql as $$ select set_config(name, value, false) $$",
};

export const sessionSchema = (name: string, role: string) => `
  begin;
  create schema ${name} authorization ${role};
  set local role ${role}; set local search_path = ${name};
  create table items as select 1 as id, 0 as legacy, 100 as price;
  create table notes (n int, late int unique deferrable initially deferred, author name default current_user);
  create table orders (id serial);
  grant usage on schema ${name} to auditor; grant select, insert on items, notes to auditor;
  commit`;

export const rowsQuery = (name: string) => `
  select array(select id from ${name}.orders) as ids, concat_ws(' ',
    array(select t::text from ${name}.items t order by 1),
    array(select t::text from ${name}.notes t order by 1),
    (select count(*) from ${name}.orders),
    to_regclass('${name}.extra') is null) as rows`;

/** Another session runs these as `alter table items ...`. */
export const migrations = [
  "drop if exists legacy, add if not exists stock int default 7",
  "alter price type bigint",
  "add if not exists colour int",
];

export const commits = ["commit", "END", "commit and chain"];
export const rollbacks = ["rollback", "abort", "rollback and chain"];
/** PostgreSQL reads these by the settings at the time when it last analyzed the statement. */
export const dateConstants = "select '01/02/2026'::date, extract(epoch from '2026-01-01'::timestamptz)";
export const copyIn = "copy notes (n) from stdin";

/** Each locks a table or an existing row until its transaction ends. */
export const locking = [
  "select price from items for update",
  "select id from items for key share",
  "update items set price = price + 1",
  "with changed as (update items set price = price + 2 returning 1) select count(*) from changed",
  "lock table items in share mode",
  "select lock_item()",
];

export const basics = [
  "begin",
  "commit",
  "insert into notes values (1)",
  "select * from items",
  "insert into orders default values returning '~' || id",
];

/** A session uses `basics` and a few of these groups. With all of them, nearly every session would have to close. */
export const groups: readonly (readonly string[])[] = [
  [...commits, ...rollbacks, "begin isolation level repeatable read", "start transaction read only"],
  ["savepoint a", "savepoint a", "rollback to a", "rollback work to savepoint a", "release a"],
  ["select '~at ' || clock_timestamp()", "select * from items"],
  locking,
  [
    "insert into notes values (2) returning n",
    "insert into notes values (3, 3)",
    "update notes set n = n + 10",
    "delete from notes where false",
    "with gone as (delete from notes where n = 1 returning n) select count(*) from gone",
    "select sum(n) from notes",
  ],
  ["select add_note(4)", "call add_two()", "do $$ begin insert into notes values (5); end $$", "notify news"],
  ["select 1 / 0", "invalid", "insert into missing values (1)", "insert into notes values (1 / 0)"],
  [
    "",
    "/* ; /* commit; */ */ select generate_series(1, 3)",
    "select $x$; commit; $x$, E'\\'; set app.tenant = z'",
    "select 'a' like 'a' escape '\\'",
    "copy items to stdout",
  ],
  [
    "set app.tenant = 'b'",
    `set "app.tenant" = 'c'`,
    `SET SESSION "app" . /* ; */ Tenant TO d`,
    `set U&"app.t\\0065nant" = 'e'`,
    "set local app.tenant = 'f'",
    "reset app.tenant",
  ],
  [
    "select set_config('app.tenant', 'g', false), set_config('work_mem', '5MB', false)",
    "select set_config('app.tenant', 'h', true)",
    "select set_config('app.' || 'tenant', 'i', false)",
    "select set_config('app.tenant', 'j', false) where false",
    "select act_for('k')",
    "select set_any('app.tenant', 'l')",
    "update pg_settings set setting = '6MB' where name = 'work_mem'",
  ],
  [
    "set time zone 'Asia/Tokyo'",
    "set datestyle = 'ISO, DMY'",
    dateConstants,
    "set client_min_messages = error",
    "reset all",
  ],
  ["set search_path = annex, public", "set schema 'annex'", "reset search_path", "select * from items"],
  ["set role auditor", "set local role auditor", "select set_config('role', 'auditor', false)", "reset role"],
  [
    "prepare s as select * from items",
    "execute s",
    "deallocate s",
    'deallocate "u"',
    "deallocate all",
    "discard all",
  ],
  [...migrations.map((change) => `alter table items ${change}`), "create table extra ()", "truncate notes"],
  [
    "create temp table items as select 2 as id, 0 as price",
    "select pg_advisory_lock_shared(1)",
    "listen quiet",
    "declare c cursor with hold for select generate_series(1, 9)",
    "fetch c",
    "discard all",
  ],
];

/** Every session ends with these, which show its state. */
export const probes = [
  "rollback",
  "select current_user, coalesce(current_setting('app.tenant', true), '')",
  "show work_mem; show timezone; show datestyle; show client_min_messages",
  "select * from items",
  "select count(*) from pg_locks where locktype = 'advisory' and pid = pg_backend_pid()",
  "select pg_listening_channels()",
  "fetch c",
];
