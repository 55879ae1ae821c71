/** PostgreSQL recovers from a segment that is stored in parts, whether or not they were merged. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { PackedObjects } from "../../../../../src/adapters/objects/packed.ts";
import { planRestore } from "../../../../../src/adapters/postgres/archive/plan-restore.ts";
import { checkArchive } from "../../../../../src/adapters/postgres/archive/routine-check.ts";
import { readArchived } from "../../../../../src/adapters/postgres/archive/segments.ts";
import { walName } from "../../../../../src/core/archive/layout.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { MemoryObjects } from "../../../../adapters/objects/memory-objects.ts";
import { backUp, fill, restoredRows, shipAll } from "../../../../adapters/postgres/archive/archived.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";

const [{ binDir } = { binDir: "" }] = await installations();

test("a restore has every row after WAL segment parts are merged, and also from a segment in 89,000 unmerged parts", {
  timeout: 300_000,
}, async ({ signal }) => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const [primary] = (await lab.cluster(0)) as [Database];
  const memory = new MemoryObjects();
  memory.now = Date.now();
  const bucket = new PackedObjects(memory);
  let upTo = await shipAll(primary, bucket, null, signal);
  const { name } = await backUp(lab, bucket, signal);
  let rows = 0;
  for (const count of [700, ...Array.from({ length: 20 }, () => 2)]) {
    rows = await fill(lab, "pg-a", count);
    upTo = await shipAll(primary, bucket, upTo, signal);
  }
  const stored = memory.objects.size;
  assert.equal(await checkArchive(bucket, name, upTo, Number.POSITIVE_INFINITY, signal), "");
  assert.ok(memory.objects.size < stored);
  const plan = await planRestore(bucket, null, signal);
  assert.equal(await restoredRows(lab, bucket, plan, signal), rows);

  const last = plan.segments.at(-1);
  assert.ok(last);
  const bytes = await readArchived(bucket, last, plan.segmentBytes, signal);
  const directory = `wal/${upTo.timeline}/`;
  for (const part of await memory.list(directory + last.name)) await memory.remove(part.name);
  const offsetOf = (index: number) => Math.floor((index * (last.end - last.begin)) / 89_000);
  for (let index = 0; index < 89_000; index++) {
    const [from, to] = [offsetOf(index), offsetOf(index + 1)];
    const part = walName(plan.timeline, last.begin + from, last.begin + to, plan.segmentBytes);
    await memory.put(directory + part, bytes.subarray(from, to));
  }
  const unmerged = await planRestore(bucket, null, signal);
  assert.equal(unmerged.segments.at(-1)?.objects.length, 89_000);
  assert.equal(await restoredRows(lab, bucket, unmerged, signal), rows);
});
