/** The storage probe and the test commit on a real primary. The disk scenarios freeze real volumes. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, readlinkSync, rmSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { StorageProbe } from "../../../../../src/adapters/postgres/server/storage/storage-probe.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import type { MemberInspection } from "../../../../../src/core/model/inspection.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

function openProbeFiles(): readonly string[] {
  return readdirSync("/proc/self/fd").flatMap((fd) => {
    try {
      const target = readlinkSync(`/proc/self/fd/${fd}`);
      return target.includes("pgsql_tmp.holdfast") ? [target] : [];
    } catch {
      return [];
    }
  });
}

test("the storage probe leaves no visible file, and keeps none open on a stopped member's volume", async () => {
  const [installation] = await installations();
  await using lab = await Lab.make(installation?.binDir ?? "", ["pg-a"]);
  const member = await lab.open("pg-a");
  ok(await member.initialize({ epoch: 1 }, within(120_000)));
  ok(await member.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(60_000)));
  const inspectUntil = (isReached: (seen: MemberInspection) => boolean) =>
    until(
      async () => {
        const seen = await member.inspect(5000);
        return isReached(seen) ? seen : undefined;
      },
      100,
      within(60_000),
    );

  const { storage } = await inspectUntil(
    ({ storage }) => 0 < (storage?.syncMs ?? 0) && storage?.waitingMs === 0,
  );
  assert.equal(storage?.isCommitPending, undefined);
  const files = readdirSync(join(lab.member("pg-a").dataDir, "pg_wal"));
  assert.deepEqual(
    files.filter((name) => name.startsWith("pgsql_tmp")),
    [],
  );
  assert.equal(openProbeFiles().length, 1);

  ok(await member.end(within(30_000)));
  const stopped = await inspectUntil(({ state }) => state === "stopped" && openProbeFiles().length === 0);
  assert.equal(stopped.storage, undefined);
});

test("the storage probe measures each tablespace volume once, from its creation until it is dropped", async (t) => {
  // Two file systems. The runner's TMPDIR may be either.
  const dataDir = mkdtempSync("/var/tmp/holdfast-probe-");
  const volume = mkdtempSync("/dev/shm/holdfast-probe-");
  const probe = new StorageProbe(dataDir);
  t.after(() => {
    probe.close();
    for (const path of [dataDir, volume]) rmSync(path, { recursive: true });
  });
  const [wal, links] = [join(dataDir, "pg_wal"), join(dataDir, "pg_tblspc")];
  const [first, second] = [join(volume, "first"), join(volume, "second")];
  for (const path of [wal, links, first, second]) mkdirSync(path);
  const untilProbed = (...directories: readonly string[]) =>
    until(
      async () => {
        probe.sample(0);
        return openProbeFiles().map(dirname).sort().join() === directories.toSorted().join() || undefined;
      },
      50,
      within(10_000),
    );

  await untilProbed(wal);
  for (const [index, target] of [join(volume, "missing"), wal, first, second].entries())
    symlinkSync(target, join(links, `${16_384 + index}`));
  await untilProbed(wal, first);
  rmSync(join(links, "16386"));
  await untilProbed(wal, second);
  rmSync(join(links, "16387"));
  await untilProbed(wal);
});
