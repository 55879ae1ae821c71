/** WAL archiving has no gaps across changes of primary, from whichever member is available. */

import assert from "node:assert/strict";
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { DirectoryObjects } from "../../../../src/adapters/objects/directory.ts";
import { PackedObjects } from "../../../../src/adapters/objects/packed.ts";
import { takeArchivedBase } from "../../../../src/adapters/postgres/archive/base-backup.ts";
import { planRestore } from "../../../../src/adapters/postgres/archive/plan-restore.ts";
import { restoreFromArchive } from "../../../../src/adapters/postgres/archive/restore.ts";
import { testArchiveRestore } from "../../../../src/adapters/postgres/archive/restore-test.ts";
import { verifyArchive } from "../../../../src/adapters/postgres/archive/verify.ts";
import { plainName, readWalName, withoutCovered, withoutGap } from "../../../../src/core/archive/layout.ts";
import type { ArchivedTimeline, ArchivedUpTo, WalShipResult } from "../../../../src/core/model/archive.ts";
import type { MemberInspection } from "../../../../src/core/model/inspection.ts";
import type { Database } from "../../../../src/ports/database.ts";
import type {} from "../../../../src/ports/member-wal.ts";
import { installations, Lab, secrets } from "../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../contract/database.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const root = temporaryDirectory();
// PostgreSQL runs as another user.
chmodSync(root, 0o755);

const places = await installations();

/** Ships WAL until the destination has everything that the member has. */
async function ship(
  from: Database,
  place: PackedObjects,
  upTo: ArchivedUpTo | null,
  writer: { readonly member: string; readonly incarnation: string; readonly epoch: number },
): Promise<ArchivedUpTo> {
  const { wal } = from;
  assert.ok(wal);
  let at = upTo;
  for (let calls = 0; ; calls++) {
    assert.ok(calls < 100);
    const { position: end, timeline } = await from.inspect(1000);
    // A primary does not know yet where its last record ends.
    if (end === 0) {
      await sleep(50);
      continue;
    }
    const shipped: WalShipResult = await wal.uploadWal(
      { place, upTo: at, end, timeline, writer },
      within(20_000),
    );
    assert.equal(shipped.gap, null);
    at = shipped.upTo;
    if (shipped.isComplete) return shipped.upTo;
  }
}

async function timelinesIn(
  place: PackedObjects,
): Promise<readonly (ArchivedTimeline & { folder: string })[]> {
  const records = await place.list("timelines/", within(5000));
  return Promise.all(
    records.map(async ({ name }) => ({
      ...(JSON.parse(String(await place.get(name, within(5000)))) as ArchivedTimeline),
      folder: name.slice("timelines/".length, -".json".length),
    })),
  );
}

const writerOf = (member: string, seen: MemberInspection, epoch: number) => ({
  member,
  incarnation: seen.incarnation ?? "",
  epoch,
});

for (const { name, binDir } of places)
  test(`${name}: after a failover another member resumes archiving at the exact position, and each timeline is complete`, {
    timeout: 180_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [a, b] = (await lab.cluster(1)) as [Database, Database];
    const folder = mkdtempSync(join(root, "place-"));
    const place = new PackedObjects(new DirectoryObjects(folder, "orders-db"));
    const client = await lab.client("pg-a");
    await client.query("create table filler (text text)");
    // 10 MB that PostgreSQL cannot compress.
    const fill = `insert into filler select (select string_agg(md5(n::text || m), '') from generate_series(1, 100) m)
      from generate_series(1, 3000) n`;
    const first = writerOf("pg-a", await a.inspect(1000), 1);
    let upTo = await ship(a, place, null, first);
    await client.query(fill);
    // From the standby, as soon as it has it.
    upTo = await ship(b, place, upTo, first);
    await client.query(fill);
    assert.equal(await a.wal?.retainWalFrom(upTo.position), 0);
    assert.equal(await b.wal?.retainWalFrom(upTo.position), 0);
    await client.query(fill);
    assert.ok(
      ((await b.wal?.retainWalFrom(upTo.position)) ?? 0) > 5_000_000,
      "the standby keeps what is not archived",
    );
    client.on("error", () => undefined);
    await a.end(within(5000));
    ok(await b.seal({ basis: 5 }, within(5000)));
    ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(10_000)));
    const second = writerOf("pg-b", await b.inspect(1000), 2);
    const other = await lab.client("pg-b");
    await other.query(fill);
    const written = (await b.inspect(1000)).position;
    upTo = await ship(b, place, upTo, second);
    await other.end();
    // The background writer may add a record at any time.
    assert.ok(written <= upTo.position && upTo.position <= (await b.inspect(1000)).position);
    const [one, two, ...more] = await timelinesIn(place);
    assert.ok(one && two);
    assert.deepEqual(more, []);
    assert.equal(two.parent, one.folder);
    assert.match(two.history, /^1\t/m);
    const { segmentBytes } = one;
    const walOf = async (timeline: string) =>
      (await place.list(`wal/${timeline}/`, within(5000))).flatMap(
        ({ name }) => readWalName(plainName(name).split("/").at(-1) ?? "", segmentBytes) ?? [],
      );
    const [inOne, inTwo] = [await walOf(one.folder), await walOf(two.folder)];
    const start = Math.min(...inOne.map(({ from }) => from));
    const forkedAt = Math.min(...inTwo.map(({ from }) => from));
    assert.equal(forkedAt % segmentBytes, 0);
    const reached = withoutGap(inOne, start).at(-1)?.to ?? 0;
    assert.ok(
      forkedAt <= reached,
      `the first timeline is there up to ${reached}, the second begins at ${forkedAt}`,
    );
    assert.equal(withoutGap(inTwo, forkedAt).at(-1)?.to, upTo.position);
    // A whole segment replaces its parts.
    const parts = withoutCovered(inTwo).filter(({ from, to }) => to - from < segmentBytes);
    assert.ok(parts.every(({ from }) => from >= upTo.position - (upTo.position % segmentBytes)));
    // Nothing is written to a destination that was emptied, or is not mounted.
    rmSync(join(folder, "orders-db"), { recursive: true });
    await using again = await Lab.make(binDir, []);
    const fresh = await lab.open("pg-b");
    await assert.rejects(ship(fresh, place, upTo, second), /has lost its archived data/);
    assert.deepEqual(await place.list("", within(5000)), []);
    assert.ok(again);
    assert.equal(await b.wal?.retainWalFrom(null), 0);
  });

for (const { name, binDir } of places)
  test(`${name}: a restore to any time before or after a failover has exactly the writes acknowledged by then`, {
    timeout: 180_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [a, b] = (await lab.cluster(1)) as [Database, Database];
    const place = new PackedObjects(new DirectoryObjects(mkdtempSync(join(root, "place-")), "orders-db"));
    const first = writerOf("pg-a", await a.inspect(1000), 1);
    let upTo = await ship(a, place, null, first);
    const clock = { now: () => performance.now(), wall: () => Date.now() };
    const base = await takeArchivedBase(
      {
        place,
        store: lab.store,
        region: "region-1",
        password: secrets.replicator,
        walFrom: upTo.position - (upTo.position % (4 * 2 ** 20)),
        clock,
        by: "test",
        onProgress: () => undefined,
      },
      within(60_000),
    );
    assert.ok(
      upTo.position - 4 * 2 ** 20 <= base.begin,
      "a standby whose checkpoint is too old is no source",
    );
    /** When each row was sent, and acknowledged. */
    const rows: { readonly n: number; readonly sent: number; readonly done: number }[] = [];
    const write = async (on: string, count: number) => {
      const client = await lab.client(on);
      client.on("error", () => undefined);
      await client.query("create table if not exists moments (n int primary key)");
      for (let left = count; left > 0; left--) {
        const [n, sent] = [rows.length, Date.now()];
        await client.query("insert into moments values ($1)", [n]);
        rows.push({ n, sent, done: Date.now() });
        await new Promise((wake) => setTimeout(wake, 2));
      }
      return client;
    };
    await write("pg-a", 200);
    upTo = await ship(b, place, upTo, first);
    await write("pg-a", 100);
    await a.end(within(5000));
    ok(await b.seal({ basis: 5 }, within(5000)));
    ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(10_000)));
    await (await write("pg-b", 200)).end();
    await ship(b, place, upTo, writerOf("pg-b", await b.inspect(1000), 2));
    const moments = [50, 250, 299, 301, 450].map((n) => (rows[n] as { done: number }).done);
    for (const to of [...moments, null]) {
      const plan = await planRestore(place, to, within(10_000));
      const folder = mkdtempSync(join(root, "restored-"));
      const request = { place, plan, folder, binDir, runAs: undefined, clock, onProgress: () => undefined };
      const { server } = await restoreFromArchive(request, within(60_000));
      try {
        const found = await server.ask<"n">("orders", "select n from public.moments", 5000, within(5000));
        const have = new Set(found.map(({ n }) => Number(n)));
        const at = to ?? Number.POSITIVE_INFINITY;
        assert.deepEqual(
          rows.filter(({ n, done }) => done <= at && !have.has(n)),
          [],
          `missing at ${at}`,
        );
        assert.deepEqual(
          rows.filter(({ n, sent }) => at < sent && have.has(n)),
          [],
          `too late for ${at}`,
        );
      } finally {
        await server[Symbol.asyncDispose]();
      }
    }
    await assert.rejects(planRestore(place, base.takenAt - 1000, within(5000)), /can restore to .* or later/);
  });

test("a trial restore checks the commits around its target time, and an altered, truncated, swapped or missing object is detected", {
  timeout: 180_000,
}, async () => {
  const [{ binDir } = { binDir: "" }] = places;
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const [a] = (await lab.cluster(0)) as [Database];
  const folder = mkdtempSync(join(root, "place-"));
  const place = new PackedObjects(new DirectoryObjects(folder, "orders-db"));
  const writer = writerOf("pg-a", await a.inspect(1000), 1);
  let upTo = await ship(a, place, null, writer);
  const clock = { now: () => performance.now(), wall: () => Date.now() };
  const base = {
    place,
    store: lab.store,
    region: "region-0",
    password: secrets.replicator,
    walFrom: 0,
    clock,
  };
  await takeArchivedBase({ ...base, by: "test", onProgress: () => undefined }, within(60_000));
  const client = await lab.client("pg-a");
  await client.query(
    "create table filler as select repeat(md5(n::text), 100) as text from generate_series(1, 4000) n",
  );
  const before = (await a.wal?.commitMarker("pg-a", within(5000))) ?? "";
  await sleep(50);
  const to = Date.now();
  await sleep(50);
  const after = (await a.wal?.commitMarker("pg-a", within(5000))) ?? "";
  await client.end();
  upTo = await ship(a, place, upTo, writer);
  const request = { place, to, folder: join(root, "trial"), binDir, runAs: undefined, clock };
  const proof = await testArchiveRestore({ ...request, xids: { before, after } }, within(60_000));
  assert.deepEqual(proof.damages, []);
  assert.ok(4000 < proof.rows);
  const swapped = await testArchiveRestore(
    { ...request, xids: { before: after, after: before } },
    within(60_000),
  );
  assert.equal(swapped.damages.length, 2);
  const verify = () => verifyArchive(place, () => undefined, within(60_000));
  assert.deepEqual((await verify()).damages, []);
  const wal = (await place.list(`wal/${upTo.timeline}/`, within(5000))).filter(({ name }) =>
    /\/[0-9A-F]{24}\./.test(name),
  );
  const piece = (await place.list("base/", within(5000)))[0]?.name ?? "";
  const pathOf = (name = "") => join(folder, "orders-db", name);
  // The oldest is from before the base backup.
  const [first, second] = [pathOf(wal.at(-2)?.name), pathOf(wal.at(-1)?.name)];
  assert.ok(wal.length > 1);
  const harms: readonly (readonly [path: string, harm: (content: Buffer) => Buffer | null])[] = [
    [
      first,
      (content) =>
        Buffer.concat([
          content.subarray(0, 99),
          Buffer.from([(content[99] ?? 0) ^ 1]),
          content.subarray(100),
        ]),
    ],
    [first, (content) => content.subarray(0, content.length / 2)],
    [first, () => readFileSync(second)],
    [first, () => null],
    [pathOf(piece), () => readFileSync(second)],
    [pathOf(piece), () => null],
  ];
  for (const [index, [path, harm]] of harms.entries()) {
    const content = readFileSync(path);
    const next = harm(content);
    if (next === null) rmSync(path);
    else writeFileSync(path, next);
    assert.notDeepEqual((await verify()).damages, [], `harm ${index}`);
    await assert.rejects(
      testArchiveRestore({ ...request, xids: { before, after } }, within(60_000)),
      { code: "HOLDFAST_ARCHIVE_DAMAGED" },
      `harm ${index}`,
    );
    writeFileSync(path, content);
  }
  assert.deepEqual((await verify()).damages, []);
});

test("a new member is seeded from a local archive, and streams the rest from its primary", {
  timeout: 120_000,
}, async () => {
  const [{ binDir } = { binDir: "" }] = places;
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const a = await lab.open("pg-a");
  ok(await a.initialize({ epoch: 1 }, within(30_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(10_000)));
  const folder = mkdtempSync(join(root, "place-"));
  const place = new PackedObjects(new DirectoryObjects(folder, "orders-db"));
  const writer = writerOf("pg-a", await a.inspect(1000), 1);
  const upTo = await ship(a, place, null, writer);
  const clock = { now: () => performance.now(), wall: () => Date.now() };
  const base = { place, store: lab.store, region: "region-0", password: secrets.replicator, tls: undefined };
  await takeArchivedBase(
    { ...base, walFrom: 0, clock, by: "test", onProgress: () => undefined },
    within(60_000),
  );
  const client = await lab.client("pg-a");
  await client.query("create table archived as select generate_series(1, 1000) as n");
  await ship(a, place, upTo, writer);
  await client.query("create table streamed as select generate_series(1, 10) as n");
  await client.end();
  const to = { kind: "folder", region: "region-1", path: folder } as const;
  const archive = { places: [{ name: "disk", to }], backupHour: 2, keepMs: 1, proveEveryMs: 1 };
  const b = await lab.open("pg-b", { store: { ...lab.store, archive }, openDestination: () => place });
  const output: string[] = [];
  const upstream = lab.upstream("pg-a", 1);
  const rejoin = () => b.rejoin({ upstream, onProgress: (text) => output.push(text) }, within(60_000));
  // An operator is still deleting the old data, which says nothing about the archive.
  const leftover = join(lab.member("pg-b").dataDir, "base");
  mkdirSync(leftover, { recursive: true });
  assert.equal((await rejoin()).kind, "failed");
  rmSync(leftover, { recursive: true });
  assert.equal(ok(await rejoin()).how, "seeded");
  assert.match(output.join("\n"), /seeded .* from folder /);
  const reader = await lab.admin("pg-b");
  const { rows } = await reader.query(
    "select (select count(*) from archived) + (select count(*) from streamed) as n",
  );
  await reader.end();
  assert.equal(Number(rows[0]?.n), 1010);
});

test("nothing is written to another live cluster's archive, and the error names that cluster (SHIP-3)", {
  timeout: 120_000,
}, async () => {
  const [{ binDir } = { binDir: "" }] = places;
  const place = new PackedObjects(new DirectoryObjects(mkdtempSync(join(root, "place-")), "orders-db"));
  const begin = async (lab: Lab) => {
    const member = await lab.open("pg-a");
    ok(await member.initialize({ epoch: 1 }, within(30_000)));
    ok(await member.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(10_000)));
    return { member, writer: writerOf("pg-a", await member.inspect(1000), 1) };
  };
  await using first = await Lab.make(binDir, ["pg-a"]);
  const one = await begin(first);
  const upTo = await ship(one.member, place, null, one.writer);
  await using second = await Lab.make(binDir, ["pg-a"]);
  const two = await begin(second);
  const before = await place.list("", within(5000));
  await assert.rejects(ship(two.member, place, null, two.writer), /archive of another cluster.*prefix/);
  assert.deepEqual(await place.list("", within(5000)), before);
  await ship(one.member, place, upTo, one.writer);
});
