/** The renewals of several leases converge on one schedule. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { nextRenewalAt } from "../../../src/core/machine/lease-write.ts";
import type { AgentState } from "../../../src/core/machine/state.ts";

const renewMs = 300;
const phases = fc.array(fc.integer({ min: 0, max: renewMs - 1 }), { minLength: 1, maxLength: 20 });

/** Renews leases for ten seconds with timers that are `lateMs` late. Returns the number of schedules that are left. */
function schedulesAfter(dueAt: readonly number[], lateMs: number, alignsRenewals: boolean): number {
  const holderStates = dueAt.map((nextRenewAt) => ({ nextRenewAt }));
  const dataStores = Object.fromEntries(holderStates.map((holderState, index) => [index, { holderState }]));
  const state = { dataStores, alignsRenewals } as unknown as AgentState;
  for (let at = 0; at < 10_000;) {
    at = Math.min(...holderStates.map(({ nextRenewAt }) => nextRenewAt)) + lateMs;
    for (const holderState of holderStates) {
      if (at < holderState.nextRenewAt) continue;
      holderState.nextRenewAt = nextRenewalAt({ at, state }, renewMs);
      assert.ok(at < holderState.nextRenewAt && holderState.nextRenewAt <= at + renewMs);
    }
  }
  return new Set(holderStates.map(({ nextRenewAt }) => nextRenewAt)).size;
}

test("the renewal schedules of an agent's leases converge without postponing any renewal", async () => {
  await fc.assert(
    fc.property(phases, fc.nat(20), (dueAt, lateMs) => schedulesAfter(dueAt, lateMs, true) === 1),
  );
});

test("in the recording of an older version each lease keeps its own schedule", () => {
  assert.equal(schedulesAfter([0, 100, 200], 0, false), 3);
});
