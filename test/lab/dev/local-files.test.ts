/** Which of a service's files a drill reports, and which of them fail it. */
import assert from "node:assert/strict";
import { mkdirSync, utimesSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { filesWrittenSince, namesPattern } from "../../../src/lab/dev/local-files.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

test("logs, caches, old files and declared paths are not reported", () => {
  const root = temporaryDirectory();
  const noise = [
    "app/__pycache__/a.pyc",
    "log/a",
    "tmp/pids/a",
    "celery.pid",
    ".next/a",
    "var/cache/a",
    "a.log",
  ];
  for (const path of [...noise, "old.js", "media/a/1.png", "thumbnails/1.png", "beat.db"]) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), "");
  }
  utimesSync(join(root, "old.js"), 1, 1);
  const found = (...ignored: string[]) =>
    filesWrittenSince(root, 2000, ignored)
      .map(({ path }) => path)
      .sort();
  assert.deepEqual(found(), ["beat.db", "media/a/1.png", "thumbnails/1.png"]);
  assert.deepEqual(found("./thumbnails/", "*.db"), ["media/a/1.png"]);
  assert.deepEqual(found(join(root, "media/a"), "**/*.db"), ["thumbnails/1.png"]);
  assert.deepEqual(found("."), []);
});

test("rows are searched only for distinctive names", () => {
  const pattern = (...paths: string[]) => namesPattern(paths.map((path) => ({ path, at: 0 })));
  assert.equal(pattern("index.html", "a/1"), null);
  assert.equal(
    pattern("media/avatars/7.png", "media/photo+(1).jpeg"),
    "avatars/7\\.png|photo\\+\\(1\\)\\.jpeg",
  );
});
