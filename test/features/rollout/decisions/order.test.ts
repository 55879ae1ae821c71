/** Whether an agent may apply a new topology now. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type DataStoreState, initialState } from "../../../../src/core/machine/state.ts";
import type { LeaseRecord } from "../../../../src/core/model/record.ts";
import { whyBusy } from "../../../../src/features/rollout/decisions/order.ts";
import { plainShape, storeName, topologyOf } from "../../../../src/sim/shapes.ts";
import { committedLease } from "../../../core/parts/lease.ts";

function withEndedLease(phase: LeaseRecord["phase"]): string {
  const state = initialState({ self: "east", boot: "east-2", topology: topologyOf(plainShape), at: 1000 });
  const lease = { record: { ...committedLease, phase }, revision: 9, seenAt: 1000 };
  const store = { ...state.dataStores[storeName], lease, leaseEndedAt: 1000 } as DataStoreState;
  return whyBusy({ ...state, dataStores: { [storeName]: store } });
}

test("a change of primary delays a topology change, and a released cluster does not", () => {
  assert.equal(withEndedLease("released"), "");
  assert.match(withEndedLease("vacant"), /is changing/);
});
