/** Histories that reach beyond the retention period, or that stop in the middle of a promotion. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { findArchiveReach } from "../../../../../src/adapters/postgres/archive/newest-wal.ts";
import { checkArchive } from "../../../../../src/adapters/postgres/archive/routine-check.ts";
import { day, deploy, hour, promoteOften } from "../../../../adapters/postgres/archive/fake-deployment.ts";

const signal = new AbortController().signal;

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

test("a monthly backup stays restorable after an in-place restore to it is undone", async (t) => {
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

test("a monthly backup survives pruning while the timeline restored from it has no archived WAL yet", async (t) => {
  const store = await deployWithMonthly(t);
  await store.promote(await store.restore(store.firstBackupAt), { isCutOff: true });
  await store.prune();
  await store.write(hour);
  assert.deepEqual(await store.rowsAt(store.firstBackupAt), [1]);
});

test("a restore to a time on an expired timeline is refused, although a monthly backup and a later timeline remain", async (t) => {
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

test("a timeline's WAL is retained while a later, abandoned timeline needs it to be restored from an earlier backup", async (t) => {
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

test("the end of the archived WAL is taken from the current installation, although an earlier one had higher epochs", async (t) => {
  const store = await deploy(t);
  await store.promote(await store.copy(), { epoch: 7 });
  await store.write(hour);
  await store.promote(await store.restore(null), { epoch: 1 });
  await store.write(hour);
  const survivor = await store.end();
  await store.write(hour);
  assert.equal((await findArchiveReach(store.place, survivor - 1, signal))?.end, await store.end());
});

test("after many promotions, the shipper and the routine check read few records, and a restore reads them concurrently", async (t) => {
  const store = await deploy(t);
  await promoteOften(store, 60, 60);
  const { place } = store;
  const get = place.get.bind(place);
  const reads = { count: 0, inFlight: 0, inFlightMax: 0 };
  t.mock.method(place, "get", (name: string) => {
    if (!name.startsWith("timelines/")) return get(name, signal);
    reads.count++;
    reads.inFlightMax = Math.max(reads.inFlightMax, ++reads.inFlight);
    return get(name, signal).finally(() => reads.inFlight--);
  });
  await store.write(hour);
  await store.backUp();
  reads.count = 0;
  await store.promote(await store.copy());
  await store.write(hour);
  const backup = (await place.list("backups/", signal)).at(-1)?.name.replace(/^backups\/|\.json$/g, "") ?? "";
  const upTo = { timeline: store.served(), position: await store.end() };
  assert.equal(await checkArchive(place, backup, upTo, 0, signal), "");
  assert.ok(reads.count < 10, `${reads.count} reads`);

  reads.count = 0;
  const list = t.mock.method(place, "list");
  assert.equal((await store.rowsAt(null)).length, 63);
  assert.equal(reads.inFlightMax, 16);
  // One record for each of the 62 timelines, and listings whose number does not depend on them.
  assert.equal(reads.count, 62);
  assert.ok(list.mock.callCount() < 10, `${list.mock.callCount()} listings`);
});
