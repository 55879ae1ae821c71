/**
 * Every point in time that the status reports as restorable yields the rows that a reference model expects (HISTORY-1
 * to HISTORY-3, RETAIN-1).
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { isThorough } from "../../../thorough.ts";
import { fakeEngine } from "./history-fake.ts";
import { drawHistory, playHistory, type Step } from "./history-model.ts";

async function play(seed: number, steps: readonly Step[], isLegacy: boolean): Promise<number> {
  const root = mkdtempSync(join(tmpdir(), "holdfast-history-"));
  try {
    return await playHistory(fakeEngine(root, isLegacy), seed, steps, AbortSignal.timeout(60_000));
  } catch (cause) {
    throw new Error(`seed ${seed}, ${steps.join(" ")}: ${String(cause)}`, { cause });
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
}

const known: Record<string, string> = {
  "the replaced side runs again after a recovery, and archives":
    "stop-standby recovery write archive split old-write old-archive write old-write old-backup write archive heal",
  "the survivor of a recovery is behind the archive":
    "stop-standby write write archive write archive recovery write archive",
  "the former primary is recovered, and chooses the timeline number of its successor":
    "write stop-standby failover write backup recovery write archive",
  "the archive misses two promotions": "write failover write failover write archive",
  "two standbys are promoted at the same position, and the archive misses the second":
    "stop-standby forced-failover write archive forced-failover write failover write archive",
};

for (const [title, steps] of Object.entries(known))
  test(`restores yield the expected rows if ${title}`, async () => {
    for (const isLegacy of [false, true])
      for (const seed of isThorough ? [1, 2, 3] : [1])
        assert.ok(5 < (await play(seed, steps.split(" ") as Step[], isLegacy)));
  });

test("restores yield the expected rows after random histories", { timeout: 600_000 }, async () => {
  const seeds = isThorough ? 40 : 6;
  let restores = 0;
  for (let seed = 1; seed <= seeds; seed++) restores += await play(seed, drawHistory(seed, 30), false);
  assert.ok(10 * seeds < restores, `only ${restores} restores were compared`);
});
