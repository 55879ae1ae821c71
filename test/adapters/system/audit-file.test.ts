/** A region's audit file: consistent after a crash, and bounded in size. */
import assert from "node:assert/strict";
import { appendFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { FileAuditCopy } from "../../../src/adapters/system/audit-file.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const line = (n: number) => `{"schema":1,"n":${n},"why":"${"x".repeat(80)}"}`;

test("a partial line left by a crash is discarded, and appending continues after the last complete line", async (t) => {
  const path = join(temporaryDirectory(t), "audit.jsonl");
  await new FileAuditCopy(path).append([line(1), line(2)]);
  appendFileSync(path, line(3).slice(0, 40));
  const again = new FileAuditCopy(path);
  assert.deepEqual(again.last, { n: 2, line: line(2) });
  await again.append([line(3)]);
  assert.deepEqual(await again.read(1, 10), [line(2), line(3)]);
});

test("the oldest entries are pruned first, pages are contiguous, and a damaged line keeps its position", async (t) => {
  const folder = temporaryDirectory(t);
  const path = join(folder, "audit.jsonl");
  // Sixteen files of 250 bytes: three lines each.
  const copy = new FileAuditCopy(path, 4000);
  for (let n = 1; n <= 100; n++) await copy.append([n === 95 ? line(n).replace('"n"', '"m"') : line(n)]);
  assert.equal(readdirSync(folder).length, 16);
  const all = await copy.read(0, 1000);
  assert.equal(all.at(-1), line(100));
  assert.ok(40 < all.length && all.length <= 48, `${all.length} lines`);
  const pages = [...(await copy.read(0, 20)), ...(await copy.read(100 - all.length + 20, 1000))];
  assert.deepEqual(pages, all);
  assert.equal(all.filter((one) => one.includes('"m":95')).length, 1);
  assert.equal(new FileAuditCopy(path, 4000).last?.n, 100);
});
