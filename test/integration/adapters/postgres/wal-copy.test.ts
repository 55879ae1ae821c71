/** A WAL-only copy with real members: commits wait for it, and a standby fetches its missing WAL from it. */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { appendFile, truncate } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { openWalCopy } from "../../../../src/adapters/postgres/wal-copy/wal-copy.ts";
import type { WalCopy } from "../../../../src/core/model/topology.ts";
import { LiveTrust } from "../../../../src/host/trust/live-trust.ts";
import type { Database } from "../../../../src/ports/database.ts";
import { installations, Lab, secrets } from "../../../adapters/postgres/lab.ts";
import { eventually, ok, within } from "../../../contract/database.ts";

const basis = 7;

async function openCopy(
  { root }: Lab,
  walCopy: WalCopy,
  neededFrom: number | null = null,
  note: (text: string) => void = () => undefined,
): Promise<Database> {
  return openWalCopy({
    walCopy: { ...walCopy, folder: join(root, "wal") },
    dataStore: "orders-db",
    secrets,
    trust: new LiveTrust(null),
    neededFrom: () => neededFrom,
    note,
  });
}

const walCopy: WalCopy = { name: "orders-db-wal", region: "witness", host: "127.0.0.1", folder: "" };
const standbys = ["pg-b", walCopy.name];

function take(member: Database, copy: Database, position: number) {
  const read = copy.readTail;
  assert.ok(read);
  return member.takeWal({ basis, position, read }, within(20_000));
}

for (const { name, binDir } of await installations())
  test(`${name}: a standby that was down gets every acknowledged write from the WAL copy, and becomes primary`, {
    timeout: 180_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"], walCopy);
    const [a, b] = (await lab.cluster(1)) as readonly [Database, Database];
    let copy = await openCopy(lab, walCopy);
    assert.equal((await copy.inspect(100)).state, "absent");
    const rejoin = (upstream: string, epoch: number) =>
      copy.rejoin({ upstream: lab.upstream(upstream, epoch), onProgress: () => undefined }, within(30_000));
    assert.equal(ok(await rejoin("pg-a", 1)).how, "seeded");
    ok(await a.setQuorum({ epoch: 1, acknowledgements: 1, standbys }, within(5000)));
    const { incarnation } = await copy.inspect(100);
    const seen = await a.inspect(5000);
    assert.deepEqual(seen.waitsFor, { acknowledgements: 1, standbys });
    await eventually(a, ({ replicas }) =>
      replicas.some(({ member, streaming }) => member === walCopy.name && streaming),
    );

    /** The primary crashes and is promoted again, so its next writes are on a new timeline. */
    const leadAgain = async (epoch: number) => {
      ok(await a.end(within(5000)));
      ok(await a.startSealed({ basis: 5 }, within(30_000)));
      ok(await a.promote({ epoch, acknowledgements: 0, standbys: [] }, within(20_000)));
      ok(await copy.follow({ upstream: lab.upstream("pg-a", epoch), promotedAt: null }, within(20_000)));
      ok(await a.setQuorum({ epoch, acknowledgements: 1, standbys: [walCopy.name] }, within(5000)));
    };
    // The standby's WAL therefore ends a few bytes after a timeline switch.
    await leadAgain(2);
    ok(await b.follow({ upstream: lab.upstream("pg-a", 2), promotedAt: null }, within(20_000)));

    // The standby is down, and returns after the primary is lost.
    const before = ok(await b.seal({ basis }, within(5000))).position;
    const written: string[] = [];
    const writer = await lab.writer("pg-a");
    for (let n = 0; n < 300; n++) {
      await writer.write(`a${n}`);
      written.push(`a${n}`);
      // A restarted agent resumes the WAL copy where it stopped.
      if (n === 150) {
        await copy.close();
        copy = await openCopy(lab, walCopy);
        assert.equal((await copy.inspect(100)).state, "stopped");
        assert.equal(ok(await rejoin("pg-a", 2)).how, "followed");
        assert.equal((await copy.inspect(100)).incarnation, incarnation);
      }
    }
    writer.close();
    // PostgreSQL finds a new timeline only through its predecessor.
    await leadAgain(3);
    await leadAgain(4);
    const again = await lab.writer("pg-a");
    await again.write("again");
    written.push("again");
    again.close();
    ok(await a.end(within(5000)));
    const { position } = ok(await copy.seal({ basis }, within(5000)));
    assert.ok(before < position);
    assert.equal(ok(await take(b, copy, position)).position, position);
    // As evidence, it counts by its position before the fetch, even after a restart (PROOF-8).
    ok(await b.end(within(5000)));
    assert.ok(ok(await b.startSealed({ basis }, within(30_000))).position <= before);
    assert.equal((await b.inspect(5000)).position, position);
    ok(await b.promote({ epoch: 5, acknowledgements: 0, standbys: [] }, within(20_000)));
    const reader = await lab.writer("pg-b");
    const found = await reader.keys();
    assert.deepEqual(
      written.filter((key) => !found.has(key)),
      [],
    );

    // The WAL copy follows the next timeline, and is the only standby that confirms its writes.
    const next = { upstream: lab.upstream("pg-b", 5), promotedAt: null };
    ok(await copy.follow(next, within(20_000)));
    ok(await b.setQuorum({ epoch: 5, acknowledgements: 1, standbys: [walCopy.name] }, within(5000)));
    await reader.write("b");
    assert.equal((await copy.inspect(100)).incarnation, incarnation);
    assert.equal((await copy.inspect(100)).timeline, 5);

    // The former primary has writes that no other member has, so it may not continue from there.
    ok(await copy.seal({ basis: 9 }, within(5000)));
    ok(await a.startSealed({ basis }, within(30_000)));
    const refused = await take(a, copy, (await copy.inspect(100)).position);
    const isPart = refused.kind === "succeeded";
    if (!isPart) assert.match(refused.because, /has records that no other member has/);
    reader.close();

    // After a power cut, the end of the last file may be garbage.
    await copy.close();
    const folder = join(lab.root, "wal", "orders-db");
    const last = readdirSync(folder)
      .filter((each) => each.endsWith(".wal"))
      .sort()
      .at(-1) as string;
    copy = await openCopy(lab, walCopy);
    const { position: end } = await copy.inspect(100);
    await copy.close();
    await appendFile(join(folder, last), Buffer.alloc(5000));
    copy = await openCopy(lab, walCopy);
    assert.equal((await copy.inspect(100)).position, end);
    await copy.close();
    await truncate(join(folder, last), statSync(join(folder, last)).size - 1);
    copy = await openCopy(lab, walCopy);
    assert.ok((await copy.inspect(100)).position < end);
    await copy.close();
  });

test("a WAL copy sets aside another cluster's WAL, and starts over with the new cluster", {
  timeout: 120_000,
}, async () => {
  const [installed] = await installations();
  assert.ok(installed);
  await using lab = await Lab.make(installed.binDir, ["pg-a"], walCopy);
  await lab.cluster(0);
  // An earlier installation on this host had reached a later epoch.
  const folder = join(lab.root, "wal");
  const old = join(folder, "orders-db");
  mkdirSync(old, { recursive: true });
  const memory = { schema: 1, incarnation: "old", floor: 7, publication: 3, epoch: 7, systemId: "42" };
  writeFileSync(join(old, "state.json"), JSON.stringify({ ...memory, timeline: 7, segmentBytes: 2 ** 24 }));
  writeFileSync(join(old, "0000000003000000.wal"), Buffer.alloc(2 ** 24));
  const output: string[] = [];
  const copy = await openCopy(lab, walCopy, null, (text) => output.push(text));
  assert.equal((await copy.inspect(100)).floor, 7);
  const upstream = lab.upstream("pg-a", 1);
  assert.equal(
    ok(await copy.rejoin({ upstream, onProgress: () => undefined }, within(30_000))).how,
    "seeded",
  );
  const { floor, state } = await copy.inspect(100);
  assert.deepEqual({ floor, state }, { floor: 1, state: "standby" });
  const aside = join(folder, "orders-db.of-cluster-42");
  assert.deepEqual(readdirSync(aside).sort(), ["0000000003000000.wal", "state.json"]);
  assert.ok(output.some((text) => text.includes(aside)));
  // For the same cluster, an earlier epoch means that the control store has lost records.
  ok(await copy.seal({ basis: 3 }, within(5000)));
  await copy.close();
  const file = join(old, "state.json");
  writeFileSync(file, readFileSync(file, "utf8").replace('"floor": 1', '"floor": 5'));
  const ahead = await openCopy(lab, walCopy);
  const refused = await ahead.rejoin({ upstream, onProgress: () => undefined }, within(30_000));
  assert.ok(refused.kind === "failed");
  assert.match(refused.because, /it has already seen epoch 5, so the control store is outdated/);
  await ahead.close();
});

test("a new WAL copy can start in a segment with several forks, of which the primary has only the newest file", {
  timeout: 120_000,
}, async () => {
  const [installed] = await installations();
  assert.ok(installed);
  await using lab = await Lab.make(installed.binDir, ["pg-a", "pg-b", "pg-c"], walCopy);
  const [a, b, c] = (await lab.cluster(1)) as [Database, Database, Database];
  await a.end(within(5000));
  for (const one of [b, c]) ok(await one.seal({ basis }, within(5000)));
  ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(10_000)));
  ok(await c.rejoin({ upstream: lab.upstream("pg-b", 2), onProgress: () => undefined }, within(30_000)));
  await b.end(within(5000));
  ok(await c.seal({ basis: basis + 1 }, within(5000)));
  ok(await c.promote({ epoch: 3, acknowledgements: 0, standbys: [] }, within(10_000)));
  const walDir = join(lab.store.members[2]?.dataDir ?? "", "pg_wal");
  const former = readdirSync(walDir).filter((name) => /^0000000[12][\dA-F]{16}$/.test(name));
  assert.ok(former.length > 0);
  for (const name of former) rmSync(join(walDir, name));
  const copy = await openCopy(lab, walCopy);
  try {
    ok(await copy.rejoin({ upstream: lab.upstream("pg-c", 3), onProgress: () => undefined }, within(30_000)));
  } finally {
    await copy.close();
  }
});

test("a WAL copy without an upstream does not ask which WAL members need, because its agent may still be starting", async (t) => {
  await using lab = await Lab.make("", [], walCopy);
  // A start that has taken a minute.
  const now = performance.now() + 60_000;
  t.mock.method(performance, "now", () => now);
  const copy = await openWalCopy({
    walCopy: { ...walCopy, folder: join(lab.root, "wal") },
    dataStore: "orders-db",
    secrets,
    trust: new LiveTrust(null),
    neededFrom: () => assert.fail("it was asked"),
    note: () => undefined,
  });
  assert.equal((await copy.inspect(100)).state, "absent");
  await copy.close();
});

test("standbys whose WAL the primary has removed do not count as streaming while they retry", {
  timeout: 180_000,
}, async () => {
  const [{ binDir } = assert.fail()] = await installations();
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"], walCopy);
  const [, standby] = (await lab.cluster(0)) as readonly [Database, Database];
  const copy = await openCopy(lab, walCopy);
  const request = { upstream: lab.upstream("pg-a", 1), onProgress: () => undefined };
  ok(await copy.rejoin(request, within(30_000)));
  // As when it begins to follow a primary.
  const ofStandby = await lab.admin("pg-b");
  await ofStandby.query("alter system set wal_retrieve_retry_interval = '10ms'");
  await ofStandby.query("select pg_reload_conf()");
  await ofStandby.end();
  const admin = await lab.admin("pg-a");
  await admin.query("alter role replicator nologin");
  await admin.query("select pg_terminate_backend(pid, 5000) from pg_stat_replication");
  await admin.query("create table missed ()");
  const { rows } = await admin.query("select pg_walfile_name(pg_switch_wal()) as name");
  rmSync(join(lab.member("pg-a").dataDir, "pg_wal", rows[0].name));
  await eventually(standby, ({ state, streaming }) => state === "standby" && !streaming);
  await admin.query("alter role replicator login");
  await admin.end();
  // One inspection that finds the standby streaming resets the agent's wait before a new clone.
  const looks = { standby: "", copy: "" };
  for (const until = performance.now() + 1500; performance.now() < until; await pause(1))
    for (const [name, each] of [
      ["standby", standby],
      ["copy", copy],
    ] as const)
      looks[name] += (await each.inspect(1000)).streaming ? "S" : ".";
  const again = await copy.rejoin(request, within(30_000));
  await copy.close();
  // The first attempt may count, because nothing was refused before it.
  for (const [name, seen] of Object.entries(looks)) assert.match(seen, /^\.*S*\.+$/, name);
  assert.equal(ok(again).how, "seeded");
});
