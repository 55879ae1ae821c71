/** UPLOAD-3: a backlog is uploaded in parallel, and segments that are still on their way are no damage. */
import assert from "node:assert/strict";
import { mkdirSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { settledSegmentsFrom } from "../../../../src/adapters/postgres/archive/segments.ts";
import { WalUploader } from "../../../../src/adapters/postgres/archive/wal-upload.ts";
import type { Server } from "../../../../src/adapters/postgres/server/server.ts";
import { segmentName, walName } from "../../../../src/core/archive/layout.ts";
import type { Objects } from "../../../../src/ports/objects.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";
import { MemoryObjects } from "../../objects/memory-objects.ts";

const id = "7-00000001-a";
const segmentBytes = 4 * 2 ** 20;
const nameOf = (index: number) =>
  `wal/${id}/${walName(1, index * segmentBytes, (index + 1) * segmentBytes, segmentBytes)}`;

test("uploads run at most a window ahead of a segment that is not stored, and its failure fails the call", {
  timeout: 30_000,
}, async (t) => {
  const dataDir = temporaryDirectory(t);
  mkdirSync(join(dataDir, "pg_wal"));
  for (let index = 0; index < 40; index++) {
    const file = join(dataDir, "pg_wal", segmentName(1, index * segmentBytes, segmentBytes));
    writeFileSync(file, "");
    truncateSync(file, segmentBytes);
  }
  for (const { segments, uploadsMax, window } of [
    { segments: 40, uploadsMax: 16, window: 16 },
    { segments: 40, uploadsMax: undefined, window: 2 },
    { segments: 16, uploadsMax: 16, window: 1 },
  ]) {
    const slow = 14;
    let [started, fail] = [0, () => {}];
    const failure = new Promise((_, reject) => {
      fail = () => reject(new RangeError());
    });
    const put = async (name: string) => {
      if (++started === slow + window) fail();
      return name === nameOf(slow) ? failure : "stored";
    };
    const place = { title: "bucket", uploadsMax, put } as unknown as Objects;
    const uploader = new WalUploader({ dataDir } as Server, () => 0);
    await assert.rejects(
      uploader.upload(
        place,
        { timeline: id, position: 0 },
        segments * segmentBytes,
        { timeline: 1, segmentBytes },
        true,
        t.signal,
      ),
      RangeError,
    );
    assert.equal(started, slow + window);
  }
});

test("a gap among the newest segments counts only if it stays", async (t) => {
  const settle = async (arriving: readonly number[]) => {
    const bucket = new MemoryObjects();
    const store = (indexes: readonly number[]) =>
      Promise.all(indexes.map((index) => bucket.put(`${nameOf(index)}.zst`, Buffer.alloc(1))));
    await store([0, 2]);
    const settled = settledSegmentsFrom(
      bucket,
      [{ id, timeline: 1, begin: 0, end: Number.POSITIVE_INFINITY }],
      0,
      segmentBytes,
      t.signal,
    );
    await new Promise(setImmediate);
    await store(arriving);
    const { segments, gap } = await settled;
    return [segments.map(({ begin }) => begin / segmentBytes), gap?.code];
  };
  assert.deepEqual(await Promise.all([settle([1, 3, 5]), settle([3])]), [
    [[0, 1, 2, 3], undefined],
    [[0], "HOLDFAST_ARCHIVE_DAMAGED"],
  ]);
});
