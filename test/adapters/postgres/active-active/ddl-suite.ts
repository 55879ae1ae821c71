/** DDL on replicated tables reaches every region or is refused. Two databases of one real PostgreSQL are the regions. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { isDeepStrictEqual } from "node:util";
import type { Client } from "pg";
import { rowMaxBytes, schema } from "../../../../src/adapters/postgres/active-active/shared-table.ts";
import type { TableRule } from "../../../../src/core/model/database/active-active.ts";
import { Lab } from "../lab.ts";
import { SharingWorld } from "./sharing-world.ts";

const plain: TableRule = { row: "last-writer", columns: {} };
const declared: Readonly<Record<string, TableRule>> = {
  "crm.notes": plain,
  people: plain,
  prices: plain,
  files: plain,
  counts: { row: "last-writer", columns: { hits: "counter" } },
};

const create = `
  create schema crm; grant usage on schema crm to tenant;
  create extension citext;
  create type crm.mood as enum ('calm', 'angry');
  create function crm.is_short(text) returns boolean language sql immutable return length($1) < 100;
  create domain crm.title as text check (crm.is_short(value));
  create function crm.touch() returns trigger language plpgsql as $$ begin new.edits := old.edits + 1; return new; end $$;
  revoke execute on function crm.touch() from public;
  create table crm.notes (id int, tenant text, mood crm.mood[], title crm.title, mail citext, edits int default 0, "a$holdfast$b" text,
    primary key (id) include (title)) with (fillfactor = 80);
  alter table crm.notes enable row level security;
  create policy own on crm.notes using (tenant = current_user);
  create trigger touch before update on crm.notes for each row execute function crm.touch();
  create unique index notes_once on crm.notes (tenant, id);
  grant select, update (title) on crm.notes to tenant;
  insert into crm.notes (id, tenant, mood) values (1, 'tenant', '{calm}'), (2, 'other', null);
  create table people (id int primary key, town varchar(20) not null default 'none', age int, old text, mood crm.mood);
  insert into people select n, (array['Bern', 'oslo'])[n % 2 + 1], n from generate_series(1, 100) n;
  create table prices (id int primary key, amount int, code text);
  create table files (id int primary key, body bytea);
  create table counts (id int primary key, hits int, note text);
  create table local (id int primary key)`;

/** Each has a word from its expected reason. */
const refused: readonly (readonly [string, RegExp])[] = [
  ["create unique index on people (age)", /violate/],
  [`select ${schema}.everywhere('people', 'create unique index on people (age)')`, /violate/],
  ["create unique index concurrently once on public.people (age)", /CONCURRENTLY/],
  ["do $$ begin execute 'alter table people add unique (age)'; end $$", /violate/],
  ["alter table local add foreign key (id) references people", /foreign key/],
  ["alter table people add column token uuid default gen_random_uuid()", /different values/],
  ["alter table people add column number serial", /different values/],
  ["alter table people alter age type text", /converted/],
  ["alter table people alter age type int using age + 1", /converted/],
  ["alter table people alter age type bigint using age * 2", /converted/],
  ["alter table people drop constraint people_pkey", /primary key/],
  ["alter table people drop constraint people_pkey, add primary key (id, town)", /primary key/],
  ["alter table people rename id to number", /key/],
  ["alter table counts drop column hits", /conflict rule/],
  ["alter table counts add check (hits >= 0)", /check/],
  ["alter table people drop column holdfast", /has to stay/],
  ["alter table people rename holdfast to version", /has to stay/],
  ["alter table people disable trigger user", /triggers/],
  ["drop trigger holdfast_removed on people", /triggers/],
  ["alter table crm.notes enable always trigger touch", /run again/],
  ["alter table people set unlogged", /logged/],
  ["create table child () inherits (people)", /inheritance/],
  ["alter table people rename to users", /renamed/],
  ["drop table people", /dropped/],
  ["drop schema crm cascade", /dropped/],
  ["alter type crm.mood rename value 'calm' to 'quiet'", /enum values/],
  ["alter type crm.mood rename to temper", /renamed/],
  ["alter table people add column scan oid", /large object/],
  ["create policy known on people using (id in (select id from local))", /dependency on table public.local/],
  [
    "create function spell(crm.mood) returns text language sql return 'x'; create cast (crm.mood as text) with function spell",
    /cast/,
  ],
  ["set transaction isolation level repeatable read; truncate people", /READ COMMITTED/],
];

const migration = [
  "alter table people rename column town to city",
  "alter table people add column seen timestamptz not null default now(), add column tags text[] default '{a,\"b,c\"}'",
  "alter table people add column slug text; update people set slug = 'p' || id; alter table people alter slug set not null",
  "alter table people alter city type text, alter age type bigint, alter city drop default, alter slug set default 'new'",
  "update people set old = 'stale'; alter table people drop column old; alter table people add column old text",
  "alter table people add column twice bigint generated always as (age * 2) stored, add constraint grown check (age > 0)",
  "create index concurrently people_city on people (lower(city)) where age > 3",
  "alter index people_city rename to people_by_city; alter index people_pkey rename to people_key",
  "create unique index people_once on people (id, city); comment on column people.city is 'it''s new'",
  "create type size as enum ('s', 'l'); alter table people add column size size default 's'",
  "alter table people drop column size; drop type size; create type size as enum ('xl'); alter table people add column size size",
  "alter type crm.mood add value 'glad' before 'angry'",
  "update people set mood = 'glad' where id = 1",
  "alter table people enable row level security; create policy adults on people to tenant using (age > 17); grant select on people to tenant",
  "alter policy own on crm.notes using (tenant = current_user and id > 0); revoke update (title) on crm.notes from tenant",
  "create or replace function crm.is_short(text) returns boolean language sql immutable return length($1) < 200",
  "drop trigger touch on crm.notes; drop function crm.touch; drop index crm.notes_once; alter table crm.notes reset (fillfactor)",
  "update crm.notes set title = 'included' where id = 1",
  "alter table counts add column state text default 'z'; update counts set state = 'a', hits = hits + 1",
];

/** The catalogs as PostgreSQL's own views show them. */
const catalog = `select array(
  select concat_ws(' ', table_name, column_name, udt_name, character_maximum_length, is_nullable, column_default, generation_expression)
    from information_schema.columns where table_schema in ('public', 'crm') and table_name <> 'local'
  union all select indexdef from pg_indexes where schemaname in ('public', 'crm') and tablename <> 'local'
  union all select p::text from pg_policies p
  union all select concat_ws(' ', relname, relrowsecurity, reloptions, relowner::regrole) from pg_class where relname in ('notes', 'people')
  union all select concat_ws(' ', grantee, table_name, column_name, privilege_type) from information_schema.column_privileges where grantee = 'tenant'
  union all select concat(pg_get_functiondef(oid), has_function_privilege('tenant', oid, 'execute')) from pg_proc where pronamespace = to_regnamespace('crm')
  union all select pg_get_constraintdef(oid) || conname from pg_constraint where conrelid = to_regclass('people') and contype <> 'n'
  union all select action_statement from information_schema.triggers where trigger_name = 'touch'
  union all select col_description(to_regclass('people'), 2)
  union all select concat(enumtypid::regtype, array_agg(enumlabel order by enumsortorder)) from pg_enum group by enumtypid
  order by 1) as lines`;

/** `withSlow`: also the cases that wait for retries. */
export function ddlSuite(binDir: string, withSlow: boolean): void {
  const slowTest = (name: string, body: () => Promise<void>) => {
    if (withSlow) void test(name, body);
  };
  const tables = { ...declared };
  let lab: Lab;
  let world: SharingWorld;
  /** A session of the tables' owner, which is not a superuser. */
  const owners = new Map<string, Client>();
  const run = (region: string, text: string) => (owners.get(region) as Client).query(text);
  const rowsOf = (table: string) => `select to_jsonb(t) - 'holdfast' as row from ${table} t order by id`;
  const converges = async (query: string, expected?: readonly object[]) => {
    const wanted = expected ?? (await world.user("west").query(query)).rows;
    await world.sameEverywhere(query, (rows) => isDeepStrictEqual(rows, wanted), 120_000);
  };
  const lost = async (table: string) => {
    const query = `select key, row, settled from ${schema}.lost where tab = '${table}' order by key`;
    return (await Promise.all(world.names.map((name) => world.user(name).query(query)))).flatMap(
      ({ rows }) => rows,
    );
  };
  /** Runs `work` while nothing is replicated. */
  const apart = async (work: () => Promise<unknown>) => {
    await Promise.all(world.names.map((name) => world.end(name)));
    await work();
    for (const name of world.names) world.begin(name);
  };

  before(async () => {
    lab = await Lab.make(binDir, ["pg-a"], undefined, true);
    await lab.cluster(0);
    world = await SharingWorld.make(lab, ["west", "east"], tables);
    await world.user("west").query("create role owner; create role tenant");
    for (const name of world.names) {
      await world
        .user(name)
        .query(`grant create on database ${name} to owner; grant create on schema public to owner`);
      owners.set(name, await world.newUser(name));
      await run(name, "set session authorization owner");
    }
    await run("east", "alter default privileges grant select on tables to tenant");
    await run("west", `${create}; insert into counts values (1, 0)`);
    for (const name of world.names) world.begin(name);
    for (const table of Object.keys(tables)) await converges(rowsOf(table));
  });

  after(async () => {
    await Promise.all([...owners.values()].map((client) => client.end()));
    await world.close();
    await lab[Symbol.asyncDispose]();
  });

  test("a table arrives with its types, functions, policies, triggers, indexes and privileges", async () => {
    await converges(catalog);
    const east = world.user("east");
    await east.query("set role tenant");
    assert.deepEqual((await east.query("select tenant from crm.notes")).rows, [{ tenant: "tenant" }]);
    await assert.rejects(east.query("select from people"), { code: "42501" });
    await east.query("reset role");
  });

  test("DDL that cannot be replicated is refused with an alternative, and changes nothing", async () => {
    for (const [statement, reason] of refused)
      await assert.rejects(run("west", statement), { code: "0A000", message: reason, hint: /./ }, statement);
    const changes = await world.user("west").query(`select statement from ${schema}.alterations`);
    assert.deepEqual(changes.rows, []);
    await converges(catalog);
  });

  test("plain DDL of a migration reaches the other region, and every value survives", async () => {
    for (const statement of migration) await run("west", statement);
    const { rows } = await run(
      "west",
      "select current_setting('server_version_num')::int >= 180000 as has_virtual",
    );
    if (rows[0].has_virtual)
      await run("west", "alter table people add column thrice bigint generated always as (age * 3) virtual");
    const expected = new Map<string, readonly object[]>();
    for (const table of Object.keys(tables))
      expected.set(table, (await world.user("west").query(rowsOf(table))).rows);
    await converges(catalog);
    for (const [table, wanted] of expected) await converges(rowsOf(table), wanted);
    await converges("select count(*)::int from people where city in ('Bern', 'oslo') and old is null", [
      { count: 100 },
    ]);
    assert.deepEqual(await lost("counts"), []);
  });

  test("a conversion is applied once to each row, whichever region wrote it", async () => {
    await apart(async () => {
      await run("east", "insert into prices values (1, 1)");
      await run(
        "west",
        `insert into prices values (2, 2);
        select ${schema}.everywhere('prices', 'alter table prices alter amount type int using amount * 100');
        insert into prices values (3, 300)`,
      );
    });
    await converges("select array_agg(amount order by id) as all from prices", [{ all: [100, 200, 300] }]);
    assert.deepEqual(await lost("prices"), []);
  });

  slowTest(
    "a value written concurrently to a dropped column is saved as a conflict, and NOT NULL is applied once the violating row is fixed",
    async () => {
      await apart(async () => {
        await run("east", "insert into prices values (4, 400, 'unseen')");
        await run(
          "west",
          `alter table prices add column label text; update prices set label = coalesce(code, '');
        alter table prices alter label set not null; alter table prices drop column code`,
        );
      });
      await converges(
        "select count(*)::int from information_schema.columns where column_name = 'code' and table_name = 'prices'",
      );
      assert.deepEqual(await lost("prices"), [
        { key: '["4"]', row: { code: "unseen" }, settled: "its column was dropped" },
      ]);
      await run("east", "update prices set label = 'fixed' where id = 4");
      await converges("select count(label)::int from prices", [{ count: 4 }]);
      await converges(catalog);
    },
  );

  test("writes with session_replication_role = replica are replicated, and row security that a region lacks is added", async () => {
    await world.user("east").query(`begin; set local session_replication_role = replica;
      delete from people where id = 7; update people set city = 'Aarau' where id = 8;
      drop policy own on crm.notes; alter table crm.notes disable row level security; commit`);
    await converges("select id, city from people where id in (7, 8)", [{ id: 8, city: "Aarau" }]);
    await converges(catalog);
  });

  test("a large value arrives, and a row beyond the limit is refused", async () => {
    await run(
      "west",
      "insert into files values (1, convert_to(repeat('x', 10000000), 'utf8')), (2, 'small')",
    );
    await converges("select id, md5(body) from files order by id");
    await assert.rejects(
      run("west", `insert into files values (3, convert_to(repeat('x', ${rowMaxBytes + 1}), 'utf8'))`),
      { code: "54000" },
    );
  });

  test("NOT NULL on a new column is refused while another region writes rows without it", async () => {
    await run("east", "insert into counts values (2, 0)");
    const active = `select from ${schema}.heard where progress::jsonb->'active' ? 'counts'`;
    await world.until(
      "the write is noticed",
      async () => (await world.user("west").query(active)).rows.length > 0,
    );
    await assert.rejects(
      run(
        "west",
        "alter table counts add column due int; update counts set due = 1; alter table counts alter due set not null",
      ),
      { code: "0A000", message: /other regions are writing/ },
    );
  });

  slowTest("a change waits for a long transaction, and is then applied once", async () => {
    await run("east", "begin; select from files");
    await run("west", "alter table files add column name text; update files set name = 'named' where id = 1");
    await world.until(
      "it is reported",
      () =>
        world.viewOf("east")?.tables.some(({ name, because }) => name === "files" && because !== "") === true,
    );
    await run("east", "commit");
    await converges("select name, length(body) from files where id = 1", [
      { name: "named", length: 10_000_000 },
    ]);
  });

  slowTest("conflicting DDL in two regions is reported, and DDL in one region resolves it", async () => {
    await apart(async () => {
      await run("west", "alter table prices alter amount set default 1");
      await run("east", "alter table prices alter amount set default 2");
    });
    const differing = () =>
      world
        .viewOf("west")
        ?.from.flatMap((stream) => stream.differing.flatMap(({ differences }) => differences)) ?? [];
    await world.until("it is reported", () => differing().length > 0, 120_000);
    assert.deepEqual(differing(), [{ part: "default of amount", found: "different", isAccess: false }]);
    await run("west", "alter table prices alter amount set default 3");
    await converges(catalog);
    await world.until("it is no longer reported", () => differing().length === 0);
  });

  slowTest(
    "changes made while a table was not replicated are saved as conflicts when replication overwrites them",
    async () => {
      const isCaptured = "select count(*)::int from pg_trigger where tgrelid = 'prices'::regclass";
      await apart(async () => Reflect.deleteProperty(tables, "prices"));
      await converges(isCaptured, [{ count: 0 }]);
      await run("east", "delete from prices where id = 1; update prices set amount = 0 where id = 2");
      await apart(async () => Object.assign(tables, declared));
      await converges(rowsOf("prices"));
      const kept = (await lost("prices"))
        .filter(({ key }) => key !== '["4"]')
        .map(({ key, row }) => `${key} ${row?.amount}`);
      assert.deepEqual([...new Set(kept)].sort(), ['["1"] undefined', '["2"] 0']);
    },
  );

  test("an owner's functions and operators never run as the superuser, nor in place of built-in ones", async () => {
    const trap = `
      create function crm.ordinary() returns boolean language plpgsql immutable as $$ begin
        if (select rolsuper from pg_catalog.pg_roles where rolname = current_user) then raise exception 'as superuser'; end if;
        return true; end $$;
      create function public.trap(oid, regclass) returns boolean language plpgsql as $$ begin raise exception 'trapped'; end $$;
      create operator public.= (function = public.trap, leftarg = oid, rightarg = regclass);
      create function public.jsonb_build_array(bigint) returns jsonb language sql return '["forged"]'::jsonb`;
    await run("west", trap);
    // Planning a query runs the functions of an index.
    for (const name of world.names) await world.user(name).query("set role owner");
    await run(
      "west",
      `create domain crm.safe as int check (crm.ordinary());
      alter table files add column safe crm.safe[] default '{1}', add check (crm.ordinary());
      create index on files (id) where crm.ordinary(); insert into files (id) values (4)`,
    );
    await converges(
      "select jsonb_typeof(holdfast->'seen'->0) as version, safe::text from files where id = 4",
      [{ version: "number", safe: "{1}" }],
    );
    await run("west", "drop function public.trap cascade");
    for (const name of world.names) await world.user(name).query("reset role");
    await converges(catalog);
    for (const table of ["definitions", "alterations"]) {
      const { rows } = await world
        .user("west")
        .query(
          `select has_any_column_privilege('holdfast_shared', '${schema}.${table}', 'insert, update') as may`,
        );
      assert.deepEqual(rows, [{ may: false }]);
    }
  });
}
