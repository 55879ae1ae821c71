/** An existing PostgreSQL cluster in use becomes a data store's first primary, with all of its contents. */
import assert from "node:assert/strict";
import { chownSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Client } from "pg";
import { inspectCluster, markForAdoption } from "../../../../../src/adapters/postgres/adopt/adopt.ts";
import { testBackup } from "../../../../../src/adapters/postgres/backup/restore-test.ts";
import { takeBackup } from "../../../../../src/adapters/postgres/backup/take-backup.ts";
import { runTool } from "../../../../../src/adapters/postgres/server/process/postmaster.ts";
import { Lab, secrets } from "../../../../adapters/postgres/lab.ts";
import { OldCluster } from "../../../../adapters/postgres/old-cluster.ts";
import { ok, within } from "../../../../contract/database.ts";

async function fill(old: OldCluster): Promise<void> {
  const place = join(old.root, "fast");
  mkdirSync(place);
  if (old.account.switches) chownSync(place, old.account.uid, old.account.gid);
  const admin = await old.admin();
  for (const statement of [
    "create role clerk login password 'of clerk'",
    "create role staff",
    "grant staff to clerk",
    `create tablespace fast location '${place}'`,
    "create database shop owner clerk template template0 locale_provider icu icu_locale 'de' locale 'C.UTF-8'",
    "alter role clerk set work_mem = '5MB'",
  ])
    await admin.query(statement);
  await admin.end();
  const shop = await old.admin("shop");
  await shop.query(`
    create extension pg_trgm;
    create table item (id int primary key, owner name default current_user, title text);
    create index on item using gin (title gin_trgm_ops) tablespace fast;
    create table big (id int) tablespace fast;
    insert into item select n, 'clerk', 'KÖLN ' || n from generate_series(1, 1000) as n;
    insert into big select generate_series(1, 1000);
    alter table item enable row level security;
    create policy own on item using (owner = current_user);
    grant select, insert on item, big to clerk;`);
  await shop.end();
}

/** A superuser's dump of the whole cluster. */
async function dump({ binaries, account }: OldCluster, host: string, port: number): Promise<string> {
  const common = { binaries, account, cwd: "/", signal: within(30_000) };
  const where = ["-h", host, "-p", String(port), "-U", account.name];
  const roles = await runTool({
    ...common,
    program: join(binaries.binDir, "pg_dumpall"),
    args: [...where, "--globals-only"],
  });
  const shop = await runTool({
    ...common,
    program: join(binaries.binDir, "pg_dump"),
    args: [...where, "shop"],
  });
  // Ignores each dump's random key, Holdfast's two roles, and the empty comment lines around headings.
  const isOwn = /^\\(un)?restrict|\b(holdfast|replicator)\b|^(--)?$/;
  return [roles, shop]
    .join("\n")
    .split("\n")
    .filter((line) => !isOwn.test(line))
    .join("\n");
}

async function titles(port: number): Promise<number> {
  const client = new Client({
    host: "127.0.0.1",
    port,
    user: "clerk",
    password: "of clerk",
    database: "shop",
  });
  await client.connect();
  try {
    const { rows } = await client.query("select count(*)::int as n from item where title ilike '%köln%'");
    return rows[0].n;
  } finally {
    await client.end();
  }
}

test("an existing cluster is adopted in place, replicated with its tablespaces, and keeps its settings", {
  timeout: 120_000,
}, async (t) => {
  await using old = await OldCluster.make("work_mem = 12MB\nmax_connections = 77\n");
  await fill(old);
  const socketDir = old.name === null ? old.root : "/var/run/postgresql";
  const before = await dump(old, socketDir, old.port);
  await using lab = await Lab.make(old.binaries.binDir, ["pg-a", "pg-b"]);
  const member = { ...lab.member("pg-a"), dataDir: old.dataDir };

  await assert.rejects(lab.open("pg-a", { member }), /holdfast adopt/);
  const found = await inspectCluster({ member, dataDir: old.dataDir });
  assert.deepEqual(found.survey.obstacles, []);
  await markForAdoption(member, found);
  const a = await lab.open("pg-a", { member });
  const waiting = await a.inspect(500);
  assert.deepEqual([waiting.state, waiting.adoptable, waiting.problem], ["stopped", true, ""]);
  ok(await a.end(within(1000)));
  assert.equal((await a.startSealed({ basis: 1 }, within(1000))).kind, "failed");
  assert.equal(await titles(old.port), 1000);

  const began = performance.now();
  ok(await a.initialize({ epoch: 1 }, within(30_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  t.diagnostic(`taken over within ${Math.round(performance.now() - began)} ms`);
  const seen = await a.inspect(500);
  assert.deepEqual([seen.state, seen.epoch, seen.adoptable], ["primary", 1, undefined]);
  const { port } = member.address;
  assert.equal(await titles(port), 1000);
  await assert.rejects(titles(old.port));
  assert.equal(await dump(old, join(`${old.dataDir}.holdfast`, "socket"), port), before);

  const b = await lab.open("pg-b");
  ok(await b.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress: () => undefined }, within(60_000)));
  ok(await a.setQuorum({ epoch: 1, acknowledgements: 1, standbys: ["pg-b"] }, within(5000)));
  ok(await a.end(within(5000)));
  ok(await b.seal({ basis: 1 }, within(5000)));
  ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(10_000)));
  const copy = lab.member("pg-b").address.port;
  assert.equal(await titles(copy), 1000);
  const client = new Client({
    host: "127.0.0.1",
    port: copy,
    user: "clerk",
    password: "of clerk",
    database: "shop",
  });
  await client.connect();
  const { rows } = await client.query(
    "select (select count(*)::int from big) as big, (select setting from pg_settings where name = 'max_connections') as most, (select pg_tablespace_location(oid) from pg_tablespace where spcname = 'fast') as place",
  );
  await client.end();
  const [{ place, ...rest }] = rows;
  assert.deepEqual(rest, { big: 1000, most: "77" });
  assert.ok(place.startsWith(`${lab.member("pg-b").dataDir}.holdfast/tablespaces/`), place);

  const back = ok(
    await a.rejoin({ upstream: lab.upstream("pg-b", 2), onProgress: () => undefined }, within(60_000)),
  );
  t.diagnostic(`the adopted one came back: ${back.how}`);
  assert.notEqual(back.how, "seeded");

  const quiet = {
    clock: { now: () => performance.now(), wall: () => Date.now() },
    by: "test",
    reportProgress: () => undefined,
  };
  const folder = join(lab.root, "backups");
  const from = {
    folder,
    topology: "lab",
    store: lab.store,
    region: "region-0",
    password: secrets.replicator,
  };
  const backup = await takeBackup({ ...from, ...quiet }, within(60_000));
  const { binDir } = old.binaries;
  const tried = await testBackup(
    { backup, scratch: folder, binDir, runAs: undefined, ...quiet },
    within(60_000),
  );
  assert.equal(tried.outcome, "passed", JSON.stringify(tried));
});
