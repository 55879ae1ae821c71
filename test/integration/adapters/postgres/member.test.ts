/**
 * A PostgreSQL member on one host: ownership of its data directory, adoption by a new agent, and its failure
 * modes.
 */
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import os from "node:os";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { Client } from "pg";
import { DatabaseError } from "../../../../src/adapters/postgres/database-error.ts";
import { replicationClient } from "../../../../src/adapters/postgres/replication/replication.ts";
import { findOsUser } from "../../../../src/adapters/postgres/server/os-user.ts";
import { discover, findBinaries } from "../../../../src/adapters/postgres/server/process/binaries.ts";
import { findTree } from "../../../../src/adapters/postgres/server/process/process-tree.ts";
import { Session } from "../../../../src/adapters/postgres/server/session.ts";
import {
  blockAllCommitsNames,
  roleFile,
  standbyName,
} from "../../../../src/adapters/postgres/server/settings/settings.ts";
import { until } from "../../../../src/adapters/postgres/until.ts";
import { saturatedKey } from "../../../../src/core/model/database/saturation.ts";
import type { MemberInspection } from "../../../../src/core/model/inspection.ts";
import { installations, Lab, secrets } from "../../../adapters/postgres/lab.ts";
import { eventually, ok, within } from "../../../contract/database.ts";

const refused = (code: string) => (error: unknown) => error instanceof DatabaseError && error.code === code;
const [first] = await installations();
const binDir = (first as { binDir: string }).binDir;

void test("a standby's name is unique per epoch, even after PostgreSQL normalizes it", () => {
  const names = ["pg-a", "PG-A", "pg_a", "pg a", `pg-${"x".repeat(80)}`, `pg-${"x".repeat(79)}y`];
  const all = [
    ...names.map((name) => standbyName(name, 7)),
    standbyName("pg-a", 8),
    standbyName("pg-a_e7", 8),
  ];
  assert.equal(new Set(all.map((name) => name.toLowerCase().slice(0, 63))).size, all.length);
  for (const name of all) assert.match(name, /^[a-z0-9_-]{1,63}$/);
  assert.equal(
    all.some((name) => blockAllCommitsNames.includes(name)),
    false,
  );
});

void test("if no PostgreSQL is found, the error lists the searched directories and a remedy", async () => {
  const account = findOsUser(undefined);
  const looked = await discover({ binDir: "/nonexistent", account });
  assert.equal(looked.found, null);
  await assert.rejects(findBinaries({ binDir: "/nonexistent", account }), (error: unknown) => {
    assert.ok(refused("HOLDFAST_PG_NOT_FOUND")(error));
    assert.match(
      (error as Error).message,
      /\/nonexistent.*name the directory that contains initdb and postgres/,
    );
    return true;
  });
  assert.deepEqual(await discover({ account }), await discover({ account }));
});

void test("a data directory of another topology, member or origin is refused", async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  await lab.open("pg-a");
  await assert.rejects(lab.open("pg-a", { topology: "another" }), refused("HOLDFAST_PG_FOREIGN_DATA"));
  const member = { ...lab.member("pg-a"), name: "pg-z" };
  await assert.rejects(lab.open("pg-a", { member }), refused("HOLDFAST_PG_FOREIGN_DATA"));
  const { dataDir } = lab.member("pg-a");
  mkdirSync(dataDir, { recursive: true });
  writeFileSync(join(dataDir, "PG_VERSION"), "15\n");
  await assert.rejects(lab.open("pg-a"), refused("HOLDFAST_PG_FOREIGN_DATA"));
  await assert.rejects(lab.open("pg-a", { runAs: "no-such-user" }), refused("HOLDFAST_PG_USER"));
});

void test("the replication quorum's version is persisted, never decreases, and is ignored if it is from an older epoch", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const [database] = await lab.cluster(0);
  assert.ok(database);
  const { floor, publication } = await database.inspect(1000);
  assert.deepEqual([floor > 0, publication], [true, 0]);
  await Promise.all([3, 5, 4].map((each) => database.remember({ epoch: floor, publication: each })));
  await database.remember({ epoch: floor - 1, publication: 9 });
  assert.equal((await database.inspect(1000)).publication, 5);
  const heir = await lab.open("pg-a");
  assert.equal((await heir.inspect(1000)).publication, 5, "another agent finds it");
  ok(await database.end(within(3000)));
});

void test("when the postmaster dies, its busy sessions are killed and the agent is notified", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const [database] = await lab.cluster(0);
  assert.ok(database);
  const client = await lab.client("pg-a");
  // This query never checks for interrupts, and would run for minutes.
  const sum = assert.rejects(client.query("select sum(n) from generate_series(1, 10000000000) n"));
  const place = lab.treePlace("pg-a");
  const other = await lab.client("pg-a");
  const busy = "select from pg_stat_activity where state = 'active' and query like 'select sum(n)%'";
  await until(async () => ((await other.query(busy)).rowCount === 1 ? true : undefined), 10, within(5000));
  let isTold = false;
  database.onLost(() => {
    isTold = true;
  });
  process.kill(findTree(place).find((each) => each.isPostmaster)?.pid as number, "SIGKILL");
  await sum;
  await until(() => (isTold && findTree(place).length === 0 ? true : undefined), 10, within(5000));
});

void test("a setting that the guarantees depend on cannot be overridden", async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  await assert.rejects(lab.open("pg-a", { settings: { fsync: "off" } }), refused("HOLDFAST_PG_SETTING"));
});

void test("a member outlives its agent, and the next agent adopts it as it is", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const script = `
    const { openMember } = await import(${JSON.stringify(new URL("../../../../src/adapters/postgres/open.ts", import.meta.url).href)});
    const database = await openMember({ ...${JSON.stringify({ topology: "lab", store: lab.store, member: lab.member("pg-a"), secrets, binDir, settings: { dynamic_shared_memory_type: "mmap" } })}, clock: { now: () => 0, wall: () => 0 } });
    const outcomes = [await database.initialize({ epoch: 4 }, AbortSignal.timeout(30000)), await database.promote({ epoch: 4, acknowledgements: 0, standbys: [] }, AbortSignal.timeout(5000)), await database.freeze(AbortSignal.timeout(5000))];
    console.log(JSON.stringify(outcomes));
    process.kill(process.pid, "SIGKILL");`;
  const owner = spawn(process.execPath, ["--input-type=module", "-e", script], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  let output = "";
  owner.stdout.on("data", (text) => {
    output += text;
  });
  const signal = await new Promise((resolve) => owner.on("close", (_, by) => resolve(by)));
  assert.equal(signal, "SIGKILL", output);
  const before = findTree(lab.treePlace("pg-a"))[0];
  assert.ok(before?.isPostmaster, output);
  const heir = await lab.open("pg-a");
  const seen = await heir.inspect(5000);
  assert.deepEqual([seen.state, seen.epoch, seen.frozen], ["primary", 4, true]);
  ok(await heir.thaw(within(3000)));
  ok(await heir.promote({ epoch: 4, acknowledgements: 0, standbys: [] }, within(3000)));
  assert.equal(findTree(lab.treePlace("pg-a"))[0]?.pid, before.pid);
  ok(await heir.end(within(3000)));
});

void test("a member reports its busy backends, and what they wait for, until they are done", {
  timeout: 180_000,
}, async (t) => {
  t.mock.method(os, "availableParallelism", () => 2);
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const [database = assert.fail()] = await lab.cluster(0);
  const count = 20;
  const holder = await lab.client("pg-a");
  await holder.query("select pg_advisory_lock(1)");
  const waiting = [];
  for (let index = 0; index < count; index++)
    waiting.push((await lab.client("pg-a")).query("select pg_advisory_xact_lock(1)"));
  const saturationIn = ({ remarks }: MemberInspection) => remarks?.find(({ key }) => key === saturatedKey);
  const seen = await eventually(database, (one) => saturationIn(one) !== undefined, 30_000);
  assert.match(saturationIn(seen)?.text ?? "", new RegExp(`${count} for Lock:advisory`));
  await holder.query("select pg_advisory_unlock(1)");
  await Promise.all(waiting);
  await eventually(database, (one) => saturationIn(one) === undefined, 15_000);
});

void test("a suspended postmaster counts as hung, and a dead one as stopped, which can be cleaned up and restarted", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const [first] = await lab.cluster(0);
  await first?.close();
  // The agent did not start this server, so it notices the exit only by inspection.
  const database = await lab.open("pg-a");
  const postmaster = findTree(lab.treePlace("pg-a"))[0];
  assert.ok(postmaster);
  const { freePercent } = await eventually(database, (seen) => seen.freePercent !== null);
  const { connections } = await eventually(database, (seen) => seen.connections !== undefined);
  // Three of 100 connections are reserved for superusers. The agent's own count too, as in PostgreSQL.
  assert.equal(connections?.max, 97);
  assert.ok(1 <= connections.taken && connections.taken < 20, `${connections.taken} are taken`);
  process.kill(postmaster.pid, "SIGSTOP");
  // The kernel stops the process when it is next scheduled.
  const hung = await eventually(database, (seen) => seen.state === "hung");
  assert.ok(
    typeof hung.freePercent === "number" && Math.abs(hung.freePercent - Number(freePercent)) <= 1,
    "its disk does not hang with it",
  );
  process.kill(postmaster.pid, "SIGCONT");
  assert.equal((await eventually(database, (seen) => seen.state !== "hung")).state, "primary");
  // Stopped children cannot notice that their postmaster has died.
  const children = findTree(lab.treePlace("pg-a")).filter((each) => !each.isPostmaster);
  for (const each of children) process.kill(each.pid, "SIGSTOP");
  process.kill(postmaster.pid, "SIGKILL");
  await eventually(
    database,
    (seen) => seen.state === "stopped" && /main process has died/.test(seen.problem),
  );
  ok(await database.startSealed({ basis: 7 }, within(10_000)));
  assert.equal((await eventually(database, (seen) => seen.state === "standby")).sealedBasis, 7);
  const [again, ...workers] = findTree(lab.treePlace("pg-a"));
  assert.ok(again?.isPostmaster);
  for (const each of workers) process.kill(each.pid, "SIGSTOP");
  process.kill(again.pid, "SIGKILL");
  ok(await database.end(within(3000)));
  assert.deepEqual(findTree(lab.treePlace("pg-a")), []);
});

void test("the application may create tables, but may not terminate or cancel waiting sessions", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  await lab.cluster(0);
  const client = await lab.client("pg-a");
  await client.query("create table mine (i int)");
  const { rows } = await client.query("select epoch, member from holdfast.epoch");
  assert.deepEqual(rows, [{ epoch: "1", member: "pg-a" }]);
  await client.query("select pg_cancel_backend(1)");
  await assert.rejects(client.query("select pg_terminate_backend(1)"), /permission denied/);
  await assert.rejects(client.query("update holdfast.epoch set epoch = 9"), /permission denied/);
  await client.end();
  await assert.rejects(lab.client("pg-a", "holdfast"), { code: "28000" });
});

void test("a port in use is reported as such", { timeout: 180_000 }, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const squatter = createServer();
  try {
    const { host, port } = lab.member("pg-a").address;
    await new Promise<void>((resolve) => squatter.listen(port, host, resolve));
    const database = await lab.open("pg-a");
    const outcome = await database.initialize({ epoch: 1 }, within(30_000));
    assert.equal(outcome.kind, "failed");
    assert.match((outcome as { because: string }).because, new RegExp(`port ${port} is taken`));
    assert.equal((await database.inspect(500)).state, "absent");
    await new Promise((resolve) => squatter.close(resolve));
    ok(await database.initialize({ epoch: 1 }, within(30_000)));
  } finally {
    squatter.close();
  }
});

void test("a seed that is interrupted or finds the disk full is never started, and leaves nothing", {
  timeout: 180_000,
}, async (t) => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b", "pg-c"]);
  const mount = dirname(lab.member("pg-c").dataDir);
  let isMounted = false;
  try {
    const a = await lab.open("pg-a");
    ok(await a.initialize({ epoch: 1 }, within(30_000)));
    ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
    const upstream = lab.upstream("pg-a", 1);
    // At 2 MB/s, the whole clone takes 15 s.
    const b = await lab.open("pg-b", { store: { ...lab.store, seedMegabytesPerSecondMax: 2 } });
    const cut = new AbortController();
    let reported = "";
    const seeding = b.rejoin(
      {
        upstream,
        onProgress: (text) => {
          reported = text;
          cut.abort();
        },
      },
      AbortSignal.any([cut.signal, within(30_000)]),
    );
    await eventually(b, (seen) => seen.state === "rejoining");
    assert.equal((await seeding).kind, "unknown");
    assert.match(reported, /seeded \d+ %/);
    assert.equal((await b.inspect(500)).state, "absent");
    assert.deepEqual(readdirSync(lab.member("pg-b").dataDir), []);
    // Version 0.1.0 was killed during the clone. Its leftovers have a name that is never started.
    const remains = `${lab.member("pg-b").dataDir}.seed`;
    mkdirSync(remains);
    writeFileSync(join(remains, "PG_VERSION"), "15\n");
    const again = await lab.open("pg-b");
    assert.equal((await again.inspect(500)).state, "absent");
    assert.equal((await again.startSealed({ basis: 1 }, within(5000))).kind, "failed");
    ok(await again.rejoin({ upstream, onProgress: () => undefined }, within(30_000)));
    assert.equal(existsSync(remains), false);

    if (process.platform !== "linux" || process.getuid?.() !== 0) {
      t.diagnostic("a full disk was not tried: mounting one takes root on Linux");
      return;
    }
    mkdirSync(mount, { recursive: true });
    execFileSync("mount", ["-t", "tmpfs", "-o", "size=12m,mode=755", "tmpfs", mount]);
    isMounted = true;
    const c = await lab.open("pg-c");
    const full = await c.rejoin({ upstream, onProgress: () => undefined }, within(30_000));
    assert.equal(full.kind, "failed");
    assert.match((full as { because: string }).because, /a clone needs \d+ MiB.* has 12 MiB free/);
    assert.equal((await c.inspect(500)).state, "absent");
  } finally {
    if (isMounted) execFileSync("umount", ["-l", mount]);
  }
});

void test("two members promoted from the same position to the same timeline are distinguished", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir);
  const [a, b, c] = await lab.cluster(1);
  assert.ok(a && b && c);
  // PostgreSQL writes background records, so both standbys must have the last one before the primary stops.
  const haveAll = async () => {
    const [at, ...others] = await Promise.all([a, b, c].map((one) => one.inspect(5000)));
    return others.every((one) => one.position === at?.position) || undefined;
  };
  await until(haveAll, 20, within(20_000));
  ok(await a.end(within(3000)));
  const position = ok(await b.seal({ basis: 1 }, within(3000))).position;
  assert.equal(ok(await c.seal({ basis: 1 }, within(3000))).position, position);
  // B's claim is lost before it is committed, and C claims the next epoch.
  const twin = ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(5000)));
  ok(await b.end(within(3000)));
  const leader = ok(await c.promote({ epoch: 3, acknowledgements: 0, standbys: [] }, within(5000)));
  assert.equal(twin.timeline, leader.timeline);
  const client = await lab.client("pg-c");
  await client.query("create table after (i int)");
  await client.end();
  ok(await b.startSealed({ basis: 2 }, within(10_000)));
  const refusal = await b.follow({ upstream: lab.upstream("pg-c", 3), promotedAt: null }, within(5000));
  assert.equal(refusal.kind, "failed");
  assert.match((refusal as { because: string }).because, /diverged.*; it has to rejoin$/);
  assert.equal((refusal as { mustRejoin?: true }).mustRejoin, true);
  const back = ok(
    await b.rejoin({ upstream: lab.upstream("pg-c", 3), onProgress: () => undefined }, within(60_000)),
  );
  assert.equal(back.how, "seeded");
  assert.equal(back.divergence?.forkedAt, position);
  // Its canary row of epoch 2, in two databases.
  // One of them is the test commit of the promotion.
  assert.equal(back.divergence?.transactions.length, 3);
  const kept = JSON.parse(readFileSync(join(back.divergence?.keptIn as string, "transactions.json"), "utf8"));
  assert.deepEqual(kept.transactions, back.divergence?.transactions);
  assert.ok(
    readdirSync(back.divergence?.keptIn as string).some((name) => /^00000002[0-9A-F]{16}$/.test(name)),
  );
  // The abandoned claim causes no data loss: the old primary, which has less WAL, simply rejoins.
  assert.equal(
    ok(await a.rejoin({ upstream: lab.upstream("pg-c", 3), onProgress: () => undefined }, within(60_000)))
      .divergence,
    null,
  );
});

void test("a sealed standby that is given the promotion's fork point streams the new timeline immediately", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir);
  const [a, b, c] = await lab.cluster(1);
  assert.ok(a && b && c);
  ok(await a.end(within(3000)));
  const sealedB = ok(await b.seal({ basis: 1 }, within(3000))).position;
  const sealedC = ok(await c.seal({ basis: 1 }, within(3000))).position;
  // The old primary's last write may have reached only one of them.
  const [first, second] = sealedB >= sealedC ? (["pg-b", "pg-c"] as const) : (["pg-c", "pg-b"] as const);
  const [leader, follower] = sealedB >= sealedC ? [b, c] : [c, b];
  const { position, timeline, fork } = ok(
    await leader.promote({ epoch: 2, acknowledgements: 1, standbys: [second] }, within(5000)),
  );
  assert.deepEqual(fork, { timeline, parent: 1, at: fork?.at });
  assert.ok((fork?.at as number) <= Math.max(sealedB, sealedC));
  const log = join(lab.root, second, "data.holdfast", "postgresql.log");
  const before = readFileSync(log, "utf8").length;
  const upstream = lab.upstream(first, 2);
  ok(await follower.follow({ upstream, promotedAt: position, ...(fork && { fork }) }, within(5000)));
  const output = readFileSync(log, "utf8").slice(before);
  const asked = new Set(
    // "started streaming WAL from primary at ...", then "restarted WAL streaming at ...".
    [...output.matchAll(/started (?:streaming WAL|WAL streaming) .* on timeline (\d+)/g)].map(([, on]) =>
      Number(on),
    ),
  );
  // A standby that lacks the end of the old timeline must request that first, and then switches to the new one.
  if (fork && Math.min(sealedB, sealedC) < fork.at) asked.delete(fork.parent);
  assert.deepEqual([...asked], [timeline], output);
  const client = await lab.client(first);
  await client.query("create table after (i int)");
  await client.end();
  // Recovery rejects a wrong hint: the standby stays where it is, and nothing is lost.
  ok(await leader.end(within(3000)));
  const end = ok(await follower.seal({ basis: 2 }, within(3000))).position;
  const wrong = { timeline: 3, parent: timeline, at: end - 8192 };
  const refused = await follower.follow({ upstream, promotedAt: end, fork: wrong }, within(1000));
  assert.notEqual(refused.kind, "succeeded");
  assert.equal(existsSync(join(lab.member(second).dataDir, "pg_wal", "00000003.history")), false);
  const last = ok(await follower.promote({ epoch: 3, acknowledgements: 0, standbys: [] }, within(5000)));
  assert.deepEqual([last.timeline, last.fork?.parent], [3, timeline]);
});

void test("in a switchover, standbys make no futile connections to the stopping member", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir);
  const [a, b, c] = await lab.cluster(1);
  assert.ok(a && b && c);
  const logOf = (member: string) =>
    readFileSync(join(lab.root, member, "data.holdfast", "postgresql.log"), "utf8");
  const upstream = lab.upstream("pg-b", 2);
  // The standby must keep its old upstream while that still streams.
  c.expect(upstream);
  await pause(200);
  assert.equal((await c.inspect(5000)).streaming, true);
  const stop = a.stopGracefully(within(5000));
  const looks = setInterval(() => void a.inspect(1000), 10);
  const { position: last } = ok(await stop.finally(() => clearInterval(looks)));
  for (const each of [b, c]) await eventually(each, (seen) => last <= seen.position);
  assert.doesNotMatch(logOf("pg-a"), /holdfast@.*the database system is shutting down/);

  // A standby ignores the hint until it has noticed the end of its stream.
  await eventually(c, ({ state, streaming }) => state === "standby" && !streaming);
  c.expect(upstream);
  await pause(200);
  const before = logOf("pg-c").length;
  await pause(500);
  assert.doesNotMatch(logOf("pg-c").slice(before), /could not connect/);
  const { position, fork } = ok(
    await b.promote({ epoch: 2, acknowledgements: 1, standbys: ["pg-c"] }, within(5000)),
  );
  ok(await c.follow({ upstream, promotedAt: position, ...(fork && { fork }) }, within(5000)));
  // A repeated or late hint changes nothing.
  c.expect(upstream);
  await pause(200);
  assert.equal((await c.inspect(5000)).streaming, true);
  // It gets the ordinary standby settings once commits succeed, and keeps receiving WAL throughout.
  const arrived = () => logOf("pg-c").slice(before).split("started streaming WAL").at(-1) ?? "";
  await until(
    () => (arrived().includes('"wal_init_zero" changed to "on"') ? true : undefined),
    50,
    within(5000),
  );
  assert.doesNotMatch(arrived(), /receiver process/);
});

void test("an idle connection made while a member stops does not delay the shutdown", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const [database] = await lab.cluster(0);
  assert.ok(database);
  const { address } = lab.member("pg-a");
  const silent: Socket[] = [];
  const come = setInterval(() => {
    silent.push(connect(address).on("error", () => undefined));
  }, 2);
  try {
    // PostgreSQL would wait a minute (authentication_timeout) for a client that connects after the shutdown signal.
    const { position } = ok(await database.stopGracefully(within(10_000)));
    assert.equal(ok(await database.startSealed({ basis: 1 }, within(20_000))).position, position);
  } finally {
    clearInterval(come);
    for (const socket of silent) socket.destroy();
  }
});

void test("a role file that a power cut filled with zeros is rewritten at the next start", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const [database] = await lab.cluster(0);
  assert.ok(database);
  ok(await database.end(within(5000)));
  const file = join(lab.member("pg-a").dataDir, roleFile);
  writeFileSync(file, Buffer.alloc(readFileSync(file).length));
  ok(await database.startSealed({ basis: 1 }, within(20_000)));
  ok(await database.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(5000)));
  assert.doesNotMatch(readFileSync(file, "latin1"), /\0/);
  const client = await lab.client("pg-a");
  assert.deepEqual((await client.query("select epoch from holdfast.epoch")).rows, [{ epoch: "2" }]);
  await client.end();
});

void test("a session that never connected reports no lost connection", async () => {
  let lost = 0;
  const session = new Session(
    () => [{ host: "/nowhere", port: 1 }],
    () => lost++,
  );
  for (let n = 0; n < 3; n++) await assert.rejects(session.query("select 1", [], 500));
  assert.equal(lost, 0);
});

void test("a server's death is reported immediately, and it counts as stopped while it is still exiting", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const [database] = await lab.cluster(0);
  assert.ok(database);
  for (const epoch of [2, 3, 4, 5]) {
    const lost = new Promise<void>((resolve) => database.onLost(resolve));
    assert.equal((await database.inspect(5000)).state, "primary");
    const [postmaster] = readFileSync(lab.treePlace("pg-a").pidFile, "utf8").split("\n");
    process.kill(Number(postmaster), "SIGKILL");
    await lost;
    assert.equal((await database.inspect(1000)).state, "stopped");
    ok(await database.end(within(3000)));
    ok(await database.startSealed({ basis: epoch }, within(20_000)));
    ok(await database.promote({ epoch, acknowledgements: 0, standbys: [] }, within(5000)));
  }
});

void test("a server that misses an inspection responds to the next one on the same connection", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const [database] = await lab.cluster(0);
  assert.ok(database);
  await eventually(database, (seen) => seen.state === "primary");
  const sessions = () =>
    findTree(lab.treePlace("pg-a"))
      .map(({ pid }) => pid)
      .filter((pid) => readFileSync(`/proc/${pid}/cmdline`, "utf8").includes("holdfast postgres"));
  const before = sessions();
  assert.ok(before.length > 0);
  for (const pid of before) process.kill(pid, "SIGSTOP");
  assert.equal((await database.inspect(100)).state, "hung");
  for (const pid of before) process.kill(pid, "SIGCONT");
  assert.equal((await database.inspect(5000)).state, "primary");
  assert.deepEqual(sessions(), before);
});

void test("a primary's flush check fails while a standby's WAL receiver is suspended, and succeeds for a working standby", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir);
  const [a] = await lab.cluster(1);
  assert.ok(a);
  const client = await lab.client("pg-b");
  const [{ pid }] = (await client.query("select pid from pg_stat_wal_receiver")).rows;
  await client.end();
  process.kill(pid, "SIGSTOP");
  try {
    assert.equal((await a.confirmFlush!("pg-b", 500, within(10_000))).kind, "failed");
    ok(await a.confirmFlush!("pg-c", 3000, within(10_000)));
  } finally {
    process.kill(pid, "SIGCONT");
  }
  ok(await a.confirmFlush!("pg-b", 3000, within(10_000)));
});

void test("a primary's flush check succeeds while the session of its inspections does not respond", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir);
  const [a] = await lab.cluster(1);
  assert.ok(a);
  assert.equal((await a.inspect(5000)).state, "primary");
  const client = await lab.client("pg-a");
  const { rows } = await client.query(
    "select pid from pg_stat_activity where application_name = 'holdfast-watch'",
  );
  await client.end();
  assert.equal(rows.length, 1);
  // On slow storage, the session waits like this for a commit, until an inspection closes it.
  process.kill(rows[0].pid, "SIGSTOP");
  try {
    const confirmed = a.confirmFlush!("pg-b", 3000, within(20_000));
    assert.equal((await a.inspect(4000)).state, "hung");
    ok(await confirmed);
  } finally {
    process.kill(rows[0].pid, "SIGCONT");
  }
});

void test("a primary's flush check succeeds when superusers have taken every connection", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir);
  const [a] = await lab.cluster(1);
  assert.ok(a);
  assert.equal((await a.inspect(5000)).state, "primary");
  await using clients = new AsyncDisposableStack();
  const fill = async () => {
    for (;;) {
      const client = new Client(lab.wayIn("pg-a", "postgres"));
      await client.connect();
      clients.defer(() => client.end());
    }
  };
  await assert.rejects(fill, { code: "53300", message: /too many clients/ });
  ok(await a.confirmFlush!("pg-b", 3000, within(20_000)));
});

void test("a planned stop skips PostgreSQL's fast shutdown if all standbys have all WAL, but not if another consumer has a replication slot", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir);
  const [a, b, c] = await lab.cluster(1);
  assert.ok(a && b && c);
  const logOf = () => readFileSync(join(lab.root, "pg-a", "data.holdfast", "postgresql.log"), "utf8");
  const shutdown = /database system is shut down|received fast shutdown request/;
  const before = logOf().length;
  ok(await a.prepareStop(within(10_000)));
  // The WAL of an aborted transaction reaches no standby before the next commit.
  const client = await lab.client("pg-a");
  await client.query("begin");
  await client.query("create table given_up (i int)");
  await client.query("rollback");
  await client.end();
  const { position } = ok(await a.stopGracefully(within(10_000)));
  assert.doesNotMatch(logOf().slice(before), shutdown);
  for (const standby of [b, c])
    assert.equal(ok(await standby.seal({ basis: 1 }, within(5000))).position, position);
  ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(5000)));
  // A subscriber would miss the last change, and so would its slot.
  const target = {
    address: lab.member("pg-b").address,
    password: secrets.replicator,
    database: "orders",
    timeoutMs: 3000,
  };
  const subscriber = replicationClient(target, "physical", "subscriber");
  await subscriber.connect();
  await subscriber.query("CREATE_REPLICATION_SLOT subscriber PHYSICAL");
  await subscriber.end();
  const logOfB = () => readFileSync(join(lab.root, "pg-b", "data.holdfast", "postgresql.log"), "utf8");
  ok(await b.stopGracefully(within(10_000)));
  assert.match(logOfB(), /received fast shutdown request/);
});
