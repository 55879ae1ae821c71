/** Histories that reach beyond the retention period, or that stop in the middle of a promotion. */
import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { findArchiveReach } from "../../../../src/adapters/postgres/archive/newest-wal.ts";
import { planRestore } from "../../../../src/adapters/postgres/archive/plan-restore.ts";
import { pruneArchive } from "../../../../src/adapters/postgres/archive/prune.ts";
import { WalShipper } from "../../../../src/adapters/postgres/archive/ship.ts";
import { verifyArchive } from "../../../../src/adapters/postgres/archive/verify.ts";
import type { ArchivedUpTo } from "../../../../src/core/model/archive.ts";
import { fakeEngine } from "./history-fake.ts";
import type { Standby } from "./history-model.ts";

const [hour, day] = [3_600_000, 86_400_000];
const signal = new AbortController().signal;

/** A data store with `keep: 14d`, which has its first base backup. Each write adds the next row. */
async function deploy(t: TestContext, keepMonths = 12) {
  const root = mkdtempSync(join(tmpdir(), "holdfast-long-history-"));
  t.after(() => rmSync(root, { recursive: true, force: true }));
  const engine = fakeEngine(root, false);
  const { place, now } = engine;
  let database = await engine.create();
  let writer = { member: "pg", incarnation: "0", epoch: 1 };
  let upTo: ArchivedUpTo | null = null;
  let [rows, promotions] = [0, 0];
  const served = () => upTo?.timeline ?? "";
  const ship = async (isDone = () => false) => {
    const { server, end, timeline } = await database.inspect();
    // PostgreSQL has recycled all but the last three segments.
    const walDir = join(server.dataDir, "pg_wal");
    const files = readdirSync(walDir).filter((name) => name.length === 24);
    for (const name of files.sort().slice(0, -3)) rmSync(join(walDir, name));
    const shipper = new WalShipper(server, now);
    for (let isComplete = false; !isComplete && !isDone(); )
      ({ upTo, isComplete } = await shipper.ship({ place, upTo, end, timeline, writer }, signal));
  };
  const store = {
    place,
    copy: () => database.copy(),
    end: async () => (await database.inspect()).end,
    prune: () => pruneArchive(place, 14 * day, now(), signal, keepMonths, served()),
    /** Resolves with a time just after the write. */
    async write(afterMs: number, paddingShare = 1) {
      await engine.pass(afterMs);
      await database.write(++rows, paddingShare);
      await ship();
      return now() + 1;
    },
    /** Resolves with the end of the backup. */
    async backUp() {
      await database.backUp({ branch: served(), epoch: writer.epoch }, "pg");
      await ship();
      await store.prune();
      return now();
    },
    /** `isCutOff`: the destination gets the record of the new branch, and none of its WAL. */
    async promote(standby: Standby, { epoch = writer.epoch + 1, isCutOff = false } = {}) {
      await engine.pass(60_000);
      database = await standby.promote(epoch);
      writer = { member: "pg", incarnation: String(++promotions), epoch };
      await ship(() => isCutOff && served().endsWith(`-${promotions}`));
    },
    restore: async (to: number | null) =>
      engine.restore(await planRestore(place, to, signal, { served: served() })),
    rowsAt: async (to: number | null) =>
      engine.rowsOf(await planRestore(place, to, signal, { served: served() })),
    damages: async () =>
      (await verifyArchive(place, () => undefined, signal, 0, undefined, served())).damages,
  };
  await store.write(0, 0.2);
  return { ...store, firstBackupAt: await store.backUp() };
}

/** The first backup is a monthly one with row 1, and the WAL of row 5 has expired. */
async function deployWithMonthly(t: TestContext) {
  const store = await deploy(t);
  await store.write(hour, 0);
  await store.write(hour);
  await store.write(hour);
  const expiredAt = await store.write(day);
  await store.write(day);
  await store.backUp();
  await store.write(15 * day);
  await store.backUp();
  assert.deepEqual(await store.rowsAt(store.firstBackupAt), [1]);
  return { ...store, expiredAt };
}

test("a monthly backup survives a restore in place to it that is undone", async (t) => {
  const store = await deployWithMonthly(t);
  const former = await store.copy();
  await store.promote(await store.restore(store.firstBackupAt));
  await store.write(hour);
  await store.backUp();
  await store.promote(former);
  for (const afterMs of [hour, 15 * day, 15 * day]) {
    await store.write(afterMs);
    await store.backUp();
    assert.deepEqual(await store.rowsAt(store.firstBackupAt), [1]);
    assert.deepEqual(await store.damages(), []);
  }
});

test("a monthly backup survives a pruning before the branch restored from it has WAL", async (t) => {
  const store = await deployWithMonthly(t);
  await store.promote(await store.restore(store.firstBackupAt), { isCutOff: true });
  await store.prune();
  await store.write(hour);
  assert.deepEqual(await store.rowsAt(store.firstBackupAt), [1]);
});

test("a time on an expired branch is refused, although a monthly backup leads past it", async (t) => {
  const store = await deployWithMonthly(t);
  await store.promote(await store.restore(store.firstBackupAt));
  // The new branch writes more WAL than the former one had.
  for (let count = 0; count < 6; count++) await store.write(hour);
  for (const afterMs of [hour, 15 * day, 15 * day]) {
    await store.write(afterMs);
    await store.backUp();
  }
  await assert.rejects(store.rowsAt(store.expiredAt), { code: "HOLDFAST_RESTORE_IMPOSSIBLE" });
  assert.deepEqual(await store.damages(), []);
});

test("a time on an abandoned branch is restored although the latest branch has a gap before it", async (t) => {
  const store = await deploy(t);
  const before = await store.write(hour);
  for (const _ of [3, 4, 5]) await store.write(hour);
  const former = await store.copy();
  const lost = (await store.place.list("wal/", signal)).at(-2)?.name ?? "";
  await store.promote(await store.restore(before));
  const during = await store.write(hour);
  await store.write(hour);
  await store.promote(former);
  await store.backUp();
  await store.place.remove(lost, signal);
  assert.deepEqual(await store.rowsAt(during), [1, 2, 6]);
});

test("a branch keeps its WAL while a later abandoned one needs a backup from before it", async (t) => {
  const store = await deploy(t, 0);
  const first = await store.write(hour, 0);
  await store.write(hour);
  const former = await store.copy();
  await store.promote(await store.restore(first));
  const during = await store.write(hour);
  await store.promote(await store.copy());
  await store.write(hour);
  await store.promote(former);
  const second = await store.write(hour, 0);
  await store.write(day);
  await store.promote(await store.restore(second));
  await store.backUp();
  await store.write(15 * day);
  await store.backUp();
  assert.deepEqual(await store.damages(), []);
  assert.deepEqual(await store.rowsAt(during), [1, 2, 4]);
});

test("the latest restore has the writes before a promotion whose own WAL was never archived", async (t) => {
  const store = await deploy(t);
  await store.write(hour);
  await store.write(hour, 0);
  await store.promote(await store.copy(), { isCutOff: true });
  assert.deepEqual(await store.rowsAt(null), [1, 2, 3]);
});

test("the reach of an archive is that of the current installation, whose epochs began again", async (t) => {
  const store = await deploy(t);
  await store.promote(await store.copy(), { epoch: 7 });
  await store.write(hour);
  await store.promote(await store.restore(null), { epoch: 1 });
  await store.write(hour);
  const survivor = await store.end();
  await store.write(hour);
  assert.equal((await findArchiveReach(store.place, survivor - 1, signal))?.end, await store.end());
});
