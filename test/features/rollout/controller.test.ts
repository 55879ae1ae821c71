/** The rollout controller: when an agent applies a new topology, and what it waits for. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { compileFor } from "../../../src/agent/process/stored-topology.ts";
import { initialState } from "../../../src/core/machine/state.ts";
import type { LeaseRecord } from "../../../src/core/model/record.ts";
import type { RolloutRecord } from "../../../src/core/model/rollout.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import { startRollout } from "../../../src/features/rollout/controller.ts";
import { packTopology } from "../../../src/features/rollout/record.ts";
import type { Store } from "../../../src/ports/store.ts";
import { composed, sha256 } from "../../agent/three-regions.ts";
import { committedLease } from "../../core/parts/lease.ts";
import { agentRecord } from "../../core/parts/member.ts";
import { manualRuntime } from "../../runtime/runtimes.ts";

const seal = {
  sign: (text: string) => ({ keyId: "ours", signature: sha256(text) }),
  verify: (text: string, _keyId: string, signature: string) => signature === sha256(text),
};
const [oldText, newText] = [composed("fast"), composed("balanced")];
const compile = (text: string) => compileFor("/nowhere/holdfast.yaml", text) as Topology;
const [topology, next] = [compile(oldText), compile(newText)];
const kept: RolloutRecord = {
  schema: 1,
  next: packTopology(newText, 2, next.digest, seal),
  before: packTopology(oldText, 1, topology.digest, seal),
  by: "ann",
  why: "",
  at: 0,
  regions: ["west"],
  reached: 1,
  isWell: false,
  known: [],
  wellForMs: 5000,
  silentMs: 3000,
  confirmWithinMs: 0,
  confirmedBy: "",
  ended: { how: "kept", because: "", at: 0 },
};

interface Leads {
  readonly phase: LeaseRecord["phase"];
  /** Member that the new topology lacks. */
  readonly without: string;
}

/**
 * The agent of west, which runs the old topology. `number`: the rollout
 * that installed that topology. `leads`: the lease of pg-west, if there is one.
 */
function agentOf(
  number: number,
  received: readonly string[] = [],
  overrides: number | null = null,
  leads?: Leads,
) {
  const clock = { ...systemClock, at: 100_000, now: () => clock.at, wall: () => clock.at };
  const seen = (name: string) => {
    const record = agentRecord(name, { topology: topology.digest });
    return [name, { record, revision: 1, seenAt: clock.at, aliveSince: 0 }] as const;
  };
  const agent = {
    clock,
    lastStoreWriteAt: clock.at,
    changes: 0,
    isFull: false,
    whyNoStore: null as string | null,
    lacks: { refused: [] as string[], missing: [] as string[] },
    lacksNow: { refused: [] as string[], missing: [] as string[] },
    settled: [] as string[][],
    written: [] as RolloutRecord[],
    async change(): Promise<void> {
      agent.changes++;
    },
  };
  const start = initialState({ self: "west", boot: "b", topology, at: 0 });
  const lease = leads && {
    record: { ...committedLease, phase: leads.phase },
    revision: 9,
    seenAt: clock.at,
  };
  const dataStores = Object.entries(start.dataStores).map(([name, one]) => [
    name,
    { ...one, lease: lease ?? null },
  ]);
  const store = {
    get: async () => null,
    async compareAndSwap(_key, _revision, value) {
      agent.written.push(JSON.parse(String(value)));
      return { kind: "succeeded", revision: 8 };
    },
  } as Partial<Store> as Store;
  const runtime = manualRuntime({ clock, store });
  const rollout = startRollout(runtime, {
    region: "west",
    state: () => ({
      ...start,
      dataStores: Object.fromEntries(dataStores),
      storeLoaded: true,
      lastStoreWriteAt: agent.lastStoreWriteAt,
      agents: Object.fromEntries(received.map(seen)),
    }),
    inForce: () => ({ topology, text: oldText, number, overrides }),
    seal,
    async compile(text) {
      if (agent.isFull) throw new Error("no memory is left for a thread");
      return leads && text === newText ? without(compile(text), leads.without) : compile(text);
    },
    change: () => agent.change(),
    keep: () => undefined,
    whyNoStore: async () => agent.whyNoStore,
    lacks: async ({ digest }) => (digest === next.digest ? agent.lacks : agent.lacksNow),
    settled: (from, to) => agent.settled.push([from.digest, to.digest]),
  });
  /** A switch that finishes wakes the controller once more. */
  const look = async () => {
    const before = agent.changes + agent.clock.at;
    await runtime.look();
    await runtime.idle();
    if (before !== agent.changes + agent.clock.at) await runtime.look();
  };
  return { agent, rollout: { ...rollout, look } };
}

function without(from: Topology, member: string): Topology {
  const dataStores = from.dataStores.map((store) => ({
    ...store,
    members: store.members.filter(({ name }) => name !== member),
  }));
  return { ...from, dataStores };
}

test("a topology that removes a member is not applied if that member has since become primary", async () => {
  const { agent, rollout } = agentOf(1, [], null, { phase: "committed", without: "pg-west" });
  rollout.onRecord({ key: "topology", value: JSON.stringify({ ...kept, ended: null }), revision: 7 });
  await rollout.look();
  assert.equal(agent.changes, 0);
  assert.match(rollout.view().rollout?.problem ?? "", /pg-west has become the primary .* switchover/);
});

test("a released cluster can be removed from the topology", async () => {
  const apply = async (phase: LeaseRecord["phase"]) => {
    const body = { act: "apply", text: newText, after: topology.digest, confirmWithinMs: 0 } as const;
    const { rollout } = agentOf(1, ["west", "central"], null, { phase, without: "pg-west" });
    const outcome = await rollout.change({ ...body, by: "ann", why: "" }, AbortSignal.timeout(5000));
    return outcome.kind === "refused" ? outcome.problem.detail : outcome.kind;
  };
  assert.match(await apply("committed"), /pg-west is the primary .* would be removed/);
  assert.equal(await apply("released"), "answered");
});

test("an agent keeps its topology during a control store outage, because it could not renew a lease afterwards", async () => {
  const { agent, rollout } = agentOf(1);
  rollout.onRecord({ key: "topology", value: JSON.stringify(kept), revision: 7 });
  agent.clock.at += 60_000;
  await rollout.look();
  assert.equal(agent.changes, 0);
  assert.equal(rollout.view().rollout?.problem, "the control store does not answer");
  agent.lastStoreWriteAt = agent.clock.at;
  await rollout.look();
  assert.equal(agent.changes, 1);
});

test("a failed topology change is retried after a pause", async () => {
  const { agent, rollout } = agentOf(1);
  agent.change = async () => {
    agent.changes++;
    throw new Error("its folder is gone");
  };
  rollout.onRecord({ key: "topology", value: JSON.stringify(kept), revision: 7 });
  for (const tries of [1, 1, 2]) {
    await rollout.look();
    assert.equal(agent.changes, tries);
    assert.match(rollout.view().rollout?.problem ?? "", /its folder is gone/);
    agent.clock.at += 3000;
    agent.lastStoreWriteAt = agent.clock.at;
  }
});

test("an agent retries reading a topology after running out of memory", async () => {
  const { agent, rollout } = agentOf(1);
  agent.isFull = true;
  rollout.onRecord({ key: "topology", value: JSON.stringify(kept), revision: 7 });
  await rollout.look();
  assert.match(rollout.view().rollout?.problem ?? "", /cannot be read: no memory is left/);
  agent.isFull = false;
  await rollout.look();
  assert.deepEqual([agent.changes, rollout.view().rollout?.problem], [1, ""]);
});

test("an agent reports why it cannot apply a topology before the others time out, however slow each attempt is", async () => {
  const { agent, rollout } = agentOf(1, ["west"]);
  const beganAt = agent.clock.at;
  agent.change = async () => {
    agent.clock.at += 7000;
    throw new Error("its folder is gone");
  };
  rollout.onRecord({ key: "topology", value: JSON.stringify({ ...kept, ended: null }), revision: 7 });
  while (agent.written.length === 0 && agent.clock.at < beganAt + 60_000) {
    agent.lastStoreWriteAt = agent.clock.at;
    await rollout.look();
    agent.clock.at += 500;
  }
  const [{ ended } = kept] = agent.written;
  assert.match(ended?.because ?? "", /^west did not apply the topology: .*its folder is gone/);
  assert.ok((ended?.at ?? 0) < beganAt + 15_000);
});

test("a topology whose control store cannot be used reaches no region", async () => {
  const { agent, rollout } = agentOf(1, ["west", "central"]);
  agent.whyNoStore = "no endpoint answers";
  const body = { act: "apply", text: newText, after: topology.digest, confirmWithinMs: 0 } as const;
  const outcome = await rollout.change({ ...body, by: "ann", why: "" }, AbortSignal.timeout(5000));
  assert.equal(outcome.kind === "refused" && outcome.problem.detail, "no endpoint answers");
});

test("a topology that adds a setting that PostgreSQL rejects reaches no region, but an already rejected setting does not block a change", async () => {
  const { agent, rollout } = agentOf(1, ["west", "central"]);
  agent.lacks = { refused: ["setting shared_bufers of pg-west is refused"], missing: ["no postgis"] };
  const signal = AbortSignal.timeout(5000);
  const tried = await rollout.change({ act: "try", text: newText }, signal);
  assert.deepEqual(tried.kind === "answered" && tried.view.lacks, agent.lacks);
  const body = { act: "apply", text: newText, after: topology.digest, confirmWithinMs: 0 } as const;
  const outcome = await rollout.change({ ...body, by: "ann", why: "" }, signal);
  assert.equal(outcome.kind === "refused" && outcome.problem.detail, agent.lacks.refused[0]);
  assert.equal(agent.written.length, 0);
  // It runs without that setting already, and another change must not wait for it.
  agent.lacksNow = agent.lacks;
  assert.equal((await rollout.change({ ...body, by: "ann", why: "" }, signal)).kind, "answered");
});

test("an added region whose host never joined does not block the next topology", async () => {
  const apply = async (number: number, received: readonly string[]) => {
    const body = { act: "apply", text: newText, after: topology.digest, confirmWithinMs: 0 } as const;
    const { rollout } = agentOf(number, received);
    const outcome = await rollout.change({ ...body, by: "ann", why: "" }, AbortSignal.timeout(5000));
    return outcome.kind === "refused" ? outcome.problem.detail : outcome.view.rollout?.regions;
  };
  assert.deepEqual(await apply(1, ["west", "central"]), ["central", "west"]);
});

test("removed regions are cleaned up only by a topology that runs in all regions", async () => {
  const settledBy = async (record: RolloutRecord, overrides: number | null) => {
    const { agent, rollout } = agentOf(1, [], overrides);
    rollout.onRecord({ key: "topology", value: JSON.stringify(record), revision: 7 });
    await rollout.look();
    await rollout.look();
    return agent.settled;
  };
  const back = { ...kept, next: kept.before, before: kept.next };
  assert.deepEqual(await settledBy(back, null), [[next.digest, topology.digest]]);
  assert.deepEqual(await settledBy(kept, 2), [], "the file of this host was changed since");
});
