/** A bucket's lifecycle rule deletes a full backup days before the incremental ones that depend on it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { readCatalogue } from "../../../../src/adapters/postgres/archive/catalogue.ts";
import { verifyArchive } from "../../../../src/adapters/postgres/archive/verify.ts";
import { recordName } from "../../../../src/core/archive/layout.ts";
import { day, deploy, hour } from "./fake-deployment.ts";

const signal = new AbortController().signal;

test("an incremental backup without its base is damage only while the retention period needs it", async (t) => {
  const store = await deploy(t, 0);
  const { place } = store;
  for (const afterMs of [day, 6 * day]) {
    await store.write(afterMs);
    await store.backUp();
  }
  const [base, next, full] = (await readCatalogue(place, signal)).backups;
  assert.ok(base && next && full);
  const incremental = { ...next, schema: 2, base: { name: base.name, bytes: base.bytes } };
  for (const { name } of [base, next]) await place.remove(recordName("backups", name), signal);
  for (const { name } of await place.list(`base/${base.name}/`, signal)) await place.remove(name, signal);
  await place.put(recordName("backups", next.name), Buffer.from(JSON.stringify(incremental)), signal);
  const damaged = async (keptSince: number) => {
    const found = await verifyArchive(
      place,
      () => undefined,
      signal,
      0,
      undefined,
      store.served(),
      undefined,
      keptSince,
    );
    return found.damages.map(({ file }) => file);
  };
  assert.deepEqual(await damaged(full.endedAt - 1), [recordName("backups", base.name)]);
  assert.deepEqual(await damaged(full.endedAt), []);
});

test("WAL that a lifecycle rule has deleted is recorded as damage only while the retention period needs it", async (t) => {
  const store = await deploy(t, 0);
  const { place } = store;
  for (let count = 0; count < 3; count++) await store.write(day);
  const endedAt = await store.backUp();
  await store.write(day);
  const wal = await place.list("wal/", signal);
  for (const { name } of wal.filter(({ storedAt }) => storedAt < endedAt - day - hour))
    await place.remove(name, signal);
  const recorded = async (keptSince: number) => {
    await verifyArchive(place, () => undefined, signal, 0, undefined, store.served(), undefined, keptSince);
    return (await place.list("damage/", signal)).length;
  };
  assert.equal(await recorded(endedAt), 0);
  assert.equal(await recorded(endedAt - day), 1);
});
