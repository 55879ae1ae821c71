/** How much data a bulk copy may write before the disk has flushed it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { unpacedBytes, WritePacer } from "../../../../src/adapters/postgres/server/storage/write-pacer.ts";

const megabyte = 2 ** 20;

/** Copies equal files, and returns the most bytes that were unsynced at once. */
async function backlogOf(files: number, megabytesEach: number): Promise<number> {
  const pacer = new WritePacer();
  let [closed, most] = [0, 0];
  for (let left = files; left > 0; left--) {
    let open = 0;
    const file = {
      async datasync() {
        open = 0;
      },
    };
    for (let written = 0; written < megabytesEach; written++) {
      open += megabyte;
      most = Math.max(most, closed + open);
      await pacer.afterWrite(file, megabyte);
    }
    await pacer.beforeClose(file);
    closed += open;
  }
  return most;
}

test("the unflushed data of a large copy stays bounded, with few files or with many", async () => {
  assert.ok((await backlogOf(2, 1024)) <= unpacedBytes + 8 * megabyte);
  assert.ok((await backlogOf(700, 3)) <= unpacedBytes + 8 * megabyte);
});

test("a small copy never waits for its disk", async () => {
  assert.equal(await backlogOf(3, 16), 48 * megabyte);
});
