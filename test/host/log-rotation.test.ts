/** The retention of rotated logs. */
import assert from "node:assert/strict";
import {
  closeSync,
  openSync,
  readdirSync,
  statSync,
  truncateSync,
  utimesSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { keepLogRotated } from "../../src/cli/setup/background.ts";
import { rotateLogIfLarge } from "../../src/host/files/log-rotation.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

for (const [reason, day, bytes] of [
  ["age", "2026-01-01", 1],
  ["size", "2026-05-01", 2 ** 30],
] as const)
  test(`rotation keeps recent logs and unrelated files, and removes the oldest log when it exceeds the ${reason} limit`, (t) => {
    const root = temporaryDirectory(t);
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

test("holdfast.log is rotated only by the process that writes to it, which then writes from the start of the emptied file", (t) => {
  const root = temporaryDirectory();
  const [log, other] = [openSync(join(root, "holdfast.log"), "a"), openSync(join(root, "other"), "a")];
  t.after(() => {
    for (const descriptor of [log, other]) closeSync(descriptor);
  });
  truncateSync(join(root, "holdfast.log"), 9 * 2 ** 20);
  keepLogRotated(root, other);
  assert.deepEqual(readdirSync(root).sort(), ["holdfast.log", "other"]);
  keepLogRotated(root, log);
  writeSync(log, "next\n");
  const sizes = ["holdfast.log", "holdfast.log.1"].map((name) => statSync(join(root, name)).size);
  assert.deepEqual(sizes, [5, 9 * 2 ** 20]);
});
