/** Active-active tables in several regions, while clients write to all of them. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { functionFor, schema } from "../../../../../src/adapters/postgres/active-active/shared-table.ts";
import type { TableRule } from "../../../../../src/core/model/database/active-active.ts";
import { sharedDataAge } from "../../../../../src/sdk/shared-data.ts";
import { SharingWorld } from "../../../../adapters/postgres/active-active/sharing-world.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";

const regions = ["west", "mid", "east"] as const;
type Name = (typeof regions)[number];

const tables: Readonly<Record<string, TableRule>> = {
  items: { row: "last-writer", columns: { quantity: "counter" } },
  profiles: { row: "last-writer-per-column", columns: {} },
  serial: { row: "last-writer", columns: {} },
  children: { row: "last-writer", columns: {} },
  missing: { row: "last-writer", columns: {} },
  "shop.prices": { row: "last-writer", columns: {} },
  readings: { row: "last-writer-per-column", columns: {} },
  orders: { row: "last-writer", columns: {} },
  wishes: { row: "keep-both", columns: {}, decide: "merge_wishes" },
  guarded: { row: "last-writer", columns: {} },
};

const create = `
  create table items (cart uuid, product text, quantity integer not null default 0, note text, primary key (cart, product));
  create table profiles (id text primary key, name text, "Address" jsonb, born date, tags text[]);
  create table serial (id serial primary key, text text);
  create table readings (at timestamptz, sensor text, value integer, changed text, primary key (at, sensor));
  create table parents (id integer primary key);
  create table children (id integer primary key, parent integer references parents);
  create function is_ordinary() returns boolean language sql stable as $$ select not exists (
    select from pg_roles where (rolsuper or rolreplication)
      and rolname in (current_user, case when current_setting('application_name') like 'holdfast%' then session_user else current_user end)) $$;
  create role shopper login; grant all on items, profiles to shopper`;

const [{ binDir } = { binDir: "" }] = await installations();
let lab: Lab;
let world: SharingWorld;
const user = (name: Name) => world.user(name);
const sameEverywhere: SharingWorld["sameEverywhere"] = (...request) => world.sameEverywhere(...request);
/** DDL that is neither refused nor replicated, as with an earlier version. */
const unguarded = (name: Name, statement: string) =>
  user(name).query(`begin; set local session_replication_role = replica; ${statement}; commit`);

before(async () => {
  lab = await Lab.make(binDir, ["pg-a"], undefined, true);
  await lab.cluster(0);
  world = await SharingWorld.make(lab, regions, tables);
  for (const name of regions)
    await user(name).query(name === "west" ? create : create.replace(/create role .*?;/, ""));
  // These rows existed before the table was replicated.
  await user("mid").query("insert into profiles (id, name) values ('old', 'Ada')");
  for (const name of regions) world.begin(name);
  await world.untilAllShare();
});

after(async () => {
  await world.close();
  await lab[Symbol.asyncDispose]();
});

test("existing rows and an ordinary user's writes reach every region", async () => {
  await user("east").query(
    `set role shopper; insert into profiles values ('new', E'a\\\\b"''\\n\\t{,}', '{"x": [1, null]}', '2026-12-23', '{"a,b",NULL,c}'); reset role`,
  );
  const rows = await sameEverywhere(
    'select id, name, "Address", born, tags from profiles order by id',
    (found) => found.length === 2,
  );
  assert.deepEqual(
    rows.map((row) => (row as { name: string }).name),
    [`a\\b"'\n\t{,}`, "Ada"],
  );
});

test("tables that cannot converge are not replicated, and the reason and a fix are reported", async () => {
  await world.until("west reports its tables", () =>
    (world.viewOf("west")?.tables ?? []).some(({ because }) => because === ""),
  );
  const view = Object.fromEntries(
    (world.viewOf("west")?.tables ?? []).map(({ name, because }) => [name, because]),
  );
  assert.match(
    view.serial ?? "",
    /comes from a separate sequence in each region.*alter sequence public\.serial_id_seq increment by 32/,
  );
  assert.match(view.children ?? "", /foreign key children_parent_fkey.*drop constraint/);
  assert.equal(view.missing, "there is no such table yet: create it in one region");
  assert.equal(view.items, "");
});

test("a change of primary key is rejected, and TRUNCATE empties the table in every region", async () => {
  await user("west").query("insert into profiles (id) values ('k1'), ('k2')");
  await sameEverywhere("select id from profiles order by id", (rows) => rows.length === 4);
  await assert.rejects(user("mid").query("update profiles set id = 'k3' where id = 'k1'"), {
    hint: "Remove the row, and insert it with its new key.",
  });
  await user("mid").query("truncate profiles");
  await sameEverywhere("select id from profiles", (rows) => rows.length === 0);
});

test("unexplained differences are detected and repaired", async () => {
  await user("west").query(
    "insert into profiles (id, name) select 'd' || n, 'same' from generate_series(1, 50) n",
  );
  await sameEverywhere(
    "select count(*) from profiles where name = 'same'",
    ([row]) => Number((row as { count: string }).count) === 50,
  );
  // Simulates corruption: the triggers ignore this role.
  await user("east").query(
    "set role holdfast_shared; delete from profiles where id = 'd7'; update profiles set name = 'other' where id = 'd8'; reset role",
  );
  await sameEverywhere("select id, name from profiles order by id", (rows) => rows.length === 50);
  const shown = await Promise.all(
    regions.map((name) =>
      user(name).query(
        `select key, row, instead from ${schema}.lost where settled = 'differed without a reason'`,
      ),
    ),
  );
  const found = shown.flatMap(({ rows }) =>
    rows.map(({ key, row, instead }) => `${key} ${row?.name} ${instead.name}`),
  );
  assert.deepEqual([...new Set(found)].sort(), ['["d7"] undefined same', '["d8"] other same']);
  await user("west").query("delete from profiles");
  await sameEverywhere("select id from profiles", (rows) => rows.length === 0);
});

test("a new table and a new column reach the other regions, and a dropped column stays dropped", async () => {
  await user("mid").query(`create schema shop;
    create table shop.prices (id integer primary key, price numeric(10,2) not null default 1.5 check (price > 0), twice numeric generated always as (price * 2) stored);
    create index on shop.prices (price); insert into shop.prices values (1); grant select on shop.prices to shopper`);
  await sameEverywhere("select id, price, twice from shop.prices", (rows) => rows.length === 1);
  await user("east").query("alter table shop.prices add column note text not null default 'none'");
  await user("east").query("insert into shop.prices (id, price, note) values (2, 3, 'new')");
  await sameEverywhere("select id, price, note from shop.prices order by id", (rows) => rows.length === 2);
  for (const name of regions) await user(name).query("alter table shop.prices drop column if exists note");
  await user("west").query("insert into shop.prices values (3)");
  await sameEverywhere("select id, price from shop.prices order by id", (rows) => rows.length === 3);
  const { rows } = await user("west").query(
    "select count(*)::integer as count from pg_indexes where schemaname = 'shop'",
  );
  assert.equal(rows[0].count, 2);
});

test("the owner's global schema change is applied once in each region, including one that was down", async () => {
  const everywhere = (statement: string, name: Name = "west", table = "orders") =>
    user(name).query(`select ${schema}.everywhere($1, $2)`, [table, statement]);
  await user("west").query(
    "create table orders (id integer primary key, old text, n integer); alter table orders owner to shopper; insert into orders values (1, 'a', 7)",
  );
  await sameEverywhere("select id from orders", ({ length }) => length === 1);
  await world.end("east");
  await user("east").query("insert into orders values (2, 'b', 8)");
  await user("west").query("set session authorization shopper");
  await everywhere(
    "alter table orders drop column old, add column fine boolean not null default is_ordinary()",
  );
  await everywhere("alter table orders alter n type text using n || '!'");
  await assert.rejects(everywhere("update orders set n = ''"), /not its rows/);
  await assert.rejects(everywhere("comment on table orders is ''; delete from orders"), /not its rows/);
  await assert.rejects(everywhere("drop table items", "west", "items"), /only the owner/);
  await assert.rejects(
    everywhere("drop table parents", "west", "parents"),
    /is not replicated to other regions/,
  );
  await user("west").query("reset session authorization");
  // As when migrations run in every region.
  await user("east").query("set session authorization shopper");
  await everywhere(
    "alter table orders drop column old, add column fine boolean not null default is_ordinary()",
    "east",
  );
  await user("east").query("reset session authorization");
  world.begin("east");
  const rows = await sameEverywhere(
    "select to_jsonb(o) - 'holdfast' as row from orders o order by id",
    ({ length }) => length === 2,
    60_000,
  );
  assert.deepEqual(rows, [{ row: { id: 1, n: "7!", fine: true } }, { row: { id: 2, n: "8!", fine: true } }]);
  await assert.rejects(
    user("mid").query(`set role holdfast_shared; delete from ${schema}.alterations`),
    /permission denied/,
  );
});

test("a user's conflict function merges the losing version of a row, and leaves the conflict open if it returns NULL", async () => {
  await user("west").query(
    "create table wishes (id integer primary key, list text[], more jsonb); insert into wishes values (1), (2)",
  );
  await sameEverywhere("select id from wishes order by id", ({ length }) => length === 2);
  const first = await world.newUser("west");
  await first.query(`begin; update wishes set list = '{tea}', more = '{"a": 1}'`);
  await user("mid").query(`update wishes set list = '{milk}', more = '{"b": 2}'`);
  await first.query("commit");
  await first.end();
  await world.until("it is said that the function is missing", () =>
    regions.some((name) =>
      /wishes: .*merge_wishes.* does not exist/.test(world.viewOf(name)?.decisions ?? ""),
    ),
  );
  await user("west").query(`select ${schema}.everywhere('wishes', $$
    create function merge_wishes(counts wishes, lost wishes) returns wishes language plpgsql as $f$ begin
      if counts.id = 2 then return null; end if;
      counts.list := array(select distinct unnest(counts.list || lost.list) order by 1);
      counts.more := counts.more || lost.more;
      return counts;
    end $f$ $$)`);
  const merged = [
    { list: ["milk", "tea"], more: { a: 1, b: 2 } },
    { list: ["milk"], more: { b: 2 } },
  ];
  await sameEverywhere("select list, more from wishes order by id", (rows) =>
    isDeepStrictEqual(rows, merged),
  );
  await world.until("only the second one is open", async () => {
    const open = `select key from ${schema}.lost where tab = 'wishes' and settled = ''`;
    const all = await Promise.all(regions.map((name) => user(name).query(open)));
    return [...new Set(all.flatMap(({ rows }) => rows.map(({ key }) => key)))].join() === '["2"]';
  });
});

test("concurrent writes to the same rows fail no transaction and lose no counter increment, even with a region down", async () => {
  const cart = "00000000-0000-4000-8000-000000000001";
  const until = performance.now() + 6000;
  let steps = 0;
  const errors: unknown[] = [];
  let longestMs = 0;
  const shop = async (name: Name, number: number) => {
    const client = await world.newUser(name);
    for (let turn = 0; performance.now() < until; turn++) {
      // Writes in key order, so that users do not deadlock.
      const products = [turn % 7, (turn * 3 + number) % 7]
        .sort()
        .filter((one, at, all) => one !== all[at - 1]);
      const begun = performance.now();
      try {
        await client.query("begin");
        for (const product of products)
          await client.query(
            "insert into items as i values ($1, $2, 1, $3) on conflict (cart, product) do update set quantity = i.quantity + 1, note = $3",
            [cart, `p${product}`, `${name}${turn}`],
          );
        await client.query("commit");
        steps += products.length;
      } catch (error) {
        errors.push(error);
        await client.query("rollback");
      }
      longestMs = Math.max(longestMs, performance.now() - begun);
    }
    await client.end();
  };
  const away = async () => {
    await sleep(1000);
    await world.end("east");
    await sleep(3000);
    world.begin("east");
  };
  await Promise.all([...regions.flatMap((name) => [shop(name, 1), shop(name, 2)]), away()]);
  assert.deepEqual(errors, []);
  const [row] = await sameEverywhere(
    "select sum(quantity)::integer as sum from items",
    ([sum]) => (sum as { sum: number }).sum === steps,
  );
  assert.deepEqual(row, { sum: steps });
  await sameEverywhere("select * from items order by product");
  const { rows } = await user("west").query(`select count(*)::integer as count from ${schema}.lost`);
  assert.ok(rows[0].count > 0, "notes that lost are kept");
  process.stdout.write(`# ${steps} steps, longest transaction ${Math.round(longestMs)} ms\n`);
});

test("a service can query how stale the rows of other regions may be", async () => {
  await user("west").query("set role shopper");
  const age = () => sharedDataAge(user("west"));
  await world.until("all regions have reported", async () => (await age()) < 3000);
  await world.end("west");
  const before = await age();
  await world.until("it grows", async () => before + 100 < (await age()));
  world.begin("west");
  await user("west").query("reset role");
  await world.untilAllShare();
});

test("no other role can use the functions that capture changes", async () => {
  const emptied = functionFor({ name: "profiles" } as Parameters<typeof functionFor>[0], "emptied");
  await user("west").query(
    "create schema own authorization shopper; set role shopper; create table own.bait ()",
  );
  await assert.rejects(
    user("west").query(`create trigger bait before truncate on own.bait execute function ${emptied}()`),
    /permission denied for function/,
  );
  await user("west").query("reset role; drop schema own cascade");
});

test("a table owner's code never runs with more privileges than the owner or the replication role has", async () => {
  const west = user("west");
  const asShopper = (text: string, name: Name = "west") =>
    user(name).query(`set role shopper; ${text}; reset role`);
  await west.query(`create table guarded (id integer primary key, text text check (is_ordinary())); alter table guarded owner to shopper;
    create function look() returns trigger language plpgsql as $$ begin if not public.is_ordinary() then raise exception 'as %', current_user; end if; return null; end $$;
    create trigger look after insert or update or delete on guarded for each row execute function look()`);
  await sameEverywhere("select id from guarded", ({ length }) => length === 0);
  await unguarded("west", "alter table guarded enable always trigger look");
  await asShopper("insert into guarded values (1, 'a'), (2, 'b'); delete from guarded where id = 1");
  await sameEverywhere("select id from guarded", ({ length }) => length === 1);
  await asShopper(
    "insert into guarded values (1, 'again'); truncate guarded; insert into guarded values (2, 'c')",
  );
  await sameEverywhere("select text from guarded", ([row]) => (row as { text?: string })?.text === "c");
  // In west, its trigger also fires for rows from other regions.
  await asShopper("update guarded set text = 'd'", "mid");
  await sameEverywhere("select text from guarded", ([row]) => (row as { text?: string })?.text === "d");
  await asShopper("alter table guarded add column fine boolean not null default is_ordinary()");
  const rows = await sameEverywhere("select id, fine from guarded");
  assert.deepEqual(rows, [{ id: 2, fine: true }]);
});

test("the losing version of an unresolved conflict is kept beyond 30 days, while other losing versions are removed", async () => {
  const west = user("west");
  await west.query(`insert into ${schema}.lost (tab, key, part, version, winner, rule, settled, at)
    select 'old', n, '', n, 0, rule, settled, now() - interval '31 days'
    from (values (1, 'keep-both', ''), (2, 'keep-both', 'left as it is by ada'), (3, 'last-writer', '')) each (n, rule, settled)`);
  const left = async () =>
    (await west.query(`select key from ${schema}.lost where tab = 'old' order by key`)).rows
      .map(({ key }) => key)
      .join();
  await world.until("the others are forgotten", async () => (await left()) !== "1,2,3");
  assert.equal(await left(), "1");
  await west.query(`delete from ${schema}.lost where tab = 'old'`);
});

test("the bookkeeping column of a counter cannot be dropped", async () => {
  await assert.rejects(user("mid").query("alter table items drop column holdfast"), /has to stay/);
});

test("keys are encoded identically in all sessions, and changes by later triggers are captured", async () => {
  const west = user("west");
  await west.query(`create function touch() returns trigger language plpgsql as $$ begin NEW.changed := 'by ' || NEW.value; return NEW; end $$;
    create trigger set_changed before insert or update on readings for each row execute function touch()`);
  await west.query("set timezone = 'Europe/Berlin'; set datestyle = 'German'");
  await west.query("insert into readings values ('24.12.2026 18:00', 's', 9), ('31.12.2026 18:00', 's', 9)");
  await sameEverywhere(
    "select extract(epoch from at)::text as at, changed from readings order by at",
    ({ length }) => length === 2,
  );
  await west.query("delete from readings where at > '25.12.2026'; update readings set value = 10");
  await west.query("reset timezone; reset datestyle");
  const rows = await sameEverywhere("select value, changed from readings", ({ length }) => length === 1);
  assert.deepEqual(rows, [{ value: 10, changed: "by 10" }]);
  const { rows: gone } = await west.query(`select key from ${schema}.gone where tab = 'readings'`);
  assert.deepEqual(gone, [{ key: '["2026-12-31 17:00:00+00", "s"]' }]);
});

test("writes made while a table cannot be replicated are replicated afterwards", async () => {
  const mid = user("mid");
  await mid.query("insert into profiles (id, name) values ('u1', 'z'), ('u2', 'z')");
  await sameEverywhere(
    "select id from profiles where id like 'u%' order by id",
    ({ length }) => length === 2,
  );
  await unguarded("mid", "create unique index once on profiles (born)");
  const because = () => world.viewOf("mid")?.tables.find(({ name }) => name === "profiles")?.because;
  await world.until("it is refused", () => /once/.test(because() ?? ""));
  await mid.query("update profiles set name = 'a' where id = 'u1'; delete from profiles where id = 'u2'");
  await mid.query("drop index once");
  const rows = await sameEverywhere(
    "select id, name from profiles where id like 'u%'",
    ({ length }) => length === 1,
  );
  assert.deepEqual(rows, [{ id: "u1", name: "a" }]);
});

test("a region that was down for weeks keeps its writes, and rows deleted meanwhile stay deleted", async () => {
  await user("west").query("insert into profiles (id) values ('w1'), ('w2')");
  await sameEverywhere(
    "select id from profiles where id like 'w%' order by id",
    ({ length }) => length === 2,
  );
  await world.end("east");
  for (const name of regions) {
    await user(name).query(`update ${schema}.heard set at = at - interval '30 days'`);
    if (name !== "east")
      await user(name).query(
        `update ${schema}.readers set at = at - interval '30 days' where region = 'east'`,
      );
  }
  await user("west").query("delete from profiles where id = 'w1'");
  await user("east").query("insert into profiles (id) values ('w3')");
  await world.until("the log does not wait", async () => {
    const { rows } = await user("west").query(
      `select read::text from ${schema}.readers where region = 'east'`,
    );
    return rows[0]?.read === "1:1:";
  });
  world.begin("east");
  const rows = await sameEverywhere(
    "select id from profiles where id like 'w%' order by id",
    (found) => JSON.stringify(found) === '[{"id":"w2"},{"id":"w3"}]',
  );
  assert.equal(rows.length, 2);
});

test("a region whose database was recreated gets a new region number, and its first write reaches the other regions", async () => {
  const numberIn = async (name: Name) =>
    (await user(name).query(`select number from ${schema}.region`)).rows[0]?.number as number;
  const before = await numberIn("east");
  await world.end("east");
  await user("east").end();
  const server = await lab.admin("pg-a");
  await server.query("drop database east with (force)");
  await server.query("create database east");
  await server.end();
  await world.enter("east");
  world.begin("east");
  await sameEverywhere("select id, name from profiles order by id", ({ length }) => length > 0);
  assert.notEqual(await numberIn("east"), before);
  await user("east").query("insert into profiles (id) values ('new again')");
  await sameEverywhere("select id from profiles where id = 'new again'", ({ length }) => length === 1);
});
