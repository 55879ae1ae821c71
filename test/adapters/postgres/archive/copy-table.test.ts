/** Tables that are copied from one restored server to another, which stands for the primary: each comes back as what it was. */
import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { Client } from "pg";
import { openPlace } from "../../../../src/adapters/objects/open.ts";
import { copyTable } from "../../../../src/adapters/postgres/archive/copy-table.ts";
import { planRestore } from "../../../../src/adapters/postgres/archive/plan-restore.ts";
import { restoreFromArchive } from "../../../../src/adapters/postgres/archive/restore.ts";
import type { Database } from "../../../../src/ports/database.ts";
import { within } from "../../../contract/database.ts";
import { installations, Lab } from "../lab.ts";
import { backUp, clock, fill, shipAll } from "./archived.ts";

const [{ binDir } = { binDir: "" }] = await installations();
const signal = within(300_000);
const lab = await Lab.make(binDir, ["pg-a"]);
const [a] = (await lab.cluster(0)) as [Database];
const path = join(lab.root, "archive");
mkdirSync(path);
const place = openPlace({ name: "disk", to: { kind: "folder", region: "region-0", path } }, "orders-db");
const upTo = await shipAll(a, place, null, signal);
await backUp(lab, place, signal);
await fill(lab, "pg-a", 1);
await shipAll(a, place, upTo, signal);
const plan = await planRestore(place, null, signal);
const request = { place, plan, binDir, runAs: undefined, clock, onProgress: () => undefined };
const { server: from } = await restoreFromArchive({ ...request, folder: join(lab.root, "from") }, signal);
const { server: to } = await restoreFromArchive({ ...request, folder: join(lab.root, "to") }, signal);
after(async () => {
  for (const each of [from, to, lab]) await each[Symbol.asyncDispose]();
});

const urlOf = ({ socketDir }: typeof from) => `postgres://holdfast@localhost:5432/orders?host=${socketDir}`;
const copy = (table: string) =>
  copyTable({ socketDir: from.socketDir, port: 5432, table, as: null, into: urlOf(to) }, signal);

async function ask(server: typeof from, text: string): Promise<readonly unknown[]> {
  const client = new Client({ connectionString: urlOf(server), options: "-c search_path=public" });
  await client.connect();
  try {
    // Several statements have a result each.
    return [await client.query({ text, rowMode: "array" })].flat().flatMap(({ rows }) => rows.flat());
  } finally {
    await client.end();
  }
}

test("a partitioned table has its partitions, and a partition comes with the statement that attaches it", async () => {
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

test("sequences go on by their own steps, and text is compared as before", async () => {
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

test("an unlogged table is not said to have been empty", async () => {
  await ask(from, "create unlogged table carts (n int)");
  assert.match((await copy("public.carts")).remark, /no archive has its rows/);
  assert.deepEqual(await ask(to, "select relpersistence from pg_class where relname = 'carts'"), ["u"]);
});

test("a name with capitals is found without the quotes, which a shell takes away", async () => {
  await ask(from, 'create table "User" as select 1 as n');
  assert.equal((await copy("public.User")).table, '"public"."User"');
});

test("foreign keys that other tables have lost with it are named, with the statement that adds them", async () => {
  await ask(from, "create table shops (id int primary key); create table stock (shop int references shops)");
  await ask(to, "create table stock (shop int)");
  const { remark } = await copy("public.shops");
  await ask(to, /alter table .*/.exec(remark)?.[0] ?? "");
  await assert.rejects(ask(to, "insert into stock values (1)"), { code: "23503" });
});

test("what the primary lacks for a table is told, and nothing of the table stays", async () => {
  await ask(from, "create schema gone; create table gone.things (n int)");
  await assert.rejects(copy("gone.things"), {
    code: "HOLDFAST_RESTORE_IMPOSSIBLE",
    message: /^gone\.things was not copied: schema "gone" does not exist/,
  });
});
