/** Major upgrades of what operators really have: an installation by `init` and `join`, and an adopted cluster of Debian. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import pg from "pg";
import { majorOf } from "../../../src/adapters/postgres/server/process/binaries.ts";
import { until } from "../../../src/adapters/postgres/until.ts";
import { blockersOf, type UpgradeRecord } from "../../../src/core/model/database/major-upgrade.ts";
import { missingForNetworks } from "../../../src/lab/scenarios/requirements.ts";
import { OldCluster } from "../../adapters/postgres/old-cluster.ts";
import { Installation } from "../../cli/installation/installation.ts";
import { underWrites } from "../../cli/installation/ledger.ts";
import type { Run } from "../../cli/run.ts";
import { AdoptingRegion } from "../../lab/adopting-region.ts";
import { programsOf } from "../../lab/major-upgrade.ts";

const skip =
  missingForNetworks().join("; ") ||
  ([15, 17, 18].map(programsOf).includes("") && "needs PostgreSQL 15, 17 and 18");
process.env.HOLDFAST_PG_BIN = programsOf(15);
process.env.PATH = [process.env.PATH, programsOf(17), programsOf(18)].join(":");

test("an installation with etcd and two hosts in a region is upgraded without a failed write", {
  skip,
}, async (t) => {
  using site = new Installation(["west", "east", "north", "west-b"]);
  await site.machines.connect(site.home);
  await site.init();
  for (const host of ["east", "north"]) await site.join("west", host);
  await site.untilHealthy("east");
  await site.apply("east", (topology) => topology.addHost("west", "west-b"));
  await site.join("west", "west-b");
  await site.untilHealthy("west-b");
  const result = await underWrites([site.databaseUrl("east")], async () => {
    await site.run("north", "upgrade", "postgres", "shop-db", "--to", "18");
    await site.untilHealthy("east");
    await site.run("east", "switchover", "shop-db", "--to", "east");
    await site.untilHealthy("east");
  });
  t.diagnostic(JSON.stringify(result));
  assert.deepEqual([result.lost, result.errors], [0, []]);
  assert.equal(majorOf(join(site.stateDir("west-b"), "pg")), 18);
  site.hasPassed = true;
});

function succeeded({ code, stdout, stderr }: Run): string {
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}

test("an adopted cluster keeps its logins, settings and rows through two upgrades", { skip }, async () => {
  await using old = await OldCluster.make(
    [
      ...["shared_preload_libraries = 'pg_stat_statements,auto_explain'", "wal_level = logical"],
      ...["max_slot_wal_keep_size = 512MB", "work_mem = 7MB", "vacuum_defer_cleanup_age = 1", ""],
    ].join("\n"),
  );
  const admin = await old.admin();
  await admin.query("create role developer superuser login password 'secret'");
  await admin.query("create database shop owner developer");
  await admin.end();
  execFileSync("pg_ctlcluster", ["15", old.name ?? "", "stop"]);
  const { uid, gid } = old.account;
  execFileSync(join(programsOf(15), "pg_resetwal"), ["--wal-segsize=32", old.dataDir], {
    uid,
    gid,
    cwd: "/",
  });
  old.start();
  using region = await AdoptingRegion.make(old);
  succeeded(await region.adopt("--no-wait"));
  region.start();
  succeeded(await region.adopt());
  const sql = async (text: string) => {
    const client = new pg.Client(`postgres://developer:secret@127.0.0.1:${region.port}/shop`);
    await client.connect();
    try {
      return (await client.query({ text, rowMode: "array" })).rows;
    } finally {
      await client.end();
    }
  };
  await until(() => sql("select").catch(() => undefined), 200, AbortSignal.timeout(60_000));
  await sql(`create extension pg_stat_statements; create view slow as select * from pg_stat_statements;
    create table kept as select 0 as n; create unlogged table visits (id serial); insert into visits default values;
    create publication everything for table kept`);
  const facts = `select current_setting('server_version_num')::int / 10000, current_setting('work_mem'),
    current_setting('wal_segment_size'), exists (table slow), (select count(*)::int from kept)`;

  // Requests are refused until the new agent knows the version of its edge.
  const attempt = async () => (await region.upgrade("--to", "17", "--json")).stdout || undefined;
  const refused: UpgradeRecord = JSON.parse(await until(attempt, 1000, AbortSignal.timeout(60_000)));
  assert.deepEqual(
    blockersOf(refused).map(({ code }) => code),
    ["unlogged"],
    JSON.stringify(refused),
  );
  succeeded(await region.upgrade("--to", "17", "--accept", "unlogged"));
  assert.deepEqual(await sql(facts), [[17, "7MB", "32MB", true, 1]]);
  succeeded(await region.upgrade("--drop-old"));

  await sql("select pg_create_logical_replication_slot('debezium', 'pgoutput')");
  // ANALYZE divides by zero.
  await sql("create statistics broken on (1 / n) from kept");
  const record: UpgradeRecord = JSON.parse(
    succeeded(await region.upgrade("--to", "18", "--accept", "unlogged,slots", "--json")),
  );
  assert.equal(record.members["pg-west"]?.findings?.at(-1)?.code, "analyze");
  assert.deepEqual(await sql(facts), [[18, "7MB", "32MB", true, 1]]);

  // Debian's service would start the programs of version 15.
  const released = await region.release();
  assert.notEqual(released.code, 0, released.stdout);
  await sql("insert into visits default values");
});
