/** API handlers for operator requests, including control store writes with an unknown outcome. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../src/adapters/system/clock.ts";
import type { Agent } from "../../src/agent/agent.ts";
import { createOperatorOrders } from "../../src/agent/api/operator-orders.ts";
import { createHandlers } from "../../src/agent/handlers.ts";
import type { AgentParts } from "../../src/agent/parts.ts";
import type { ObservedLease } from "../../src/core/lease/lease.ts";
import { initialState } from "../../src/core/machine/state.ts";
import type { RequestRecord } from "../../src/core/model/record.ts";
import type { RequestBody } from "../../src/core/model/status.ts";
import type { CasOutcome, StoredRecord } from "../../src/ports/store.ts";
import { committedLease } from "../core/parts/lease.ts";
import { threeRegions } from "./three-regions.ts";

const topology = threeRegions();
const switchover: RequestBody = {
  kind: "switchover",
  dataStore: topology.dataStores[0]?.name ?? "",
  toRegion: null,
  ifEpoch: 0,
  by: "lead",
  why: "",
};

/** An agent whose store applies writes, but loses the first `lost` responses. `lease`: the agent's view of the lease. */
function handlersWith(
  lost: number,
  requests: Readonly<Record<string, RequestRecord>> = {},
  lease: ObservedLease | null = null,
) {
  const writes: string[] = [];
  let current: StoredRecord | null = null;
  const store = {
    get: async (key: string) => (current?.key === key ? current : null),
    async compareAndSwap(key: string, expect: number, value: string): Promise<CasOutcome> {
      writes.push(value);
      const isFree = (current?.revision ?? 0) === expect;
      if (isFree) current = { key, value, revision: writes.length };
      if (writes.length <= lost) return { kind: "unknown", because: "no answer" };
      return isFree ? { kind: "succeeded", revision: writes.length } : { kind: "conflict", current };
    },
  };
  const seen = Object.entries(requests).map(([id, record]) => [id, { record, revision: 1 }]);
  const start = initialState({ self: "west", boot: "b", topology, at: 0 });
  const dataStores = Object.entries(start.dataStores).map(([name, one]) => [name, { ...one, lease }]);
  const state = {
    ...start,
    requests: Object.fromEntries(seen),
    dataStores: Object.fromEntries(dataStores),
  };
  const parts = { store, clock: { ...systemClock, now: () => 0, wall: () => writes.length } };
  const acknowledged: string[] = [];
  const notifying = { acknowledgeDecision: (by: string) => void acknowledged.push(by) };
  const ordering = createOperatorOrders(() => state, parts as unknown as AgentParts);
  const agent = { state: () => state, notifying, planning: { ordering } } as unknown as Agent;
  const handlers = createHandlers(agent, parts as unknown as AgentParts);
  return { handlers, writes, acknowledged };
}

test("a write without a response is retried unchanged, and creates one request", async () => {
  const { handlers, writes } = handlersWith(2);
  const outcome = await handlers.submit("r1", switchover, AbortSignal.timeout(5000));
  assert.equal(outcome.kind, "accepted");
  assert.equal(writes.length, 3);
  assert.equal(new Set(writes).size, 1);
});

test("an operator request or a change of degradation level that times out reports an unknown outcome", async () => {
  const { handlers } = handlersWith(Number.POSITIVE_INFINITY);
  const level = { level: 0, forMs: 0, by: "lead", why: "" };
  const service = topology.services[0]?.name ?? "";
  for (const outcome of [
    await handlers.submit("r1", switchover, AbortSignal.abort()),
    await handlers.degrade(service, level, AbortSignal.abort()),
  ]) {
    assert.ok(outcome.kind === "refused");
    assert.equal(outcome.problem.code, "HOLDFAST_REQUEST_OUTCOME_UNKNOWN");
  }
});

test("a retried request is not rejected because of the epoch change that it caused", async () => {
  const record: RequestRecord = {
    schema: 1,
    id: "r1",
    ...switchover,
    ifEpoch: 7,
    at: 0,
    status: "succeeded",
    detail: "epoch 8",
  };
  const { handlers } = handlersWith(0, { r1: record });
  const outcome = await handlers.submit("r1", { ...switchover, ifEpoch: 7 }, AbortSignal.timeout(5000));
  assert.deepEqual(outcome, { kind: "accepted", record, repeated: true });
});

test("approving a failover or allowing data loss acknowledges the alert", async () => {
  for (const [kind, who] of [
    ["switchover", []],
    ["approve", ["ann"]],
    ["allow-data-loss", ["ann"]],
  ] as const) {
    const { handlers, acknowledged } = handlersWith(0);
    await handlers.submit("r1", { ...switchover, kind, by: "ann" }, AbortSignal.timeout(5000));
    assert.deepEqual(acknowledged, who, kind);
  }
});

test("an approval applies only to the current epoch", async () => {
  const { handlers } = handlersWith(0, {}, { record: committedLease, revision: 9, seenAt: 0 });
  const outcome = await handlers.submit("r1", { ...switchover, kind: "approve" }, AbortSignal.timeout(5000));
  assert.ok(outcome.kind === "accepted");
  assert.equal(outcome.record.ifEpoch, committedLease.epoch);
});

test("a switchover or failback that is sent during a failover is bound to the lost primary, and cannot move the next", async () => {
  const lost = committedLease.primary?.epoch;
  for (const [phase, epoch] of [
    ["vacant", committedLease.epoch],
    ["claimed", committedLease.epoch + 1],
  ] as const)
    for (const kind of ["switchover", "failback"] as const) {
      const { handlers } = handlersWith(
        0,
        {},
        { record: { ...committedLease, phase, epoch }, revision: 9, seenAt: 0 },
      );
      const outcome = await handlers.submit("r1", { ...switchover, kind }, AbortSignal.timeout(5000));
      assert.ok(outcome.kind === "accepted");
      assert.equal(outcome.record.ifEpoch, lost);
    }
});

test("metrics report the lag of each archive", () => {
  const agent = {
    state: () => initialState({ self: "west", boot: "b", topology, at: 0 }),
    counters: () => ({ transitions: 0, commands: 0 }),
    drillRecords: { all: async () => [] },
    demand: { all: async () => [] },
    view: () => ({
      archives: [{ dataStore: "orders-db", place: "bucket", behindMs: 2000, restoreMs: null, proof: null }],
    }),
  } as unknown as Agent;
  const { metrics } = createHandlers(agent, {
    clock: { ...systemClock, now: () => 0 },
  } as unknown as AgentParts);
  assert.match(metrics(), /^holdfast_archive_behind_seconds\{data_store="orders-db",place="bucket"\} 2$/m);
});
