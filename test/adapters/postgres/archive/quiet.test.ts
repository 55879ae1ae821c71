/** The archive of a database that writes one small row every five seconds. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { checkArchive } from "../../../../src/adapters/postgres/archive/routine-check.ts";
import { readArchived, segmentsFrom } from "../../../../src/adapters/postgres/archive/segments.ts";
import { WalUploader } from "../../../../src/adapters/postgres/archive/wal-upload.ts";
import type { Server } from "../../../../src/adapters/postgres/server/server.ts";
import { rangeToStore, segmentName, walName } from "../../../../src/core/archive/layout.ts";
import type { Objects } from "../../../../src/ports/objects.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";
import { thoroughTest } from "../../../thorough.ts";
import { MemoryObjects } from "../../objects/memory-objects.ts";

const root = temporaryDirectory();

const { signal } = new AbortController();
const id = "7-00000001-a";
const segmentBytes = 2 ** 24;
const pageBytes = 8192;
/** With its share of the checkpoints. */
const rowBytes = 184;
const rowEveryMs = 5000;
const rowsPerDay = 17_280;
const lineage = [{ id, timeline: 1, begin: 0, end: Number.POSITIVE_INFINITY }];
/** As releases up to 0.6.0 store WAL. */
const unmerged = (from: number, to: number) => ({ from, to });

/** A member with the WAL of `rows` rows, from position 0 on, and a bucket with a base backup but no WAL. */
async function quietDatabase(rows: number) {
  const wal = Buffer.alloc(Math.ceil((rows * rowBytes) / segmentBytes) * segmentBytes);
  for (let at = 0; at < rows * rowBytes; at += 8) wal.writeUInt32LE(at + 1, at);
  for (let at = 0; at < rows * rowBytes; at += pageBytes) wal.writeBigUInt64LE(BigInt(at), at + 8);
  const dataDir = mkdtempSync(join(root, "member-"));
  mkdirSync(join(dataDir, "pg_wal"));
  for (let at = 0; at < wal.length; at += segmentBytes)
    writeFileSync(
      join(dataDir, "pg_wal", segmentName(1, at, segmentBytes)),
      wal.subarray(at, at + segmentBytes),
    );
  const bucket = new MemoryObjects();
  const record = (fields: object) => Buffer.from(JSON.stringify({ schema: 1, ...fields }));
  await bucket.put(`timelines/${id}.json`, record({ timeline: 1, history: "", parent: null, segmentBytes }));
  await bucket.put("backups/a.json", record({ begin: 0, files: [] }));
  const uploader = new WalUploader({ dataDir } as Server, () => bucket.now);
  const writeOnly = { title: bucket.title, put: bucket.put.bind(bucket) } as unknown as Objects;
  let upTo = { timeline: id, position: 0 };
  return {
    bucket,
    async ship(count: number) {
      for (let row = 0; row < count; row++, bucket.now += rowEveryMs) {
        const end = upTo.position + rowBytes;
        ({ upTo } = await uploader.upload(writeOnly, upTo, end, { timeline: 1, segmentBytes }, true, signal));
      }
    },
    /** Stores the parts that `rangeOf` chooses, without reading the member's files. */
    async store(count: number, rangeOf: typeof rangeToStore) {
      for (let row = 0; row < count; row++) {
        const { from, to } = rangeOf(upTo.position, upTo.position + rowBytes, segmentBytes);
        await bucket.put(`wal/${id}/${walName(1, from, to, segmentBytes)}.zst`, wal.subarray(from, to));
        upTo = { ...upTo, position: to };
      }
    },
    check: (now: number) => checkArchive(bucket, "a", upTo, now, signal),
    plan: () => segmentsFrom(bucket, lineage, 0, segmentBytes, signal),
    /** Compares the archived WAL with the member's, and returns how many objects it read. */
    async restore() {
      const { segments, gap } = await this.plan();
      assert.deepEqual([segments.at(-1)?.end, gap], [upTo.position, null]);
      const before = bucket.gets;
      for (const segment of segments) {
        const { begin, end } = segment;
        const bytes = await readArchived(bucket, segment, segmentBytes, signal);
        assert.ok(bytes.subarray(0, end - begin).equals(wal.subarray(begin, end)));
      }
      return bucket.gets - before;
    },
  };
}

test("UPLOAD-1: a restore reads few of the parts that write-only credentials have stored", async () => {
  const database = await quietDatabase(1500);
  await database.ship(1500);
  assert.equal((await database.bucket.list("wal/")).length, 1500);
  assert.ok((await database.restore()) < 96);
});

thoroughTest(
  "after 30 days without a deletion, a restore reads fewer than 200 objects",
  { timeout: 300_000 },
  async () => {
    const database = await quietDatabase(30 * rowsPerDay);
    await database.store(30 * rowsPerDay, rangeToStore);
    assert.ok((await database.restore()) < 200);
  },
);

test("the routine check removes a part once its replacement is two minutes old", async () => {
  const database = await quietDatabase(501);
  await database.store(500, unmerged);
  database.bucket.now = 600_000;
  await database.ship(1);
  for (const [ageMs, left] of [
    [119_000, 501],
    [120_000, 1],
  ] as const) {
    assert.equal(await database.check(600_000 + ageMs), "");
    assert.equal((await database.bucket.list("wal/")).length, left);
  }
  assert.equal(await database.restore(), 1);
});

test("the routine check gives up at a bucket that refuses deletions", async (t) => {
  const database = await quietDatabase(500);
  await database.ship(500);
  const remove = t.mock.method(database.bucket, "remove", async () => false);
  assert.equal(await database.check(Number.POSITIVE_INFINITY), "");
  assert.equal(remove.mock.callCount(), 16);
});

test("a restore continues when the parts that it planned with are replaced by a longer one", async () => {
  const database = await quietDatabase(101);
  await database.store(100, unmerged);
  const [segment] = (await database.plan()).segments;
  assert.ok(segment);
  const read = async () =>
    (await readArchived(database.bucket, segment, segmentBytes, signal)).subarray(0, segment.end);
  const before = await read();
  await database.ship(1);
  await database.check(Number.POSITIVE_INFINITY);
  assert.equal((await database.bucket.list("wal/")).length, 1);
  assert.ok(before.equals(await read()));
});

test("UPLOAD-2: an idle database keeps the beginning of its segment when the bucket expires old objects", async () => {
  const database = await quietDatabase(11);
  await database.ship(10);
  for (const { name } of await database.bucket.list("wal/")) await database.bucket.remove(name);
  database.bucket.now += rowsPerDay * rowEveryMs;
  await database.ship(1);
  assert.equal(await database.restore(), 1);
});

test("a missing part of the last segment is a gap, and not the end of the archive", async () => {
  const database = await quietDatabase(10);
  await database.store(10, unmerged);
  await database.bucket.remove((await database.bucket.list("wal/"))[5]?.name ?? "");
  const { segments, gap } = await database.plan();
  assert.deepEqual([segments.at(-1)?.end, gap?.code], [5 * rowBytes, "HOLDFAST_ARCHIVE_DAMAGED"]);
});

test("89,000 parts of an earlier release are read 16 at a time", async () => {
  const database = await quietDatabase(89_000);
  await database.store(89_000, unmerged);
  assert.deepEqual([await database.restore(), database.bucket.inFlightMax], [89_000, 16]);
});

test("a restore downloads many parts only once, and may change the bytes that it gets", async () => {
  const database = await quietDatabase(1000);
  await database.store(1000, unmerged);
  const [segment] = (await database.plan()).segments;
  assert.ok(segment);
  const read = () => readArchived(database.bucket, { ...segment }, segmentBytes, signal);
  for (let count = 0; count < 3; count++) {
    const bytes = await read();
    assert.equal(bytes[0], 1);
    bytes.fill(0);
  }
  assert.equal(database.bucket.gets, 1000);
});

test("no part is requested after the signal has aborted", async () => {
  const database = await quietDatabase(1000);
  await database.store(1000, unmerged);
  const [segment] = (await database.plan()).segments;
  assert.ok(segment);
  const stop = new AbortController();
  const reading = readArchived(database.bucket, segment, segmentBytes, stop.signal);
  stop.abort();
  await assert.rejects(reading, { name: "AbortError" });
  assert.equal(database.bucket.gets, 16);
});
