/** Backup retention, and the parsing of backup manifests. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  backupName,
  backupsToPrune,
  removeBackup,
} from "../../../src/adapters/postgres/backup/backup-directory.ts";
import { FileChecksum, readManifest } from "../../../src/adapters/postgres/backup/manifest.ts";
import type { StoredBackup } from "../../../src/core/model/database/backup.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

/** Only the verdict is checked: `passed`, `failed`, `untested` or `unreadable`. */
type State = "passed" | "failed" | "untested" | "unreadable";

function shelf(states: readonly (readonly [State, testedAt: number])[]): readonly StoredBackup[] {
  return states.map(
    ([state, testedAt], index) =>
      ({
        name: backupName(index * 86_400_000),
        folder: "",
        record: state === "unreadable" ? null : { schema: 1 },
        test: state === "passed" || state === "failed" ? { schema: 1, outcome: state, testedAt } : null,
      }) as StoredBackup,
  );
}

test("backup names sort chronologically", async () => {
  assert.equal(backupName(Date.parse("2026-11-22T02:30:00.999Z")), "20261122T023000Z");
  await fc.assert(
    fc.property(fc.integer({ min: 0, max: 4e12 }), fc.integer({ min: 0, max: 4e12 }), (a, b) => {
      assert.equal(backupName(a) <= backupName(b), Math.floor(a / 1000) <= Math.floor(b / 1000));
    }),
  );
});

test("retention keeps the newest, the last passing, the last tested and any unreadable backups (SHELF-3)", async () => {
  const states = fc.tuple(
    fc.constantFrom<State>("passed", "failed", "untested", "unreadable"),
    fc.integer({ min: 1, max: 20 }),
  );
  await fc.assert(
    fc.property(fc.array(states, { maxLength: 12 }), fc.integer({ min: 1, max: 5 }), (all, keep) => {
      const kept = shelf(all);
      const going = new Set(backupsToPrune(kept, keep));
      const whole = kept.filter(({ record }) => record !== null);
      assert.ok(whole.slice(-keep).every((one) => !going.has(one)));
      assert.ok(kept.every((one) => one.record !== null || !going.has(one)));
      const proven = whole.findLast((one) => one.test?.outcome === "passed");
      assert.ok(!proven || !going.has(proven));
      const testedAt = (one: StoredBackup) => one.test?.testedAt ?? 0;
      const lastTest = Math.max(0, ...whole.map(testedAt));
      assert.ok(lastTest === 0 || whole.some((one) => testedAt(one) === lastTest && !going.has(one)));
      const stays = whole.length - going.size;
      assert.ok(Math.min(keep, whole.length) <= stays && stays <= keep + 2);
    }),
  );
});

test("removing a backup preserves files that an operator added to it", async (t) => {
  const folder = temporaryDirectory(t);
  const name = "20261122T023000Z";
  mkdirSync(join(folder, name, "data"), { recursive: true });
  for (const file of ["backup.json", "test.json", "why we keep it.txt"])
    writeFileSync(join(folder, name, file), "{}");
  await removeBackup(folder, name);
  assert.deepEqual(readdirSync(folder), [`${name}.kept`]);
  assert.deepEqual(readdirSync(join(folder, `${name}.kept`)), ["why we keep it.txt"]);
});

function manifest(files: string, change: (text: string) => string = (text) => text): Buffer {
  const lines = change(
    `{ "PostgreSQL-Backup-Manifest-Version": 1,\n"Files": [\n${files}],\n"WAL-Ranges": [\n{ "Timeline": 2, "Start-LSN": "0/2000028", "End-LSN": "0/2000100" }\n],\n`,
  );
  return Buffer.from(`${lines}"Manifest-Checksum": "${createHash("sha256").update(lines).digest("hex")}"}\n`);
}

test("a PostgreSQL manifest is parsed, including encoded file names", () => {
  const { files, wal } = readManifest(
    manifest(
      '{ "Path": "base/1/2", "Size": 5, "Checksum-Algorithm": "CRC32C", "Checksum": "0a1b2c3d" },\n{ "Encoded-Path": "78", "Size": 0 }\n',
    ),
  );
  assert.deepEqual(files, [
    { path: "base/1/2", bytes: 5, algorithm: "CRC32C", checksum: "0a1b2c3d" },
    { path: "x", bytes: 0, algorithm: "NONE", checksum: "" },
  ]);
  assert.deepEqual(wal, [{ timeline: 2, begin: 0x2000028, end: 0x2000100 }]);
});

test("an unsupported manifest is rejected with the reason", () => {
  const files = '{ "Path": "x", "Size": 5, "Checksum-Algorithm": "MD5", "Checksum": "00" }\n';
  assert.throws(() => readManifest(manifest(files)), /unknown kind of checksum: MD5/);
  assert.throws(
    () => readManifest(manifest("", (text) => text.replace('Version": 1', 'Version": 3'))),
    /version 3/,
  );
});

test("any alteration or truncation of a manifest is detected", async () => {
  const good = manifest('{ "Path": "x", "Size": 5, "Checksum-Algorithm": "SHA256", "Checksum": "00" }\n');
  const closing = '"}\n'.length;
  const place = fc.integer({ min: 0, max: good.length - closing - 1 });
  await fc.assert(
    fc.property(place, fc.integer({ min: 1, max: 255 }), (at, by) => {
      const bad = Buffer.from(good);
      bad[at] = (bad[at] as number) ^ by;
      assert.throws(() => readManifest(bad), RangeError);
      assert.throws(() => readManifest(good.subarray(0, at)), RangeError);
    }),
  );
});

test("file checksums use the manifest's notation, however the file is chunked", () => {
  // RFC 3720 appendix B.4 gives 0xE3069283 for "123456789". A manifest lists its bytes in memory order.
  const sum = new FileChecksum("CRC32C");
  sum.update(Buffer.from("1234"));
  sum.update(Buffer.from("56789"));
  assert.equal(sum.hex(), "839206e3");
  const sha = new FileChecksum("SHA256");
  sha.update(Buffer.from("abc"));
  assert.equal(sha.hex(), createHash("sha256").update("abc").digest("hex"));
  assert.equal(new FileChecksum("NONE").hex(), "");
});
