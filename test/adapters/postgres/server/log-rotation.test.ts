/** The retention of a server's rotated logs. */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync, statSync, truncateSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { rotateLogIfLarge } from "../../../../src/adapters/postgres/server/process/log-rotation.ts";

for (const [reason, day, bytes] of [
  ["age", "2026-01-01", 1],
  ["size", "2026-05-01", 2 ** 30],
] as const)
  test(`rotation keeps earlier logs and the files of others, and removes the oldest for its ${reason}`, (t) => {
    const root = mkdtempSync(join(tmpdir(), "holdfast-logs-"));
    t.after(() => rmSync(root, { recursive: true }));
    const add = (name: string, date: string, size = 1) => {
      writeFileSync(join(root, name), "");
      truncateSync(join(root, name), size);
      utimesSync(join(root, name), new Date(date), new Date(date));
    };
    add("log", "2026-06-02", 8 * 2 ** 20 + 1);
    add("log.1", "2026-06-01");
    add("log.20260101T000000Z", day, bytes);
    add("log.saved", "2020-01-01");
    rotateLogIfLarge(join(root, "log"));
    assert.deepEqual(readdirSync(root).sort(), ["log", "log.1", "log.20260601T000000Z", "log.saved"]);
    assert.equal(statSync(join(root, "log")).size, 0);
  });
