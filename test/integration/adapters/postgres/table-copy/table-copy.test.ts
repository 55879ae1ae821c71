/**
 * Tables copied from a restored server to another, which stands in for the primary, keep their full
 * definition.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { Client } from "pg";
import { openDestination } from "../../../../../src/adapters/objects/open.ts";
import { planRestore } from "../../../../../src/adapters/postgres/archive/plan-restore.ts";
import { restoreFromArchive } from "../../../../../src/adapters/postgres/archive/restore.ts";
import { copyScope } from "../../../../../src/adapters/postgres/table-copy/dump-copy.ts";
import { findSchema } from "../../../../../src/adapters/postgres/table-copy/find-scope.ts";
import { findTable } from "../../../../../src/adapters/postgres/table-copy/find-table.ts";
import { copyTables } from "../../../../../src/adapters/postgres/table-copy/table-copy.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { backUp, clock, fill, shipAll } from "../../../../adapters/postgres/archive/archived.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { within } from "../../../../contract/database.ts";

const [{ binDir } = { binDir: "" }] = await installations();
const signal = within(300_000);
const lab = await Lab.make(binDir, ["pg-a"]);
const [a] = (await lab.cluster(0)) as [Database];
const path = join(lab.root, "archive");
mkdirSync(path);
const place = openDestination(
  { name: "disk", to: { kind: "folder", region: "region-0", path } },
  "orders-db",
);
const upTo = await shipAll(a, place, null, signal);
await backUp(lab, place, signal);
await fill(lab, "pg-a", 1);
const writer = await lab.client("pg-a");
await writer.query("create unlogged table hits (id serial, n int generated always as identity)");
await writer.end();
await shipAll(a, place, upTo, signal);
const plan = await planRestore(place, null, signal);
const request = { place, plan, binDir, runAs: undefined, clock, onProgress: () => undefined };
const { server: from } = await restoreFromArchive({ ...request, folder: join(lab.root, "from") }, signal);
const { server: to } = await restoreFromArchive({ ...request, folder: join(lab.root, "to") }, signal);
after(async () => {
  for (const each of [from, to, lab]) await each[Symbol.asyncDispose]();
});

const urlOf = ({ socketDir }: { socketDir: string }, database = "orders", role = "holdfast") =>
  `postgres://${role}@localhost:5432/${database}?host=${socketDir}`;

async function copy(name: string, role = "holdfast", as: string | null = null) {
  const table = await findTable(from, name, null, signal);
  const [copied] = await copyTables(
    { server: from, tables: [table], as, into: [urlOf(to, table.database, role)] },
    signal,
  );
  assert.ok(copied);
  return { ...copied, remark: copied.remarks.join("\n") };
}

async function askBoth(text: string): Promise<void> {
  for (const server of [from, to]) await ask(server, text);
}

async function ask(server: typeof from, text: string, database = "orders"): Promise<readonly unknown[]> {
  const client = new Client({ connectionString: urlOf(server, database), options: "-c search_path=public" });
  await client.connect();
  try {
    // Several statements have a result each.
    return [await client.query({ text, rowMode: "array" })].flat().flatMap(({ rows }) => rows.flat());
  } finally {
    await client.end();
  }
}

test("a partitioned table is restored with its partitions, and restoring one partition prints the statement that attaches it", async () => {
  await ask(
    from,
    `create table sales (id serial primary key, item text) partition by range (id);
    create table early partition of sales for values from (0) to (3);
    create table late partition of sales default partition by hash (id);
    create table late_all partition of late for values with (modulus 1, remainder 0);
    create index on sales (item); insert into sales (item) values ('a'), ('b'), ('c')`,
  );
  const where = () => ask(to, "select tableoid::regclass::text from sales order by id");
  assert.equal((await copy("public.sales")).remark, "");
  assert.deepEqual(await where(), ["early", "early", "late_all"]);
  assert.deepEqual(await ask(to, "select indexrelid from pg_index where not indisvalid"), []);
  assert.match((await copy("public.sales")).remark, /without partitions/);

  await ask(to, "drop table early");
  const { remark } = await copy("public.early");
  await ask(to, /alter table .*/.exec(remark)?.[0] ?? "");
  assert.deepEqual(await where(), ["early", "early", "late_all"]);
});

test("sequences keep their increments, and columns keep their collation", async () => {
  await ask(
    from,
    `create table bills (down int generated always as identity (increment -2), up int, note text collate "C");
    create sequence tens start 10 increment 10 owned by bills.up;
    alter table bills alter up set default nextval('tens'); insert into bills default values`,
  );
  await copy("public.bills");
  const added = await ask(to, "insert into bills default values returning down, up, pg_collation_for(note)");
  assert.deepEqual(added, [-3, 20, '"C"']);
});

test("an unlogged table is reported as unarchived, not as empty", async () => {
  await ask(from, "create unlogged table carts (n int)");
  assert.match((await copy("public.carts")).remark, /no archive has its rows/);
  assert.deepEqual(await ask(to, "select relpersistence from pg_class where relname = 'carts'"), ["u"]);
});

test("an unlogged table created after the base backup restarts its sequences", async () => {
  await ask(to, "drop table hits");
  await copy("public.hits");
  assert.deepEqual(await ask(to, "insert into hits default values returning id, n"), [1, 1]);
});

test("a mixed-case name is found without the quotes that a shell removes", async () => {
  await ask(from, 'create table "User" as select 1 as n');
  assert.equal((await copy("public.User")).table, '"public"."User"');
});

test("foreign keys that referenced the dropped table are listed, with the statement that restores them", async () => {
  await ask(from, "create table shops (id int primary key); create table stock (shop int references shops)");
  await ask(to, "create table stock (shop int)");
  const { remark } = await copy("public.shops");
  await ask(to, /alter table .*/.exec(remark)?.[0] ?? "");
  await assert.rejects(ask(to, "insert into stock values (1)"), { code: "23503" });
});

const pgDump = join(binDir, "pg_dump");

test("after DROP SCHEMA a table is restored with everything that it depends on", async () => {
  await askBoth(
    "create role keeper login; create role clerk; grant connect, create on database orders to keeper",
  );
  await ask(
    from,
    `set role keeper; create schema gone; set search_path = gone; grant usage on schema gone to clerk;
    create extension citext; create type mood as enum ('calm', 'it''s bad');
    create function is_short(text) returns boolean immutable language sql as 'select length($1) < 9';
    create function doubled(int) returns int immutable language sql as 'select 2 * $1';
    create domain code as text default 'x' not null check (is_short(value)); create type pair as (a code, b mood[]);
    create sequence tickets start 50; grant usage on tickets to clerk;
    create function stamp() returns trigger language plpgsql as $$ begin new.note := 'stamped'; return new; end $$;
    create table things (id bigint generated by default as identity primary key, line serial, ticket int default nextval('tickets'),
      mail citext unique, feels mood[] default '{calm}', both_ pair, twice int generated always as (doubled(line)) stored,
      note text check (note <> ''), parent bigint references things on delete cascade deferrable, span int4range,
      exclude using gist (span with &&)) with (fillfactor = 70);
    insert into things (mail, note, both_) values ('A@b', e'tab\\t ü', '(c,{calm})'), (null, null, null);
    create unique index "by Note" on things (lower(note)) include (id) where note is not null;
    alter table things add constraint small check (line < 2) not valid, replica identity using index things_pkey, cluster on things_pkey,
      enable row level security, force row level security, alter note set statistics 500;
    create policy mine on things as restrictive for update to clerk using (mail = current_user::citext) with check (0 < line);
    create trigger stamp before insert on things for each row execute function stamp();
    create trigger resting before update on things for each row execute function stamp(); alter table things disable trigger resting;
    create statistics together on line, ticket from things; create rule stay as on delete to things do instead nothing;
    grant select, insert on things to clerk with grant option; grant update (note) on things to public;
    comment on table things is 'all'; comment on column things.note is 'it''s free'; comment on index "by Note" is 'one';
    comment on constraint small on things is 'new'; comment on policy mine on things is 'own'; comment on statistics together is 'alike'`,
  );
  await ask(to, "alter default privileges for role keeper grant select on tables to public");
  const { rows, remark } = await copy("things", "keeper");
  await ask(to, "alter default privileges for role keeper revoke select on tables from public");
  assert.equal(rows, 2);
  assert.match(remark, /^Recreated with the table: schema gone, .*type gone\.mood.*$/);
  if (existsSync(pgDump)) {
    const [was, is] = [from, to].map((server) =>
      execFileSync(pgDump, ["--schema=gone", urlOf(server)], { encoding: "utf8" }).replace(
        /^\\.*restrict .*/gm,
        "",
      ),
    );
    assert.equal(is, was);
  }
  assert.deepEqual(await ask(to, "select note from gone.things order by id"), ["tab\t ü", null]);

  assert.match((await copy("things", "keeper")).remark, /^It is a plain table[^\n]*$/);
  const added =
    "insert into gone.things_restored (line) values (1) returning id::int, ticket, note, feels::text";
  assert.deepEqual(await ask(to, added), [3, null, null, "{calm}"]);
  await assert.rejects(ask(to, "set role clerk; table gone.things_restored"), { code: "42501" });
  await assert.rejects(copy("things"), /has "gone"."things" and "gone"."things_restored" already: .* --as/);
  assert.equal((await copy("things", "keeper", "gone.Third")).table, '"gone"."Third"');
});

test("a table that was renamed keeps its sequence and the names of its indexes", async () => {
  await askBoth(
    "create table bids (id serial primary key, n int); create index on bids (n); insert into bids values (default)",
  );
  await ask(to, "insert into bids values (default); alter table bids rename to bids_old");
  const { remarks, isPartial } = await copy("bids");
  assert.deepEqual([remarks.length, isPartial], [1, undefined]);
  assert.deepEqual(await ask(to, "insert into bids values (default) returning id"), [3]);
  assert.deepEqual(await ask(to, "select pg_get_serial_sequence('bids_old', 'id')"), ["public.bids_id_seq"]);
  assert.deepEqual(await ask(to, "select count(*)::int from pg_indexes where tablename = 'bids'"), [2]);
  await ask(to, /alter sequence.*/.exec(remarks.join())?.[0] ?? "");
  assert.deepEqual(await ask(to, "select pg_get_serial_sequence('bids', 'id')"), ["public.bids_id_seq"]);
});

test("tables that reference each other can be restored one after the other", async () => {
  await ask(
    from,
    `create table teams (id int primary key, boss int); create table staff (id int primary key, team int references teams);
    alter table teams add foreign key (boss) references staff`,
  );
  assert.match(
    (await copy("teams")).remark,
    /^It lacks table constraint teams_boss_fkey .*"public.staff" does not exist/,
  );
  await ask(to, /alter table .*/.exec((await copy("staff")).remark)?.[0] ?? "");
  const keys =
    "select convalidated from pg_constraint where conname in ('teams_boss_fkey', 'staff_team_fkey')";
  assert.deepEqual(await ask(to, keys), [true, true]);
});

test("rows whose parent rows were deleted since are restored and reported", async () => {
  await askBoth("create table buyers (id int primary key)");
  await ask(
    from,
    "insert into buyers values (7); create table visits (buyer int references buyers); insert into visits values (7)",
  );
  const { rows, remark, isPartial } = await copy("visits");
  assert.deepEqual({ rows, isPartial }, { rows: 1, isPartial: true });
  assert.match(remark, /^Failed: alter table public.visits validate .*Key \(buyer\)=\(7\) is not present/);
});

test("an inheritance parent does not get its children's rows", async () => {
  await ask(
    from,
    `create table logs (n int check (0 < n)); create table logs_old (why text) inherits (logs);
    insert into logs values (1); insert into logs_old values (2)`,
  );
  assert.match((await copy("logs")).remark, /one by one: public.logs_old$/);
  await ask(to, /alter table .*/.exec((await copy("logs_old")).remark)?.[0] ?? "");
  assert.deepEqual(await ask(to, "select n from logs order by n"), [1, 2]);
});

test("objects defined on a single partition are restored, and inherited ones only once", async () => {
  await askBoth("create table kinds (id int primary key)");
  await ask(
    from,
    `create table events (id int primary key, kind int references kinds check (0 < kind)) partition by list (id);
    create table events_1 partition of events (kind default 4, check (kind < 9)) for values in (1); create index lone on events_1 (kind);
    create trigger same before update on events for each row execute function suppress_redundant_updates_trigger()`,
  );
  const parts = `select conname::text from pg_constraint where conrelid = 'events_1'::regclass and contype <> 'n'
    union all select indexname from pg_indexes where tablename = 'events_1'
    union all select tgname from pg_trigger where tgrelid = 'events_1'::regclass and not tgisinternal
    union all select pg_get_expr(adbin, adrelid) from pg_attrdef where adrelid = 'events_1'::regclass order by 1`;
  assert.equal((await copy("events")).remark, "");
  assert.deepEqual(await ask(to, parts), await ask(from, parts));
  await ask(to, "drop table events_1");
  await ask(to, /alter table .*/.exec((await copy("events_1")).remark)?.[0] ?? "");
  assert.deepEqual(await ask(to, parts), await ask(from, parts));
});

test("dropped views, functions and publications are listed, and a view is not mistaken for a table", async () => {
  await ask(
    from,
    `create table notes (n int); create view few as table notes; create publication feed for table notes;
    create function all_notes() returns setof notes language sql as 'table notes'`,
  );
  const { remark } = await copy("notes");
  for (const one of [
    /lacks view public.few/,
    /lacks function public.all_notes/,
    /alter publication feed add table public.notes/,
  ])
    assert.match(remark, one);
  await assert.rejects(copy("few"), /orders.public.few is a view/);
});

test("a table whose dependency cannot be created is reported, and leaves nothing behind", async () => {
  await ask(
    from,
    `create schema lost; create collation lost.plain from "C"; create table lost.things (n text collate lost.plain)`,
  );
  await assert.rejects(copy("lost.things"), {
    code: "HOLDFAST_RESTORE_IMPOSSIBLE",
    message: /^orders\.lost\.things was not copied: .*\nThe primary lacks collation lost.plain/,
  });
  assert.deepEqual(await ask(to, "select to_regnamespace('lost')"), [null]);
});

test("a table is found in any database, whose encoding and settings change no value", async () => {
  await askBoth("create database old template template0 encoding 'LATIN1' locale 'C'");
  await ask(
    from,
    "alter database old set datestyle = 'SQL, DMY'; alter database old set extra_float_digits = -5",
  );
  await ask(
    from,
    "create table days as select date '2026-02-01' as day, 1 / 3::float8 as part, 'ü' as word",
    "old",
  );
  await copy("days");
  assert.deepEqual(await ask(to, "select day::text, part, word from days", "old"), [
    "2026-02-01",
    1 / 3,
    "ü",
  ]);
  await ask(from, "create table days ()");
  await assert.rejects(copy("days"), /give --table one of old.public.days, orders.public.days/);
  assert.equal((await copy("orders.public.days")).rows, 0);
  await assert.rejects(copy("nights"), /no table nights in any of its databases \(old, orders, postgres\)/);
});

test("a large table is copied completely, and a row that the primary rejects aborts the copy", {
  timeout: 180_000,
}, async () => {
  await askBoth("create domain weight as int");
  await ask(
    from,
    "create table loads as select n::weight, repeat(md5(n::text), 4) from generate_series(1, 100000) n",
  );
  await copy("loads");
  const sum = "select sum(hashtext(loads::text))::text from loads";
  assert.deepEqual(await ask(to, sum), await ask(from, sum));
  await ask(to, "drop table loads; alter domain weight add check (value < 500)");
  await assert.rejects(copy("loads"), /was not copied: value for domain public.weight violates/);
});

test("an unresponsive primary or restored copy is reported with a remedy", async () => {
  const table = await findTable(from, "notes", null, signal);
  const nowhere = { socketDir: lab.root, port: 5432 };
  await assert.rejects(
    copyTables({ server: from, tables: [table], as: null, into: [urlOf(nowhere)] }, signal),
    /cannot log in .* --into/,
  );
  await copyTables({ server: from, tables: [table], as: null, into: [urlOf(nowhere), urlOf(to)] }, signal);
  await assert.rejects(findTable(nowhere, "notes", null, signal), /cannot read the restored copy: .* --end/);
});

test("revoked privileges, disabled rules and partition settings are restored", async () => {
  await askBoth("create role ledger_owner; create role ledger_reader");
  await ask(
    from,
    `create table ledger (id int generated always as identity, n int) partition by list (id);
    create unlogged table ledger_rest partition of ledger (n not null) default;
    create rule swallow as on insert to ledger do instead nothing; alter table ledger disable rule swallow;
    alter table ledger owner to ledger_owner; revoke update on ledger from ledger_owner; grant update (n) on ledger to ledger_owner;
    grant usage on sequence ledger_id_seq to ledger_reader`,
  );
  const { isPartial, remarks } = await copy("ledger");
  // Only the rows of the unlogged partition are missing.
  assert.deepEqual([isPartial, remarks.map((text) => /ledger_rest is unlogged/.test(text))], [true, [true]]);
  const facts = `select has_table_privilege('ledger_owner', 'ledger', 'update'), has_column_privilege('ledger_owner', 'ledger', 'n', 'update'),
      has_sequence_privilege('ledger_reader', 'ledger_id_seq', 'usage'), ev_enabled, relpersistence, attnotnull
    from pg_rewrite, pg_class c join pg_attribute on attrelid = c.oid where rulename = 'swallow' and relname = 'ledger_rest' and attname = 'n'`;
  assert.deepEqual(await ask(to, facts), [false, true, true, "D", "u", true]);
});

test("restoring a table that was truncated and renamed reports its restarted sequence, and the view that still uses the old table", async () => {
  await askBoth(
    "create table slips (id serial primary key); insert into slips default values; create view all_slips as table slips",
  );
  await ask(to, "truncate slips restart identity; alter table slips rename to slips_old");
  const { remark, isPartial } = await copy("slips");
  assert.deepEqual([isPartial, remark.includes("public.all_slips")], [true, true]);
  await ask(to, /select setval.*/.exec(remark)?.[0] ?? "");
  assert.deepEqual(await ask(to, "insert into slips default values returning id"), [2]);
});

test("a restored schema does not get the target's default privileges, and its partitions and views in other schemas are reported", {
  skip: !existsSync(join(binDir, "pg_dump")) && "needs pg_dump",
}, async (t) => {
  await askBoth("create role vault_reader");
  await ask(
    from,
    `create schema vault; create table vault.cards (n int) partition by list (n);
    create table old_cards partition of vault.cards default; create view all_cards as table vault.cards`,
  );
  await ask(to, "alter default privileges grant select on tables to vault_reader");
  t.after(() => ask(to, "alter default privileges revoke select on tables from vault_reader"));
  const scope = await findSchema(from, "orders.vault", null, signal);
  const { remarks, isPartial } = await copyScope(
    { ...request, server: from, scope, folder: lab.root, into: [urlOf(to)], createFrom: [] },
    signal,
  );
  assert.deepEqual(
    [isPartial, remarks.join().match(/public\.\w+/g)],
    [true, ["public.all_cards", "public.old_cards"]],
  );
  assert.deepEqual(await ask(to, "select has_table_privilege('vault_reader', 'vault.cards', 'select')"), [
    false,
  ]);
});
