/** The contract that every archive destination must keep behind `PackedObjects`. */
import assert from "node:assert/strict";
import type { Objects } from "../../../src/ports/objects.ts";

const within = () => AbortSignal.timeout(60_000);

export async function keepsItsPromises(place: Objects): Promise<void> {
  const content = Buffer.from("x".repeat(100_000));
  assert.equal(await place.put("a/wal/1", content, within()), "stored");
  assert.equal(await place.put("a/wal/1", content, within()), "there");
  assert.equal(await place.put("a/wal/1", Buffer.from("other"), within()), "differs");
  assert.equal(await place.put("a/timeline.json", Buffer.from("{}"), within()), "stored");
  const [wal, record, ...others] = await place.list("a/", within());
  assert.deepEqual(others, []);
  assert.equal(record?.name.startsWith("a/wal/1."), true);
  assert.equal(wal?.name, "a/timeline.json");
  assert.ok((record?.bytes ?? 0) < 5000, "it is compressed");
  assert.deepEqual(await place.get(record?.name ?? "", within()), content);
  assert.equal(await place.get("a/wal/2.zst", within()), null);
  assert.deepEqual(await place.list("b", within()), []);
  assert.equal(await place.remove(record?.name ?? "", within()), true);
  assert.equal(await place.get(record?.name ?? "", within()), null);
}
