/**
 * The path in a WAL record that creates a tablespace is removed wherever the record lies: within a page, across two
 * pages, or across two segments.
 */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { ConfinedWal } from "../../../../src/adapters/postgres/archive/confined-wal.ts";
import { confineWalIn, undoEditsIn } from "../../../../src/adapters/postgres/backup/wal-tablespaces.ts";
import { crc32c } from "../../../../src/adapters/postgres/replication/crc32c.ts";
import { readNewTablespace, readRecords } from "../../../../src/adapters/postgres/replication/wal-reader.ts";
import { segmentName } from "../../../../src/core/archive/layout.ts";
import type { Objects } from "../../../../src/ports/objects.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const pageBytes = 8192;
const segmentBytes = 2 * pageBytes;
const begins = [1, 2].map((number) => number * segmentBytes);
const path = "/srv/live/tablespace";

/** Two segments with a filler that ends at `offset`, the record, and one more record. */
function walWithRecordAt(offset: number): Buffer {
  const wal = Buffer.alloc(2 * segmentBytes);
  let [at, previous] = [0, 0];
  const beginPage = (continuedBytes: number) => {
    const isLong = at % segmentBytes === 0;
    wal.writeUInt16LE(0xd110, at);
    wal.writeUInt16LE((isLong ? 2 : 0) | (continuedBytes > 0 ? 1 : 0), at + 2);
    wal.writeBigUInt64LE(BigInt(segmentBytes + at), at + 8);
    wal.writeUInt32LE(continuedBytes, at + 16);
    at += isLong ? 40 : 24;
  };
  const add = (manager: number, data: Buffer) => {
    if (at % pageBytes === 0) beginPage(0);
    const record = Buffer.concat([Buffer.alloc(29), data]);
    record.writeUInt32LE(record.length, 0);
    record.writeBigUInt64LE(BigInt(previous), 8);
    record[17] = manager;
    record[24] = 254;
    record.writeUInt32LE(data.length, 25);
    record.writeUInt32LE(crc32c(record.subarray(0, 20), crc32c(record.subarray(24))), 20);
    previous = segmentBytes + at;
    for (const [index, byte] of record.entries()) {
      if (at % pageBytes === 0) beginPage(record.length - index);
      wal[at++] = byte;
    }
    at = Math.ceil(at / 8) * 8;
  };
  add(21, Buffer.alloc(offset - 40 - 29 - (pageBytes < offset ? 24 : 0), 5));
  add(5, Buffer.from(`oid!${path}\0`));
  add(21, Buffer.from(path));
  return wal;
}

/** Of each valid record, the path of the tablespace that it creates. */
function pathsIn(wal: Buffer): readonly (readonly string[])[] {
  const read = (lsn: number, length: number) => wal.subarray(lsn - segmentBytes, lsn - segmentBytes + length);
  return [...readRecords({ segmentBytes, read }, segmentBytes)].map(readNewTablespace);
}

const offsets = [pageBytes, segmentBytes].flatMap((end) =>
  [0, 8, 16, 24, 32, 40, 48, 56, 400].map((n) => end - n),
);
const segmentOf = (wal: Buffer, begin: number) => Buffer.from(wal.subarray(begin - segmentBytes, begin));

test("SCRATCH-1: tablespace paths are removed from archived segments in any read order, and each segment is downloaded once", async () => {
  for (const offset of offsets)
    for (const order of [
      [0, 1],
      [1, 0],
    ]) {
      const wal = walWithRecordAt(offset);
      assert.deepEqual(pathsIn(wal), [[], [path], []]);
      let downloads = 0;
      const get = async (name: string) => {
        downloads += 1;
        return segmentOf(wal, Number(name));
      };
      const segments = begins.map((begin) => ({
        name: "",
        begin,
        end: begin,
        storedAt: 0,
        objects: [{ stored: String(begin), from: begin, to: begin + segmentBytes }],
      }));
      const confined = new ConfinedWal({ get } as unknown as Objects, segments, segmentBytes);
      const read: Buffer[] = [];
      for (const index of order) read[index] = await confined.read(index, AbortSignal.timeout(5000));
      assert.deepEqual(pathsIn(Buffer.concat(read)), [[], [""], []], `at ${offset}`);
      assert.equal(downloads, 2);
    }
});

test("SCRATCH-1: tablespace paths are removed from the WAL in a base backup, and undoing that restores every byte", async (t) => {
  const walDir = temporaryDirectory(t);
  const fileOf = (begin: number) => join(walDir, segmentName(1, begin, segmentBytes));
  const onDisk = () => Buffer.concat(begins.map((begin) => readFileSync(fileOf(begin))));
  for (const offset of offsets) {
    const wal = walWithRecordAt(offset);
    for (const begin of begins) writeFileSync(fileOf(begin), segmentOf(wal, begin));
    await confineWalIn(walDir);
    assert.deepEqual(pathsIn(onDisk()), [[], [""], []], `at ${offset}`);
    const edits = [...onDisk().entries()]
      .map(([at, edited]) => ({ lsn: segmentBytes + at, original: wal[at] as number, edited }))
      .filter(({ original, edited }) => original !== edited);
    await undoEditsIn(walDir, edits);
    assert.ok(onDisk().equals(wal));
  }
});
