/** Audit entries for the automatic actions of agents. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type AgentState, type DataStoreState, initialState } from "../../../src/core/machine/state.ts";
import type { LeaseRecord } from "../../../src/core/model/record.ts";
import { automaticActions } from "../../../src/features/auth/automatic.ts";
import { threeRegions } from "../../agent/three-regions.ts";

const start = initialState({ self: "central", boot: "b", topology: threeRegions(), at: 0 });
const [name = ""] = Object.keys(start.dataStores);

function change(state: AgentState, more: Partial<DataStoreState>): AgentState {
  const now = { ...(state.dataStores[name] as DataStoreState), ...more };
  return { ...state, dataStores: { ...state.dataStores, [name]: now } };
}

function lease(phase: LeaseRecord["phase"], epoch: number, holder = "pg-central"): Partial<DataStoreState> {
  const record = { phase, epoch, holder, because: `epoch ${epoch} is ${phase}` } as LeaseRecord;
  return { lease: { record, revision: epoch, seenAt: 0 } };
}

const incident = {
  record: {
    id: "db-2",
    kind: "failover",
    epoch: 2,
    from: "pg-west",
    to: "pg-central",
    because: "2 of 2 copies",
  },
  request: "",
} as unknown as DataStoreState["incident"];

test("the agent that performs a failover records it once, with its reason and incident", () => {
  const claimed = change(change(start, lease("claimed", 2)), { incident });
  const led = change(claimed, lease("committed", 2));
  assert.deepEqual(automaticActions(start, claimed), []);
  const [act, ...more] = automaticActions(claimed, led);
  assert.deepEqual(more, []);
  assert.deepEqual(act, {
    id: `failover/${name}/2`,
    who: "agent central",
    how: "rule",
    act: "failover",
    on: name,
    outcome: "done",
    why: "2 of 2 copies",
    epoch: 2,
    evidence: { incident: "db-2", from: "pg-west", to: "pg-central" },
  });
  assert.deepEqual(automaticActions(led, change(led, { waitReason: "x" })), []);
});

test("other agents record nothing, and neither does an agent that finds the lease unchanged after its start", () => {
  const elsewhere = change(start, lease("committed", 2, "pg-west"));
  assert.deepEqual(automaticActions(start, elsewhere), []);
  assert.deepEqual(automaticActions(null, change(start, lease("vacant", 2))), []);
  assert.deepEqual(automaticActions(start, change(start, lease("vacant", 2))), []);
});

test("a fence, a freeze and a vacated lease are recorded", () => {
  const led = change(start, lease("committed", 2));
  const acts = (more: Partial<DataStoreState>) =>
    automaticActions(led, change(led, more)).map(({ id }) => id);
  const { local } = led.dataStores[name] as DataStoreState;
  assert.deepEqual(acts({ local: { ...local, firedEpoch: 2 } }), [`fence/${name}/2`]);
  const holderState = { epoch: 2, frozen: "lease" } as DataStoreState["holderState"];
  assert.deepEqual(acts({ holderState }), [`freeze/${name}/2`]);
  assert.deepEqual(acts(lease("vacant", 2)), [`give-up/${name}/2`]);
});
