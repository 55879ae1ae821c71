/** The switchover of a primary whose links lose packets, so that its writes to the control store arrive late. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { recordKeys } from "../../../src/core/model/record.ts";
import { storeName } from "../../../src/sim/shapes.ts";
import { startAgent } from "../parts/agent.ts";
import { committedLease } from "../parts/lease.ts";
import { agentRecord, leadingInspection, reportOn } from "../parts/member.ts";

const key = recordKeys.lease(storeName);

test("a switchover continues when its announcement conflicts with its own timed-out attempt", () => {
  const agent = startAgent("west");
  const store = () => agent.state.dataStores[storeName]!;
  agent.tell({ kind: "record-changed", key, revision: 9, record: committedLease });
  for (const region of ["central", "east"]) {
    const report = reportOn(`${region[0]}#1`, { storage: { condition: "ok", syncMs: 2 } });
    const record = agentRecord(region, { members: { [`pg-${region}`]: report } });
    agent.tell({ kind: "record-changed", key: recordKeys.agent(region), revision: 8, record });
  }
  agent.tell({ kind: "store-loaded" });
  agent.look("pg-west", leadingInspection({ storage: { syncMs: 2, controlMs: 0, waitingMs: 0 } }));
  agent.tell({ kind: "write-replied", id: store().write!.id, outcome: { kind: "succeeded", revision: 10 } });
  agent.tell({ kind: "links-judged", lossy: { lostPercent: 30, clean: [{ from: "central", to: "east" }] } });
  agent.tell({ kind: "woken" });
  assert.equal(store().holderState?.change?.to, "pg-central");
  agent.tell({ kind: "woken" });
  assert.notEqual(store().holderState?.move?.decision.kind, "hold");

  const outcome = { kind: "succeeded", op: "prepare-stop" } as const;
  agent.tell({ kind: "member-replied", member: "pg-west", id: store().local.op!.id, outcome });
  const first = store().write!;
  agent.tell({ kind: "write-replied", id: first.id, outcome: { kind: "unknown", because: "timeout" } });
  const second = store().write!;
  agent.tell({ kind: "record-changed", key, revision: 11, record: first.record });
  agent.tell({ kind: "write-replied", id: second.id, outcome: { kind: "conflict", revision: 11 } });
  assert.equal(store().write?.record.handover?.to, "pg-central");
});

test("only a standby that has reported its position can show a WAL backlog", () => {
  for (const flushed of [0, 200]) {
    const agent = startAgent("west");
    agent.tell({ kind: "record-changed", key, revision: 9, record: committedLease });
    agent.tell({ kind: "store-loaded" });
    const replicas = [{ member: "pg-east", streaming: true, flushed }];
    agent.look("pg-west", leadingInspection({ position: 2 ** 25, replicas }));
    assert.equal(agent.state.dataStores[storeName]?.holderState?.walBacklogAt !== undefined, 0 < flushed);
  }
});
