/** The archive's file handling without a server, using generated WAL and misbehaving destinations. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";
import { DirectoryObjects } from "../../../../src/adapters/objects/directory.ts";
import { PackedObjects } from "../../../../src/adapters/objects/packed.ts";
import { readCatalogue } from "../../../../src/adapters/postgres/archive/catalogue.ts";
import {
  type BranchChoice,
  planRestore,
  type RestorePlan,
} from "../../../../src/adapters/postgres/archive/plan-restore.ts";
import { pruneArchive } from "../../../../src/adapters/postgres/archive/prune.ts";
import { restoreFromArchive } from "../../../../src/adapters/postgres/archive/restore.ts";
import { checkArchive } from "../../../../src/adapters/postgres/archive/routine-check.ts";
import { readArchived } from "../../../../src/adapters/postgres/archive/segments.ts";
import { WalShipper } from "../../../../src/adapters/postgres/archive/ship.ts";
import { verifyArchive } from "../../../../src/adapters/postgres/archive/verify.ts";
import { WalFeed } from "../../../../src/adapters/postgres/archive/wal-feed.ts";
import { findOsUser } from "../../../../src/adapters/postgres/server/os-user.ts";
import type { Server } from "../../../../src/adapters/postgres/server/server.ts";
import { defaultRates } from "../../../../src/core/archive/estimate.ts";
import { walName } from "../../../../src/core/archive/layout.ts";
import type {
  ArchivedBackup,
  ArchivedTimeline,
  ArchivedUpTo,
  ArchiveRecord,
} from "../../../../src/core/model/archive.ts";
import { formatLsn } from "../../../../src/core/model/database/lsn.ts";
import type { ArchivePolicy } from "../../../../src/core/model/topology.ts";
import { backupDueAfter } from "../../../../src/features/archive/decisions/schedule.ts";
import type { Objects } from "../../../../src/ports/objects.ts";
import { MadeWal, page, segment } from "../../../adapters/postgres/archive/made-wal.ts";
import { newArchivePolicy } from "../../../features/archive/new-policy.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";
import { thoroughTest } from "../../../thorough.ts";

const root = temporaryDirectory();
const within = () => AbortSignal.timeout(20_000);
const placeIn = () => new PackedObjects(new DirectoryObjects(mkdtempSync(join(root, "place-")), "orders-db"));

const hour = 3_600_000;
const noon = Date.UTC(2026, 11, 1, 12);

async function addTimeline(
  place: Objects,
  id: string,
  change: Partial<ArchivedTimeline> = {},
): Promise<void> {
  const record: ArchivedTimeline = {
    schema: 1,
    store: "orders-db",
    systemId: id.split("-")[0] ?? "",
    timeline: 1,
    incarnation: "a",
    member: "pg-a",
    epoch: 1,
    parent: null,
    history: "",
    segmentBytes: segment,
    major: 15,
    startedAt: noon,
    ...change,
  };
  await place.put(`timelines/${id}.json`, Buffer.from(JSON.stringify(record)), within());
}

async function addBackup(place: Objects, name: string, change: Partial<ArchivedBackup>): Promise<void> {
  const record: ArchivedBackup = {
    schema: 1,
    name,
    store: "orders-db",
    systemId: "7",
    member: "pg-a",
    timeline: 1,
    begin: segment,
    end: segment + 100,
    takenAt: noon,
    endedAt: noon + 1000,
    bytes: 1,
    major: 15,
    by: "test",
    pieceBytes: 1,
    files: [],
    ...change,
  };
  await place.put(`backups/${name}.json`, Buffer.from(JSON.stringify(record)), within());
}

/** From the second segment on, without those in `missing`. */
async function addWal(
  place: Objects,
  id: string,
  wal: MadeWal,
  missing: readonly number[] = [],
  timeline = 1,
): Promise<void> {
  for (let from = segment; from < wal.at; from += segment) {
    const to = Math.min(from + segment, wal.at);
    if (!missing.includes(from / segment))
      await place.put(
        `wal/${id}/${walName(timeline, from, to, segment)}`,
        wal.bytes.subarray(from, to),
        within(),
      );
  }
}

const id = "7-00000001-a";

test("a restore continues past a record that a crash of the primary left incomplete", async () => {
  const place = placeIn();
  const wal = new MadeWal();
  wal.commit(noon + 2000);
  wal.crash();
  wal.commit(noon + 3000);
  wal.fill(3 * segment);
  wal.commit(noon + 4000);
  await addTimeline(place, id);
  await addBackup(place, "a", {});
  await addWal(place, id, wal);
  const { stop } = await planRestore(place, null, within());
  assert.equal(stop.lastCommitAt, new Date(noon + 4000).toISOString().replace("Z", "000Z"));
  assert.equal((await planRestore(place, noon + 3500, within())).stop.isIncluded, false);
});

test("unreadable WAL fails a restore instead of silently shortening it", async () => {
  const place = placeIn();
  const wal = new MadeWal();
  wal.commit(noon + 2000);
  wal.fill(2 * segment);
  wal.bytes.fill(0, 2 * segment + page, 2 * segment + 2 * page);
  wal.fill(segment);
  wal.commit(noon + 4000);
  await addTimeline(place, id);
  await addBackup(place, "a", {});
  await addWal(place, id, wal);
  await assert.rejects(
    planRestore(place, noon + 3000, within()),
    /cannot be read from .* on, although it continues/,
  );
});

test("a restore target is found by reading only a few of many segments", async () => {
  const place = placeIn();
  const wal = new MadeWal();
  wal.fill(100);
  const begins = Array.from({ length: 50 }, (_, n) => {
    const lsn = wal.at;
    wal.fill(2 * page);
    wal.commit(noon + 2000 + 10 * n);
    return lsn;
  });
  await addTimeline(place, id);
  await addBackup(place, "a", {});
  await addWal(place, id, wal);
  const get = place.get.bind(place);
  let read = 0;
  place.get = (name, signal) => {
    if (name.startsWith("wal/")) read += 1;
    return get(name, signal);
  };
  for (const [n, lsn] of [...begins.entries()].slice(1)) {
    read = 0;
    assert.equal((await planRestore(place, noon + 1995 + 10 * n, within())).stop.lsn, lsn);
    assert.ok(read < 10, `${read} segments were read for commit ${n}`);
  }
});

test("a recovery gets the segment of its first checkpoint, however far it is from the start", async () => {
  const segmentBytes = 2 ** 24;
  const segments = Array.from({ length: 18 }, (_, n) => {
    const begin = n * segmentBytes;
    return {
      name: walName(1, begin, begin + segmentBytes, segmentBytes),
      begin,
      end: begin,
      objects: [],
      storedAt: 0,
    };
  });
  const plan = { segments, segmentBytes, histories: new Map() } as unknown as Parameters<WalFeed["run"]>[1];
  const feed = new WalFeed(join(root, "feed"), { ...findOsUser(undefined), switches: false });
  await feed.prepare(plan);
  const over = new AbortController();
  const fed = feed.run(placeIn(), plan, () => undefined, over.signal).catch(() => undefined);
  const command = feed.command.replace("%f", segments[17]?.name ?? "").replace("%p", join(root, "taken"));
  await promisify(execFile)("sh", ["-c", command]).finally(() => over.abort());
  await fed;
});

test("pruning removes the pieces of an interrupted base backup, but not of a running one", async () => {
  const place = placeIn();
  await place.put("base/20261201T120000Z/base.tar.000001", Buffer.from("piece"), within());
  await pruneArchive(place, hour, Date.now(), within());
  assert.equal((await place.list("base/", within())).length, 1);
  await pruneArchive(place, hour, Date.now() + 2 * hour, within());
  assert.deepEqual(await place.list("base/", within()), []);
});

test("a WAL gap prevents restores after it, but not before it", async () => {
  const place = placeIn();
  const wal = new MadeWal();
  wal.fill(100);
  wal.commit(noon + 2000);
  wal.commit(noon + 4000);
  wal.fill(4 * segment);
  wal.commit(noon + 6000);
  await addTimeline(place, id);
  await addBackup(place, "a", {});
  await addWal(place, id, wal, [3]);
  const { isProven } = await planRestore(place, noon + 3000, within());
  assert.equal(isProven, true);
  for (const to of [noon + 5000, null])
    await assert.rejects(
      planRestore(place, to, within()),
      /lacks the WAL .* but has later WAL; "--to 2026-12-01T12:00:03.999Z"/,
    );
});

test("a recreated data store keeps its WAL, although the former one's backups have later positions", async () => {
  const place = placeIn();
  const wal = new MadeWal();
  wal.fill(4 * segment);
  wal.commit(noon + 2000);
  await addTimeline(place, "6-00000001-a", { startedAt: noon - 48 * hour });
  await addTimeline(place, id);
  await addWal(place, id, wal);
  const former = { systemId: "6", begin: 900 * segment, end: 901 * segment, takenAt: noon - 24 * hour };
  await addBackup(place, "former", { ...former, endedAt: noon - 23 * hour });
  await addBackup(place, "today", { begin: 2 * segment, end: 2 * segment + 100 });
  const left = await pruneArchive(place, 14 * 24 * hour, noon + hour, within());
  assert.deepEqual(
    left.map(({ name }) => name),
    ["today"],
  );
  const names = (await place.list(`wal/${id}/`, within())).map(({ name }) => name.slice(-12, -4));
  assert.equal(names[0], "00000002", "only what is older than its own backup is removed");
  assert.equal((await planRestore(place, null, within())).backup.name, "today");
  assert.equal(
    (await readCatalogue(place, within())).backups.length,
    2,
    "the former one may still be wanted",
  );
  await pruneArchive(place, 14 * 24 * hour, noon + 15 * 24 * hour, within());
  assert.equal((await readCatalogue(place, within())).backups.length, 1);
});

test("the newest timeline is the one without a successor, regardless of host clocks", async () => {
  const place = placeIn();
  await addTimeline(place, id);
  await addTimeline(place, "7-00000002-b", { timeline: 2, parent: id, startedAt: noon - hour });
  assert.equal([...(await readCatalogue(place, within())).timelines.keys()].at(-1), "7-00000002-b");
});

test("a restore to a time before a failover stays on that time's timeline", async () => {
  const place = placeIn();
  const wal = new MadeWal();
  wal.fill(100);
  wal.commit(noon + 2000);
  wal.commit(noon + 3000);
  wal.fill(3 * segment);
  const forkedAt = wal.at;
  wal.commit(noon + 4000);
  await addTimeline(place, id);
  const history = `1\t${formatLsn(forkedAt)}\tno recovery target specified\n`;
  await addTimeline(place, "7-00000002-b", { timeline: 2, parent: id, history });
  await addBackup(place, "a", {});
  await addWal(place, id, wal);
  const start = forkedAt - (forkedAt % segment);
  const name = `wal/7-00000002-b/${walName(2, start, wal.at, segment)}`;
  await place.put(name, wal.bytes.subarray(start, wal.at), within());
  const early = await planRestore(place, noon + 2500, within());
  assert.deepEqual([early.timeline, early.segments.length], [1, 1]);
  const latest = await planRestore(place, null, within());
  assert.deepEqual([latest.timeline, latest.segments.length], [2, 4]);
});

test("a restore stays on its target's timeline even if a failover follows in the same segment", async () => {
  const place = placeIn();
  const wal = new MadeWal();
  wal.fill(100);
  wal.commit(noon + 2000);
  wal.commit(noon + 3000);
  await addTimeline(place, id);
  await addBackup(place, "a", {});
  const history = `1\t${formatLsn(wal.at)}\tno recovery target specified\n`;
  await addTimeline(place, "7-00000002-b", { timeline: 2, parent: id, history });
  wal.commit(noon + 4000);
  await addWal(place, "7-00000002-b", wal, [], 2);
  const { timeline, segments, histories } = await planRestore(place, noon + 2500, within());
  assert.deepEqual([timeline, segments.map(({ name }) => name)], [1, ["000000010000000000000001"]]);
  assert.deepEqual([...histories.keys()], ["00000002.history"], "the restored data gets number 3");
});

/** Commits at 2, 3 and 9 s. A restore to 2.5 s is prepared at 10 s, and is primary from 12 s on. */
async function restoredInPlace(place: Objects): Promise<void> {
  const [left, restored] = [new MadeWal(), new MadeWal()];
  for (const wal of [left, restored]) {
    wal.fill(100);
    wal.commit(noon + 2000);
  }
  const history = `1\t${formatLsn(restored.at)}\tbefore LSN ${formatLsn(restored.at)}\n\n`;
  for (const at of [3000, 9000]) left.commit(noon + at);
  for (const at of [10_000, 12_000, 20_000]) restored.commit(noon + at);
  await addTimeline(place, id);
  await addTimeline(place, "7-00000002-b", { timeline: 2, parent: id, history, startedAt: noon + 15_000 });
  await addBackup(place, "a", {});
  await addWal(place, id, left);
  await addWal(place, "7-00000002-b", restored, [], 2);
}

test("RESTORE-7: a point in time is restored from the timeline that was active then, even if it was abandoned later", async () => {
  const place = placeIn();
  await restoredInPlace(place);
  const found = [];
  for (const at of [2500, 5000, 11_000, 13_000, 16_000]) {
    const { isAbandoned, stop } = await planRestore(place, noon + at, within());
    found.push([at, isAbandoned, Date.parse(stop.lastCommitAt ?? "") - noon]);
  }
  assert.deepEqual(found, [
    [2500, false, 2000],
    [5000, true, 3000],
    [11_000, true, 9000],
    [13_000, false, 12_000],
    [16_000, false, 12_000],
  ]);
});

test("RESTORE-7: a timeline created by a restore is not active from its first commit, even if its next commit is segments away", async () => {
  const place = placeIn();
  const left = new MadeWal();
  left.fill(100);
  left.commit(noon + 2000);
  for (let count = 0; count < 13; count++) left.fill(2 * page);
  const restored = left.copy();
  const history = `1\t${formatLsn(left.at)}\tbefore LSN ${formatLsn(left.at)}\n`;
  left.commit(noon + 9000);
  restored.commit(noon + 10_000);
  restored.fill(3 * segment);
  restored.commit(noon + 12_000);
  await addTimeline(place, id);
  await addTimeline(place, "7-00000002-b", { timeline: 2, parent: id, history, startedAt: noon + 15_000 });
  await addBackup(place, "a", {});
  await addWal(place, id, left);
  await addWal(place, "7-00000002-b", restored, [], 2);
  assert.equal((await planRestore(place, noon + 11_000, within())).branch, id);
});

test("HISTORY-2: with two concurrent timelines, a restore to the latest point uses the served or the named one, and otherwise fails", async () => {
  const place = placeIn();
  const shared = new MadeWal();
  shared.fill(100);
  shared.commit(noon + 2000);
  await addTimeline(place, id);
  await addBackup(place, "a", {});
  const history = `1\t${formatLsn(shared.at)}\tno recovery target specified\n`;
  for (const branch of ["7-00000002-b", "7-00000002-c"]) {
    await addTimeline(place, branch, { timeline: 2, parent: id, history, epoch: 2 });
    await addWal(place, branch, shared, [], 2);
  }
  const latest = (choice: BranchChoice) => planRestore(place, null, within(), choice);
  const code = "HOLDFAST_RESTORE_IMPOSSIBLE";
  for (const choice of [{}, { branch: "00000002-d" }])
    for (const message of [/--branch 00000002-b:/, /--branch 00000002-c:/])
      await assert.rejects(latest(choice), { code, message });
  assert.equal((await latest({ served: "7-00000002-b" })).branch, "7-00000002-b");
  const named = await latest({ served: "7-00000002-b", branch: "00000002-c" });
  assert.deepEqual([named.branch, named.isAbandoned], ["7-00000002-c", true]);
});

test("RESTORE-7: a destination that missed a timeline rejects times at which that timeline may have been primary", async () => {
  const place = placeIn();
  const wal = new MadeWal();
  wal.fill(100);
  for (const at of [2000, 3000]) wal.commit(noon + at);
  const history = `1\t${formatLsn(wal.at)}\tno recovery target specified\n`;
  for (const at of [10_000, 11_000, 20_000]) wal.commit(noon + at);
  await addTimeline(place, id);
  await addTimeline(place, "7-00000003-b", { timeline: 3, parent: id, history, startedAt: noon + 60_000 });
  await addBackup(place, "a", {});
  await addWal(place, "7-00000003-b", wal, [], 3);
  for (const at of [5000, 10_500])
    await assert.rejects(
      planRestore(place, noon + at, within()),
      /has missed timeline 2, .*"--to \S+:03.001Z"/,
    );
  for (const at of [2500, 3001, 15_000, 30_000]) await planRestore(place, noon + at, within());
});

test("RESTORE-7: verification covers the WAL of a history that a restore abandoned", async () => {
  const folder = mkdtempSync(join(root, "place-"));
  const place = new PackedObjects(new DirectoryObjects(folder, "orders-db"));
  await restoredInPlace(place);
  await place.put("wal/7-00000002-b/00000002.history", Buffer.from("another"), within());
  const [left] = await place.list(`wal/${id}/`, within());
  writeFileSync(join(folder, "orders-db", left?.name ?? ""), "altered");
  const { damages } = await verifyArchive(place, () => undefined, within());
  assert.ok(damages.some(({ file }) => file === "000000010000000000000001"));
});

/** A member's directory, for code that only reads its files. */
function memberWith(wal: MadeWal, others: readonly object[] = []): Server {
  const dataDir = mkdtempSync(join(root, "member-"));
  for (const name of ["global", "pg_wal"]) mkdirSync(join(dataDir, name));
  const control = Buffer.alloc(8192);
  control.writeBigUInt64LE(7n, 0);
  control.writeUInt32LE(1, 48);
  writeFileSync(join(dataDir, "global", "pg_control"), control);
  for (let from = segment; from < wal.at; from += segment)
    writeFileSync(
      join(dataDir, "pg_wal", walName(1, from, from + segment, segment)),
      wal.bytes.subarray(from, from + segment),
    );
  const member = { name: "pg-a" };
  const conf = { member, store: { name: "orders-db", members: [member, ...others] } };
  return { dataDir, context: { conf, binaries: { major: 15 } }, files: {} } as unknown as Server;
}

const writer = { member: "pg-a", incarnation: "a", epoch: 1 };

test("a destination that overwrites objects keeps its timeline record across an agent restart", async () => {
  const kept = new Map<string, Buffer>();
  const place: Objects = {
    title: "bucket",
    put: async (name, content) => {
      kept.set(name, content);
      return "stored";
    },
    get: async (name) => kept.get(name) ?? null,
    list: async (prefix) =>
      [...kept].flatMap(([name, { length }]) =>
        name.startsWith(prefix) ? [{ name, bytes: length, storedAt: 0 }] : [],
      ),
    remove: async (name) => kept.delete(name),
  };
  const wal = new MadeWal();
  wal.commit(noon);
  const server = memberWith(wal);
  const request = { place, end: wal.at, timeline: 1, writer };
  const { upTo } = await new WalShipper(server, () => noon).ship({ ...request, upTo: null }, within());
  await new WalShipper(server, () => noon).ship({ ...request, upTo }, within());
  assert.ok(kept.has(`timelines/${id}.json`));
  kept.clear();
  const again = new WalShipper(server, () => noon).ship({ ...request, upTo }, within());
  await assert.rejects(again, /has lost its archived data/);
  assert.equal(kept.size, 0);
});

test("an archive whose record was lost reports where its WAL starts, so that no base backup starts earlier", async () => {
  const place = placeIn();
  const wal = new MadeWal();
  wal.fill(segment);
  const request = { place, upTo: null, end: wal.at, timeline: 1, writer };
  const server = memberWith(wal);
  const first = await new WalShipper(server, () => noon).ship(request, within());
  assert.equal(first.begins, 2 * segment);
  const { begins, upTo } = await new WalShipper(server, () => noon).ship(request, within());
  assert.deepEqual([begins, upTo.timeline, upTo.position], [first.begins, id, first.upTo.position]);
});

test("a timeline that reuses another timeline's number is abandoned", async () => {
  const place = placeIn();
  const wal = new MadeWal();
  wal.fill(3 * segment);
  const forks = (...at: readonly number[]) =>
    at.map((lsn, index) => `${index + 1}\t${formatLsn(lsn)}\tno recovery target specified\n`).join("");
  await addTimeline(place, id);
  const other = { timeline: 2, parent: id, history: forks(segment + 800) };
  await addTimeline(place, "7-00000002-x", other);
  const server = memberWith(wal);
  const folder = join(server.dataDir, "pg_wal");
  writeFileSync(join(folder, "00000002.history"), forks(2 * segment + 80));
  writeFileSync(join(folder, "00000003.history"), forks(2 * segment + 80, 3 * segment));
  const start = wal.at - (wal.at % segment);
  writeFileSync(
    join(folder, walName(3, start, start + segment, segment)),
    wal.bytes.subarray(start, start + segment),
  );
  const upTo = { timeline: "7-00000002-x", position: 2 * segment };
  const shipped = await new WalShipper(server, () => noon).ship(
    { place, upTo, end: wal.at, timeline: 3, writer },
    within(),
  );
  // The destination has the fork's segment only from the other branch.
  assert.deepEqual(shipped.upTo, { timeline: id, position: segment });
  const empty = { place: placeIn(), upTo: shipped.upTo, end: wal.at, timeline: 3, writer };
  await assert.rejects(
    new WalShipper(server, () => noon).ship(empty, within()),
    /has lost its archived data/,
    "also when the timeline changes meanwhile",
  );
});

test("SHIP-4: a return to an earlier history continues from WAL that only the destination has", async () => {
  const place = placeIn();
  const wal = new MadeWal();
  wal.fill(5 * segment);
  const forks = (...at: readonly number[]) =>
    at.map((lsn, index) => `${index + 1}\t${formatLsn(lsn)}\tno recovery target specified\n`).join("");
  const [second, third] = [3 * segment + 80, wal.at - 80];
  await addTimeline(place, id);
  await addWal(place, id, wal, [4, 5, 6]);
  await addTimeline(place, "7-00000002-b", { timeline: 2, parent: id, history: forks(second) });
  await addWal(place, "7-00000002-b", wal, [1, 2], 2);
  await addTimeline(place, "7-00000003-x", { timeline: 3, parent: id, history: forks(segment + 80) });
  const server = memberWith(wal);
  const folder = join(server.dataDir, "pg_wal");
  const start = wal.at - (wal.at % segment);
  for (const name of readdirSync(folder)) rmSync(join(folder, name));
  writeFileSync(join(folder, "00000004.history"), forks(second, third));
  writeFileSync(
    join(folder, walName(4, start, start + segment, segment)),
    wal.bytes.subarray(start, start + segment),
  );
  const shipper = new WalShipper(server, () => noon + hour);
  let upTo: ArchivedUpTo = { timeline: "7-00000003-x", position: segment + 800 };
  for (let isComplete = false; !isComplete;) {
    const shipped = await shipper.ship({ place, upTo, end: wal.at, timeline: 4, writer }, within());
    assert.equal(shipped.gap, null);
    ({ upTo, isComplete } = shipped);
  }
  const { timelines } = await readCatalogue(place, within());
  assert.deepEqual([timelines.size, timelines.get(upTo.timeline)?.parent], [4, "7-00000002-b"]);
});

test("parts are removed once their segment is complete, whichever agent stored them, and nothing else is", async () => {
  const place = placeIn();
  const wal = new MadeWal();
  wal.fill(100);
  const first = wal.at;
  wal.fill(100);
  const second = wal.at;
  wal.fill(segment);
  const server = memberWith(wal);
  const request = { place, timeline: 1, writer };
  let upTo: ArchivedUpTo | null = null;
  for (const end of [first, second])
    ({ upTo } = await new WalShipper(server, () => noon).ship({ ...request, upTo, end }, within()));
  assert.equal((await place.list("wal/", within())).length, 2);
  ({ upTo } = await new WalShipper(server, () => noon).ship({ ...request, upTo, end: wal.at }, within()));
  await addBackup(place, "a", {});
  await checkArchive(place, "a", upTo, Date.now() + hour, within());
  const stored = (await place.list("wal/", within())).map(({ name }) => name.split("/").at(-1));
  assert.equal(stored.length, 2);
  assert.equal(stored[0], `${walName(1, segment, 2 * segment, segment)}.zst`);
});

test("a restore planned with a segment's parts continues after the whole segment replaces them", async () => {
  const place = placeIn();
  const wal = new MadeWal();
  wal.fill(100);
  wal.commit(noon + 2000);
  const end = wal.at;
  wal.fill(segment);
  const request = { place, timeline: 1, writer };
  const shipper = new WalShipper(memberWith(wal), () => noon);
  const { upTo } = await shipper.ship({ ...request, upTo: null, end }, within());
  await addBackup(place, "a", {});
  const { segments } = await planRestore(place, null, within());
  await shipper.ship({ ...request, upTo, end: wal.at }, within());
  await checkArchive(place, "a", upTo, Date.now() + hour, within());
  const [last] = segments;
  assert.ok(last);
  const bytes = await readArchived(place, last, segment, within());
  assert.ok(bytes.equals(wal.bytes.subarray(segment, 2 * segment)));
});

test("the first segment of a timeline is not archived before a standby has received all of it", async () => {
  const place = placeIn();
  const wal = new MadeWal();
  wal.fill(4 * page);
  wal.bytes.fill(0, segment + page, segment + 3 * page);
  const request = { place, upTo: null, end: wal.at, timeline: 1, writer };
  const shipped = new WalShipper(memberWith(wal), () => noon).ship(request, within());
  await assert.rejects(shipped, /no member has written its WAL/);
  assert.deepEqual(await place.list("wal/", within()), []);
});

test("WAL that only a lost member had becomes a gap after a delay, and archiving continues", async () => {
  const lost = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  await once(lost, "listening");
  const { port } = lost.address() as AddressInfo;
  const wal = new MadeWal();
  wal.fill(4 * segment);
  const server = memberWith(wal, [{ name: "pg-b", address: { host: "127.0.0.1", port } }]);
  rmSync(join(server.dataDir, "pg_wal", walName(1, 2 * segment, 3 * segment, segment)));
  let now = noon;
  const shipper = new WalShipper(server, () => now);
  const upTo = { timeline: id, position: 2 * segment };
  const place = placeIn();
  await addTimeline(place, id);
  const ship = () => shipper.ship({ place, upTo, end: wal.at, timeline: 1, writer }, within());
  try {
    await assert.rejects(ship(), /cannot reach/);
    now += hour / 12;
    await assert.rejects(ship(), /cannot reach/);
    now += hour / 12;
    assert.deepEqual((await ship()).gap, { from: 2 * segment, to: 3 * segment });
  } finally {
    lost.close();
  }
});

test("a disk that is unmounted while an agent runs is detected, and nothing is written to its path", async () => {
  const base = mkdtempSync(join(root, "disk-"));
  const place = new PackedObjects(new DirectoryObjects(base, "orders-db"));
  const wal = new MadeWal();
  wal.commit(noon);
  const shipper = new WalShipper(memberWith(wal), () => noon);
  const request = { place, end: wal.at, timeline: 1, writer };
  const { upTo } = await shipper.ship({ ...request, end: wal.at - 8, upTo: null }, within());
  renameSync(base, `${base}.away`);
  mkdirSync(base);
  await assert.rejects(shipper.ship({ ...request, upTo }, within()), /was mounted or unmounted meanwhile/);
  await assert.rejects(shipper.ship({ ...request, upTo }, within()), /has lost its archived data/);
  assert.deepEqual(readdirSync(base), []);
  rmSync(base, { recursive: true });
  renameSync(`${base}.away`, base);
  await assert.rejects(shipper.ship({ ...request, upTo }, within()), /was mounted or unmounted meanwhile/);
  assert.equal((await shipper.ship({ ...request, upTo }, within())).isComplete, true);
});

test("a restore stops and changes nothing in a directory that it did not create", async () => {
  const folder = mkdtempSync(join(root, "theirs-"));
  mkdirSync(join(folder, "data"));
  const request = { folder, plan: {} } as unknown as Parameters<typeof restoreFromArchive>[0];
  await assert.rejects(
    restoreFromArchive(request, within()),
    /is not empty, and was not created by a restore/,
  );
  assert.deepEqual(readdirSync(folder), ["data"]);
});

test("a recovery waits for a slow destination as long as the feed is alive", async () => {
  const feed = new WalFeed(mkdtempSync(join(root, "feed-")), findOsUser(undefined));
  const name = "000000010000000000000001";
  const objects = [{ stored: name, from: segment, to: 2 * segment }];
  const segments = [{ name, begin: segment, end: 2 * segment, objects, storedAt: 0 }];
  const plan = { segments, segmentBytes: segment, histories: new Map() } as unknown as RestorePlan;
  await feed.prepare(plan);
  const stop = new AbortController();
  const slow = { get: () => pause(60_000, null, { signal: stop.signal }) } as unknown as Objects;
  const running = assert.rejects(feed.run(slow, plan, () => undefined, stop.signal));
  // Pauses take no time, and the segment arrives after 7,000 of them: 140 s. Every 2,000th lets the feed run.
  const script = `sleep() {
      count=$((count + 1))
      [ $((count % 2000)) != 0 ] || until [ -e alive ]; do command sleep 0.01; done
      [ $count != 7000 ] || touch ${name}
    }
    . "$0"`;
  const args = ["-c", script, "./fetch", name, "fetched"];
  await promisify(execFile)("sh", args, { cwd: feed.folder, timeout: 30_000 }).finally(() => stop.abort());
  await running;
  assert.ok(existsSync(join(feed.folder, "fetched")));
});

const day = 24 * hour;

/** A base backup every `everyMs` from `noon` on, each at the start of its own WAL segment, which has one later commit. */
async function archiveWith(count: number, everyMs: number) {
  const place = placeIn();
  const wal = new MadeWal();
  await addTimeline(place, id);
  for (let n = 0; n < count; n++) {
    const [begin, takenAt] = [Math.max(wal.at, segment + 40), noon + n * everyMs];
    wal.fill(100);
    await addBackup(place, `b${n}`, { begin, end: wal.at, takenAt, endedAt: takenAt + 1000 });
    wal.commit(takenAt + hour);
    wal.fill(segment);
  }
  await addWal(place, id, wal);
  const list = place.list.bind(place);
  place.list = async (...args) =>
    (await list(...args)).map((object) => {
      const number = Number.parseInt(/\/[0-9A-F]{16}([0-9A-F]{8})/.exec(object.name)?.[1] ?? "0", 16);
      return { ...object, storedAt: noon + number * everyMs };
    });
  return place;
}

test("monthly backups stay restorable without the WAL between them, until their months have passed", async () => {
  const place = await archiveWith(12, 7 * day);
  const now = noon + 78 * day;
  const names = (backups: readonly ArchivedBackup[]) => backups.map(({ name }) => name).join();
  // A longer retention period does not bring the removed WAL back.
  for (const keepMs of [2 * day, 2 * day, 100 * day])
    assert.equal(names(await pruneArchive(place, keepMs, now, within(), 2)), "b10,b11");
  const { backups } = await readCatalogue(place, within());
  assert.equal(names(backups), "b0,b5,b9,b10,b11");
  for (const { name, endedAt } of backups)
    assert.equal((await planRestore(place, endedAt, within())).backup.name, name);
  assert.equal((await place.list(`wal/${id}/`, within())).length, 8);
  assert.deepEqual((await verifyArchive(place, () => undefined, within())).damages, []);

  await pruneArchive(place, 2 * day, now, within(), 1);
  assert.equal(names((await readCatalogue(place, within())).backups), "b5,b9,b10,b11");
  assert.equal((await place.list(`wal/${id}/`, within())).length, 6);
});

test("a restore in place from a monthly backup keeps the later ones, and the WAL of the new timeline", async () => {
  const place = await archiveWith(12, 7 * day);
  const now = noon + 78 * day;
  await pruneArchive(place, 2 * day, now, within(), 2);
  const [restored, fork] = ["7-00000002-b", formatLsn(segment + 1000)];
  await addTimeline(place, restored, {
    timeline: 2,
    parent: id,
    history: `1\t${fork}\tbefore LSN ${fork}\n`,
    startedAt: now,
  });
  const wal = new MadeWal();
  wal.fill(4 * segment);
  await addWal(place, restored, wal, [], 2);
  assert.deepEqual(await pruneArchive(place, 2 * day, now, within(), 2), []);
  assert.equal((await place.list(`wal/${restored}/`, within())).length, 5);
  assert.equal((await planRestore(place, noon + 35 * day + 1000, within())).backup.name, "b5");
});

test("a time whose WAL was removed after a monthly backup is refused, also before a major upgrade", async () => {
  const place = await archiveWith(9, 7 * day);
  const [upgraded, at, wal] = ["8-00000001-a", noon + 72 * day, new MadeWal()];
  wal.fill(segment);
  await addTimeline(place, upgraded, { major: 16, startedAt: at });
  await addBackup(place, "new", { systemId: "8", major: 16, takenAt: at, endedAt: at + 1000 });
  await addWal(place, upgraded, wal);
  await pruneArchive(place, 2 * day, noon + 78 * day, within(), 2);
  for (const days of [60, 20])
    await assert.rejects(planRestore(place, noon + days * day, within()), {
      code: "HOLDFAST_RESTORE_IMPOSSIBLE",
    });
  assert.equal((await planRestore(place, noon + 35 * day + 1000, within())).backup.name, "b5");
});

test("a monthly backup stays restorable and intact after an in-place restore to a time just after it", async () => {
  const place = placeIn();
  await restoredInPlace(place);
  const { history = "" } = (await readCatalogue(place, within())).timelines.get("7-00000002-b") ?? {};
  await place.put("wal/7-00000002-b/00000002.history", Buffer.from(history), within());
  const [begin, at, wal] = [3 * segment, noon + 7 * day, new MadeWal()];
  wal.fill(3 * segment);
  await addWal(place, "7-00000002-b", wal, [1, 2], 2);
  await addBackup(place, "b", { timeline: 2, begin, end: begin + 100, takenAt: at, endedAt: at + 1000 });
  const list = place.list.bind(place);
  place.list = async (...args) =>
    (await list(...args)).map((one) =>
      one.name.startsWith(`wal/${id}/`) ? { ...one, storedAt: noon + 9000 } : one,
    );
  await pruneArchive(place, day, at + 2 * day, within(), 2);
  assert.deepEqual(
    await Promise.all([
      planRestore(place, noon + 1000, within()).then(({ backup }) => backup.name, String),
      verifyArchive(place, () => undefined, within()).then(({ damages }) => damages),
    ]),
    ["a", []],
  );
});

test("the routine check downloads the record of one backup", async (t) => {
  const place = await archiveWith(3, day);
  const get = t.mock.method(place, "get");
  assert.equal(await checkArchive(place, "b2", { timeline: id, position: 4 * segment }, noon, within()), "");
  assert.deepEqual(get.mock.calls.map((call) => call.arguments[0]).toSorted(), [
    "backups/b2.json",
    `timelines/${id}.json`,
  ]);
});

/**
 * Simulates 30 days of a terabyte, and returns the most base backups that were stored at once, including a running one.
 * One segment stands for the WAL of a day. After each pruning, it plans restores across the retention period.
 */
async function peakBackups(policy: ArchivePolicy, walBytesPerDay: number): Promise<number> {
  const [place, wal, hours] = [placeIn(), new MadeWal(34), 30 * 24];
  const backupHours = Math.ceil(1e12 / defaultRates.copy / 3600);
  const timeOf = (at: number) => noon + at * hour;
  const positions = Array.from({ length: hours + 24 }, (_, at) => {
    wal.commit(timeOf(at));
    wal.fill(2600);
    return wal.at;
  });
  await addTimeline(place, id);
  await addWal(place, id, wal);
  const prune = async (at: number) => {
    const kept = await pruneArchive(place, policy.keepMs, timeOf(at), within());
    for (let to = Math.max(backupHours, at - policy.keepMs / hour); to <= at; to += 24)
      assert.ok((await planRestore(place, timeOf(to), within())).isProven);
    return kept;
  };
  let last: ArchivedBackup | undefined;
  let peak = 0;
  for (let at = 0; at <= hours; at++) {
    if (last) {
      const position = last.end + (walBytesPerDay * (timeOf(at) - last.takenAt)) / day;
      const record = { upTo: { timeline: id, position }, backups: { first: last, last } };
      if (backupDueAfter(record as unknown as ArchiveRecord, timeOf(at), policy) <= last.takenAt) continue;
    }
    peak = Math.max(peak, (await prune(at)).length + 1);
    const start = { begin: positions[at] ?? 0, takenAt: timeOf(at), bytes: 1e12 };
    at += backupHours;
    await addBackup(place, String(start.takenAt), {
      ...start,
      end: positions[at - 1] ?? 0,
      endedAt: timeOf(at),
    });
    last = (await prune(at)).at(-1);
  }
  return peak;
}

thoroughTest(
  "a terabyte with 2 % daily change needs a quarter of the base backups of a daily schedule",
  { timeout: 300_000 },
  async () => {
    assert.equal(await peakBackups(newArchivePolicy("backupEvery: 1d"), 20e9), 16);
    // With full-page writes, the WAL may be several times the size of the change.
    for (const walBytes of [20e9, 60e9]) assert.equal(await peakBackups(newArchivePolicy(), walBytes), 4);
    assert.equal(await peakBackups(newArchivePolicy("restoreWithin: 5h"), 20e9), 4);
  },
);
