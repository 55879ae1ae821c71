/** A restore test needs room for one copy, and stops before the disk is full. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { withReservedSpace } from "../../../../src/adapters/postgres/archive/space-guard.ts";

test("one copy fits on a disk that is 40 % full, and the work is aborted when the disk fills", async (t) => {
  const disk = { blocks: 1000, bavail: 600, bsize: 1 };
  const run = (work: (signal: AbortSignal) => Promise<unknown>) =>
    withReservedSpace("/data", 400, work, t.signal, async () => disk);
  assert.equal(await run(async () => "done"), "done");
  const filling = run((signal) => {
    disk.bavail = 49;
    return once(signal, "abort");
  });
  await assert.rejects(filling, { code: "HOLDFAST_RESTORE_IMPOSSIBLE" });
  disk.bavail = 499;
  await assert.rejects(
    run(async () => "done"),
    { code: "HOLDFAST_RESTORE_IMPOSSIBLE" },
  );
});
