/**
 * Settling lost writes in a real store: every region sees a settlement, and concurrent settlements are both
 * saved.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { createLosses } from "../../src/agent/history/losses.ts";
import { recordKeys } from "../../src/core/model/record.ts";
import type { StatusView } from "../../src/core/model/status.ts";
import { folder } from "../edge/parts/edges.ts";
import { openSharedStore } from "../features/auth/region.ts";
import { manualRuntime } from "../runtime/runtimes.ts";

const clock = { ...systemClock, now: () => 0, wall: () => 5 };
const view = (...ids: readonly string[]) =>
  ({ dataStores: [{ name: "orders", losses: ids.map((id) => ({ id })) }] }) as unknown as StatusView;

async function opened(root: string) {
  const store = await openSharedStore(root);
  return Object.assign(store, { [Symbol.asyncDispose]: () => store.close() });
}

test("a loss settled in one region is settled in all, and concurrent settlements are preserved", async () => {
  using home = folder();
  await using store = await opened(home.path);
  const runtime = manualRuntime({ store, clock });
  const [west, east] = [createLosses(runtime), createLosses(manualRuntime({ store, clock }))];
  const signal = AbortSignal.timeout(10_000);
  const all = view("a", "b", "c");
  assert.equal(await west.settle("a", "lead", "entered by hand", all, signal), "");
  assert.equal(
    await east.settle("b", "scribe", "test orders", all, signal),
    "",
    "it has not heard of the first",
  );
  assert.equal(
    await east.settle("b", "scribe", "test orders", view("c"), signal),
    "",
    "it is settled already",
  );
  assert.match(
    await east.settle("d", "lead", "a slip", all, signal),
    /no loss d; unsettled losses: a, b, c$/,
  );
  const record = await store.get(recordKeys.losses, signal);
  assert.ok(record);
  runtime.hear(record);
  for (const region of [west, east])
    assert.deepEqual(["a", "b", "c"].map(region.isSettled), [true, true, false]);
});
