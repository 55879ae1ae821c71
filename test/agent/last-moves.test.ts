/** The last change of primary in the status, from the incident records. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { watchLastMoves } from "../../src/agent/history/last-moves.ts";
import type { AgentState } from "../../src/core/machine/state.ts";
import { type MemberDiagnostic, unloggedKey } from "../../src/core/model/member-diagnostic.ts";
import { emptyTimeline } from "../../src/core/review/incident.ts";
import { seen } from "../features/plans/decisions/seen.ts";
import { manualRuntime } from "../runtime/runtimes.ts";

/** The data store is in epoch 3. */
function lastMoveAfter(
  epochs: readonly number[],
  lossAt?: number,
  remarks: readonly MemberDiagnostic[] = [],
) {
  const plain = seen({ leader: "central" }).dataStores[0]!;
  const store = { ...plain, members: plain.members.map((member) => ({ ...member, remarks })) };
  const runtime = manualRuntime();
  const state = { dataStores: { [store.name]: { lease: { record: { lossAt } } } } } as unknown as AgentState;
  const withLastMove = watchLastMoves(runtime, () => state);
  for (const epoch of epochs) {
    const id = `${store.name}-${epoch}`;
    const change = { kind: "failover", epochBefore: epoch - 1, epoch, from: "pg-west", to: "pg-central" };
    const times = { impactAt: 1000 * epoch, chronicle: { ...emptyTimeline, t5Writable: 500 } };
    const details = { writtenBy: "central", because: "", steps: [], status: "declared", redundancy: 1 };
    const value = JSON.stringify({ schema: 1, id, dataStore: store.name, ...change, ...times, ...details });
    runtime.hear({ key: `incident/${id}`, value, revision: epoch });
  }
  return withLastMove(store).lastMove;
}

test("the last change of primary is that of the current epoch, even if an older record arrives later", () => {
  const move = { kind: "failover", from: "west", to: "central", at: 3500, mayHaveLostWrites: false };
  assert.deepEqual(lastMoveAfter([3, 2]), move);
  assert.equal(lastMoveAfter([2]), undefined);
});

test("lost writes are attributed to the last change of primary only if they belong to its epoch", () => {
  assert.deepEqual(
    [2, 3].map((lossAt) => lastMoveAfter([3], lossAt)?.mayHaveLostWrites),
    [false, true],
  );
});

test("a change of primary may have lost writes if the data store has unlogged tables", () => {
  const unlogged = { key: unloggedKey, urgency: "note", text: "" } as const;
  assert.equal(lastMoveAfter([3], undefined, [unlogged])?.mayHaveLostWrites, true);
});
