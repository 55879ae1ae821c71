/** A restore test needs free space for one copy of the data, and stops before the disk is full. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { withReservedSpace } from "../../../../src/adapters/postgres/archive/space-guard.ts";

test("a restore test runs on a disk that is 40 % full, and is aborted when the disk fills", async (t) => {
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
