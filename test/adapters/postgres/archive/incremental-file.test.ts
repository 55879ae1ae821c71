/** PostgreSQL's incremental files, applied in place. The full tier compares real ones with `pg_combinebackup`. */
import assert from "node:assert/strict";
import { open, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import * as fc from "fast-check";
import { IncrementalFile } from "../../../../src/adapters/postgres/replication/incremental-file.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const page = 8192;
const path = join(temporaryDirectory(), "16384");

function incrementalOf(validPages: number, pages: readonly number[]): Buffer {
  const numbers = Buffer.from(Uint32Array.of(0xd3ae1f0d, pages.length, validPages, ...pages).buffer);
  const header = Buffer.concat([numbers], pages.length === 0 ? 12 : page);
  return Buffer.concat([header, ...pages.map((number) => Buffer.alloc(page, 100 + number))]);
}

async function apply(bytes: Buffer, chunkBytes: number, size = bytes.length): Promise<void> {
  await using target = await open(path, "r+");
  const file = new IncrementalFile(target, size);
  for (let at = 0; at < bytes.length; at += at < 20 ? 5 : chunkBytes)
    await file.write(bytes.subarray(at, at + (at < 20 ? 5 : chunkBytes)));
}

test("each page comes from the incremental file, else from the valid part of the base, else is zero, also after an interruption", async () => {
  const cases = fc.record({
    baseHalfPages: fc.nat(16),
    validPages: fc.nat(8),
    pages: fc.subarray([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]),
    chunkBytes: fc.integer({ min: 3000, max: 40_000 }),
    interruptedAt: fc.nat(10 * page),
  });
  await fc.assert(
    fc.property(cases, async ({ baseHalfPages, validPages, pages, chunkBytes, interruptedAt }) => {
      await writeFile(path, Buffer.alloc((baseHalfPages * page) / 2, 1));
      const bytes = incrementalOf(validPages, pages);
      await apply(bytes.subarray(0, interruptedAt), chunkBytes, bytes.length);
      await apply(bytes, chunkBytes);
      const expected = Array.from({ length: Math.max(validPages, ...pages.map((one) => one + 1)) }, (_, at) =>
        Buffer.alloc(
          page,
          pages.includes(at) ? 100 + at : Number(at < validPages && at + 1 <= baseHalfPages / 2),
        ),
      );
      assert.ok(Buffer.concat(expected).equals(await readFile(path)));
    }),
    { numRuns: 50 },
  );
});

test("a file of another format changes nothing", async () => {
  await writeFile(path, "base");
  const bytes = incrementalOf(0, [1]);
  await assert.rejects(apply(bytes, page, bytes.length + page), RangeError);
  await assert.rejects(apply(Buffer.alloc(12), page), RangeError);
  assert.equal(await readFile(path, "utf8"), "base");
});
