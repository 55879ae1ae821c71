/** Verification compares the end of an archive with the agents' record of it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Recorded } from "../../../../src/adapters/postgres/archive/archive-end.ts";
import { readCatalogue } from "../../../../src/adapters/postgres/archive/catalogue.ts";
import { verifyArchive } from "../../../../src/adapters/postgres/archive/verify.ts";
import { formatLsn } from "../../../../src/core/model/database/lsn.ts";
import { day, deploy, hour } from "./fake-deployment.ts";

type Store = Awaited<ReturnType<typeof deploy>>;
const signal = new AbortController().signal;

async function recordOf({ place, served, end }: Store): Promise<Recorded> {
  const lastBackup = (await readCatalogue(place, signal)).backups.at(-1);
  assert.ok(lastBackup);
  return { location: "", branch: served(), position: await end(), lastBackup };
}

const verify = ({ place }: Store, recorded?: Recorded) =>
  verifyArchive(place, () => undefined, signal, 0, undefined, undefined, recorded);

/** Deletes what `change` has stored. Resolves with the record, which does not know that. */
async function lose(store: Store, change: () => Promise<unknown>, prefix = ""): Promise<Recorded> {
  const names = async () => (await store.place.list(prefix, signal)).map(({ name }) => name);
  const before = new Set(await names());
  await change();
  const recorded = await recordOf(store);
  for (const name of await names()) if (!before.has(name)) await store.place.remove(name, signal);
  return recorded;
}

test("lost newest WAL is damage with its range, and without a record the end is reported as unchecked", async (t) => {
  const store = await deploy(t);
  const writtenAt = await store.write(hour, 0.1);
  const position = await store.end();
  const recorded = await lose(store, () => store.write(hour, 0.1));
  const { damages } = await verify(store, recorded);
  assert.deepEqual(
    damages.map(({ file, because }) => [file, because.match(/\b[\dA-F]+\/[\dA-F]+\b/g)]),
    [["wal", [position, recorded.position].map(formatLsn)]],
  );
  const unaided = await verify(store);
  assert.deepEqual([unaided.damages, unaided.end?.position, unaided.end?.isChecked], [[], position, false]);
  assert.deepEqual([unaided.end?.time.of, Date.parse(unaided.end?.time.at ?? "")], ["commit", writtenAt - 1]);
});

test("a lost newest timeline is damage", async (t) => {
  const store = await deploy(t);
  const recorded = await lose(store, async () => store.promote(await store.copy()));
  const { damages } = await verify(store, recorded);
  assert.deepEqual(
    damages.map(({ file }) => file),
    [`timelines/${recorded.branch}.json`],
  );
});

test("a lost newest base backup is damage", async (t) => {
  const store = await deploy(t);
  await store.write(hour);
  const recorded = await lose(store, store.backUp, "backups/");
  const { damages } = await verify(store, recorded);
  assert.deepEqual(
    damages.map(({ file }) => file),
    [`backups/${recorded.lastBackup?.name}.json`],
  );
});

test("an outdated record is no damage, after later uploads, a promotion that lost WAL, or retention", async (t) => {
  const store = await deploy(t, 0);
  const standby = await store.copy();
  await store.write(hour, 2);
  const recorded = await recordOf(store);
  const outcome = async (record = recorded) => {
    const { damages, end } = await verify(store, record);
    return [damages, end?.isChecked];
  };
  assert.deepEqual(await outcome(), [[], true]);
  await store.write(hour);
  assert.deepEqual(await outcome(), [[], true]);
  await store.promote(standby);
  assert.deepEqual(await outcome(), [[], false]);
  for (let round = 0; round < 3; round++) {
    await store.write(15 * day);
    await store.backUp();
  }
  const { backups } = await readCatalogue(store.place, signal);
  assert.ok(backups.every(({ name }) => name !== recorded.lastBackup?.name));
  assert.deepEqual(await outcome(), [[], false]);
  assert.deepEqual(await outcome(await recordOf(store)), [[], true]);
});
