/** A released cluster is adopted again while its agent keeps running, and its old standby continues. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { inspectCluster, markForAdoption } from "../../../../../src/adapters/postgres/adopt/adopt.ts";
import { connectToFormer } from "../../../../../src/adapters/postgres/adopt/original-service.ts";
import { releaseCluster } from "../../../../../src/adapters/postgres/adopt/release.ts";
import { parseLsn } from "../../../../../src/core/model/database/lsn.ts";
import { Lab } from "../../../../adapters/postgres/lab.ts";
import { OldCluster } from "../../../../adapters/postgres/old-cluster.ts";
import { ok, within } from "../../../../contract/database.ts";
import { until } from "../../../../edge/parts/edges.ts";

test("a released cluster is adopted again with its newer writes, and its standby is not reseeded", {
  timeout: 120_000,
}, async () => {
  await using old = await OldCluster.make("wal_keep_size = 64MB\n");
  await using lab = await Lab.make(old.binaries.binDir, ["pg-a", "pg-b"]);
  const member = { ...lab.member("pg-a"), dataDir: old.dataDir };
  await old.run("create table kept (n int)");
  const adopt = async () => markForAdoption(member, await inspectCluster({ member, dataDir: old.dataDir }));
  await adopt();
  const a = await lab.open("pg-a", { member });
  const b = await lab.open("pg-b");
  const lead = async (epoch: number) => {
    ok(await a.initialize({ epoch }, within(30_000)));
    ok(await a.promote({ epoch, acknowledgements: 0, standbys: [] }, within(5000)));
    const upstream = lab.upstream("pg-a", epoch);
    const rejoin = () => b.rejoin({ upstream, onProgress: () => undefined }, within(60_000));
    // The release dropped Holdfast's table. While the standby replays that, its queries are cancelled, and an agent retries.
    const first = await rejoin();
    return (first.kind === "succeeded" ? first : ok(await rejoin())).how;
  };
  assert.equal(await lead(1), "seeded");

  await releaseCluster(member, async () => undefined);
  const released = await a.inspect(500);
  assert.deepEqual([released.state, released.adoptable], ["stopped", undefined]);
  await old.run("insert into kept values (1)");
  await adopt();
  assert.equal((await a.inspect(500)).adoptable, true);
  assert.notEqual(await lead(2), "seeded");
  ok(await a.end(within(5000)));
  // A session from before the release may be used first.
  const isSealed = async () => (await b.seal({ basis: 1 }, within(5000))).kind === "succeeded";
  await until(isSealed, "the copy is sealed", 10_000);
  ok(await b.promote({ epoch: 3, acknowledgements: 0, standbys: [] }, within(10_000)));
  const copy = await lab.admin("pg-b", "postgres");
  assert.deepEqual((await copy.query("select n from kept")).rows, [{ n: 1 }]);
  await copy.end();
});

test("a standby can still be sealed after a release and adoption recreate Holdfast's role", {
  timeout: 120_000,
}, async () => {
  await using old = await OldCluster.make();
  await using lab = await Lab.make(old.binaries.binDir, ["pg-a", "pg-b"]);
  const member = { ...lab.member("pg-a"), dataDir: old.dataDir };
  await markForAdoption(member, await inspectCluster({ member, dataDir: old.dataDir }));
  const a = await lab.open("pg-a", { member });
  const b = await lab.open("pg-b");
  ok(await a.initialize({ epoch: 1 }, within(30_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  const request = { upstream: lab.upstream("pg-a", 1), onProgress: () => undefined };
  const follows = async () => (await b.rejoin(request, within(60_000))).kind === "succeeded";
  await until(follows, "the copy follows", 60_000);
  const socketDir = `${old.dataDir}.holdfast/socket`;
  const { major } = old.binaries;
  const place = { major, socketDir, port: member.address.port, superuser: old.account.name };
  const admin = await connectToFormer(place, old.account, "postgres");
  await admin.query(
    "drop owned by holdfast cascade; drop role holdfast; create role holdfast login superuser",
  );
  const { rows } = await admin.query("select pg_current_wal_flush_lsn()::text as end");
  await admin.end();
  const end = parseLsn(rows[0].end);
  await until(async () => end <= (await b.inspect(500)).position, "the copy has that too");
  const isSealed = async () => (await b.seal({ basis: 1 }, within(5000))).kind === "succeeded";
  await until(isSealed, "it is sealed", 10_000);
});
