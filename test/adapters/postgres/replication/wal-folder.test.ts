/** The files of a copy of the WAL. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { WalDirectory } from "../../../../src/adapters/postgres/wal-copy/wal-directory.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const segmentBytes = 2 ** 20;

test("WALCOPY-1: WAL that did not fit on the disk counts as missing", (t) => {
  const path = temporaryDirectory(t);
  const source = import.meta.resolve("../../../../src/adapters/postgres/wal-copy/wal-directory.ts");
  const program = `
    const { WalDirectory } = await import(${JSON.stringify(source)});
    const folder = await WalDirectory.empty(${JSON.stringify(path)}, ${segmentBytes}, 0);
    const code = await folder.append(Buffer.alloc(500_000, 1)).then(() => "", (error) => error.code);
    console.log(JSON.stringify({ code, end: folder.end }));`;
  // A file size limit causes a partial write, as a full disk does.
  const limited = ["-c", 'ulimit -f 100 && exec "$0" "$@"', process.execPath];
  const { stdout, stderr } = spawnSync("sh", [...limited, "--input-type=module", "-e", program], {
    encoding: "utf8",
  });
  const size = readdirSync(path).reduce((sum, name) => sum + statSync(join(path, name)).size, 0);
  assert.ok(0 < size && size < 500_000, stderr);
  assert.deepEqual(JSON.parse(stdout), { code: "EFBIG", end: size });
});

test("a WAL copy keeps the segment before a member's last one, where its last record may begin", async (t) => {
  const folder = await WalDirectory.empty(temporaryDirectory(t), segmentBytes, 0);
  await folder.append(Buffer.alloc(4.5 * segmentBytes, 1));
  await folder.removeBefore(3 * segmentBytes + 100);
  assert.equal(folder.begins, 2 * segmentBytes);
  assert.equal(folder.read(2 * segmentBytes, 10).length, 10);
  await folder.close();
});
