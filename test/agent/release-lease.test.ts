/** `holdfast release` releases only a cluster that has the latest writes. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { releaseLease } from "../../src/agent/store/release-lease.ts";
import { type LeaseRecord, recordKeys } from "../../src/core/model/record.ts";
import type { Store } from "../../src/ports/store.ts";
import { plainShape, storeName, topologyOf } from "../../src/sim/shapes.ts";
import { StoreModel } from "../contract/store-model.ts";
import { committedLease } from "../core/parts/lease.ts";

const key = recordKeys.lease(storeName);
const topology = topologyOf(plainShape);

/** Releases pg-west while the control store has `lease`. Returns the reason for a refusal, or the lease's new phase. */
async function release(lease: Partial<LeaseRecord>): Promise<string> {
  const model = new StoreModel();
  model.compareAndSwap(key, 0, JSON.stringify({ ...committedLease, ...lease }));
  const store = {
    get: async (at: string) => model.get(at),
    compareAndSwap: async (at: string, expect: number, value: string | null) =>
      model.compareAndSwap(at, expect, value),
  };
  const [dataStore] = topology.dataStores;
  assert.ok(dataStore);
  const refusal = await releaseLease(
    { store: store as Partial<Store> as Store, clock: systemClock },
    dataStore,
    "pg-west",
    "ann",
  );
  const { phase } = JSON.parse(model.get(key)?.value ?? "") as LeaseRecord;
  assert.equal(phase === "released", refusal === "");
  return refusal || phase;
}

test("the lease is released if the cluster was the last primary, even if it has stopped or was never promoted", async () => {
  assert.equal(await release({}), "released");
  assert.equal(await release({ phase: "vacant" }), "released");
  assert.equal(await release({ phase: "claimed", primary: null }), "released");
});

test("a cluster is not released if another member was primary more recently", async () => {
  const primary = { member: "pg-east", incarnation: "e#1", epoch: 2 };
  assert.match(await release({ holder: "pg-east", primary }), /^pg-east is the primary/);
  assert.match(await release({ phase: "claimed", primary }), /^pg-west is taking .* over from pg-east/);
  assert.match(await release({ phase: "vacant", primary }), /^pg-west is taking .* over from pg-east/);
});

test("a lease in a phase of a newer version is not released", async () => {
  const phase = "parted" as LeaseRecord["phase"];
  assert.match(await release({ phase }), /newer version/);
});
