/** The storage probe and the test commit on a real primary. The disk scenarios freeze real volumes. */
import assert from "node:assert/strict";
import { readdirSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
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
