/** The journal on real files: order, size limits and a full disk. */
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { gunzipSync } from "node:zlib";
import { FileJournal } from "../../../src/adapters/system/journal.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

test("lines keep their order across rotated files, and the oldest are removed", async (t) => {
  const path = join(temporaryDirectory(t), "journal");
  const journal = new FileJournal({ path, fileBytesMax: 1000, filesMax: 3 });
  const all: Promise<void>[] = [];
  for (let n = 0; n < 500; n += 1) {
    all.push(journal.append(JSON.stringify({ n })));
    if (n % 7 === 0) await all.at(-1);
  }
  await Promise.all(all);
  await journal.close();
  const files = [`${path}.2`, `${path}.1`, path];
  const text = files.map((file) => readFileSync(file, "utf8")).join("");
  const numbers = text
    .trimEnd()
    .split("\n")
    .map((line) => (JSON.parse(line) as { n: number }).n);
  assert.equal(numbers.at(-1), 499);
  assert.deepEqual(
    numbers,
    Array.from({ length: numbers.length }, (_, i) => 500 - numbers.length + i),
  );
  assert.equal(existsSync(`${path}.3`), false);
  assert.ok(text.length < 3 * 1200);
});

test("on a full disk, lines are dropped without an error, and a gap line records their number", async (t) => {
  const path = join(temporaryDirectory(t), "journal");
  symlinkSync("/dev/full", path);
  const journal = new FileJournal({ path });
  await journal.append("{}");
  await Promise.all([journal.append("{}"), journal.append("{}")]);
  assert.equal(journal.dropped, 3);
  assert.match(journal.problem, /ENOSPC/);
  rmSync(path);
  await journal.append(`{"kind":"beat"}`);
  assert.equal(journal.problem, "");
  await journal.close();
  const lines = readFileSync(path, "utf8").split("\n").filter(Boolean);
  assert.deepEqual(lines, [`{"kind":"journal-gap","dropped":3}`, `{"kind":"beat"}`]);
});

test("a partial line from the previous process stays a separate line", async (t) => {
  const folder = temporaryDirectory(t);
  const path = join(folder, "journal");
  writeFileSync(path, `{"n":1}\n{"n":`);
  const journal = new FileJournal({ path });
  await journal.append(`{"n":2}`);
  await journal.close();
  await journal.append(`{"n":3}`);
  assert.equal(journal.dropped, 1);
  assert.equal(readFileSync(path, "utf8"), `{"n":1}\n{"n":\n{"n":2}\n`);
  assert.deepEqual(readdirSync(folder), ["journal"]);
});

test("the queue of unwritten lines is bounded", async (t) => {
  const journal = new FileJournal({ path: join(temporaryDirectory(t), "journal"), waitingMax: 10 });
  await Promise.all(Array.from({ length: 25 }, () => journal.append("{}")));
  assert.equal(journal.dropped, 15);
  await journal.close();
});

test("rotated files are compressed, complete and in order, so the same space holds many times more", async (t) => {
  const folder = temporaryDirectory(t);
  const path = join(folder, "journal");
  const journal = new FileJournal({ path, fileBytesMax: 10_000, filesMax: 3, packed: true, gatherMs: 0 });
  for (let n = 0; n < 3000; n += 1) {
    const line = journal.append(JSON.stringify({ n, text: "the same again and again".repeat(4) }));
    if (n % 50 === 0) await line;
  }
  await journal.close();
  const ofFile = (name: string) => Number(/\.(\d+)\.gz$/.exec(name)?.[1] ?? 0);
  const names = readdirSync(folder).sort((a, b) => ofFile(b) - ofFile(a));
  const texts = names.map((name) => {
    const bytes = readFileSync(join(folder, name));
    return (name.endsWith(".gz") ? gunzipSync(bytes) : bytes).toString();
  });
  const numbers = texts
    .join("")
    .trimEnd()
    .split("\n")
    .map((line) => (JSON.parse(line) as { n: number }).n);
  assert.deepEqual(
    numbers,
    Array.from({ length: numbers.length }, (_, at) => 3000 - numbers.length + at),
  );
  assert.ok(100_000 < texts.join("").length, `${texts.join("").length} bytes of lines are kept`);
  const bytes = names.reduce((sum, name) => sum + readFileSync(join(folder, name)).length, 0);
  assert.ok(bytes <= 45_000, `in ${bytes} bytes`);
});
