/** What the inspection of a real member shows while its volume is frozen. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chownSync, mkdirSync, statSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { defaultStoragePolicy } from "../../../../../src/core/model/database/storage.ts";
import type { MemberInspection } from "../../../../../src/core/model/inspection.ts";
import { observeStorage, type StorageWatch } from "../../../../../src/core/observe/storage.ts";
import { breakDisk, makeDisk, removeDisksBelow } from "../../../../../src/lab/net/disk.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";
import { isLeftOut } from "../../../../lab/net/place-probe.ts";

test("a frozen volume is detected on an idle primary, under its tablespace, and under a standby's data", async (context) => {
  if (isLeftOut(context)) return;
  const [installation] = await installations();
  await using lab = await Lab.make(installation?.binDir ?? "", ["pg-a"]);
  const volume = join(lab.root, "pg-a");
  makeDisk(volume);
  // With the lab's `mmap`, shared memory would be on the volume too, and every query would wait.
  const member = await lab.open("pg-a", { settings: { dynamic_shared_memory_type: "posix" } });
  let watch: StorageWatch | undefined;
  const inspectUntil = (isReached: (seen: MemberInspection) => boolean) =>
    until(
      async () => {
        const seen = await member.inspect(5000);
        watch = observeStorage(watch, seen, performance.now(), defaultStoragePolicy);
        return isReached(seen) ? seen : undefined;
      },
      100,
      within(60_000),
    );
  const untilHealthy = () =>
    inspectUntil(({ storage }) => storage?.waitingMs === 0 && !storage.isCommitPending);
  const whileFrozen = async (mountPoint = volume) => {
    await untilHealthy();
    const frozen = breakDisk(mountPoint, { kind: "disk-hang" }, 70_000);
    try {
      return await inspectUntil(() => watch?.report.condition === "stalled");
    } finally {
      await frozen.end(within(30_000));
    }
  };

  try {
    ok(await member.initialize({ epoch: 1 }, within(120_000)));
    ok(await member.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(60_000)));
    const idle = await whileFrozen();
    assert.deepEqual([idle.state, idle.storage?.isCommitPending], ["primary", true]);
    await inspectUntil(({ position }) => idle.position < position && watch?.report.condition === "ok");

    const tablespaceVolume = join(lab.root, "fast");
    const tablespace = join(tablespaceVolume, "space");
    makeDisk(tablespaceVolume);
    mkdirSync(tablespace);
    const { uid, gid } = statSync(lab.member("pg-a").dataDir);
    chownSync(tablespace, uid, gid);
    const admin = await lab.admin("pg-a");
    await admin.query(`create tablespace fast location '${tablespace}'`);
    assert.equal((await whileFrozen(tablespaceVolume)).storage?.isDataVolume, true);
    await admin.query("drop tablespace fast");

    ok(await member.stopGracefully(within(60_000)));
    await inspectUntil(({ state, storage }) => state === "stopped" && !storage);
    const [wal, moved] = [join(lab.member("pg-a").dataDir, "pg_wal"), join(lab.root, "wal")];
    execFileSync("mv", [wal, moved]);
    symlinkSync(moved, wal);
    ok(await member.startSealed({ basis: 1 }, within(60_000)));
    assert.equal((await whileFrozen()).storage?.isDataVolume, true);
  } finally {
    await member.stopGracefully(within(30_000));
    await member.end(within(30_000));
    await member.close();
    removeDisksBelow(lab.root);
  }
});
