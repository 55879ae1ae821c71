/** Agents run a live drill over one control store, on a clock that the test moves. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import type { AgentParts, MemberParts } from "../../../src/agent/parts.ts";
import { readIncidents } from "../../../src/agent/store/incidents.ts";
import { edgeFaultMs, type FaultOrder } from "../../../src/core/model/review/fault.ts";
import { createLiveDrills } from "../../../src/features/drills/live-drills.ts";
import { createDrillRecords } from "../../../src/features/drills/record.ts";
import type { Store } from "../../../src/ports/store.ts";
import { crash, errors, topology as oneHostEach, regions, view } from "../../core/review/drill/world.ts";
import { manualRuntime } from "../../runtime/runtimes.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";
import { openSharedStore } from "../auth/region.ts";

const signal = () => AbortSignal.timeout(20_000);

async function installation(t: TestContext, reads = ["faults"], topology = oneHostEach) {
  const root = temporaryDirectory();
  const store = await openSharedStore(root);
  t.after(() => store.close());
  const world = { now: 0, kills: 0, faultUntil: 0, isStoreLost: false };
  /** Edge -> the time at which its fault expires. */
  const faults = new Map<string, number>();
  const failingEdges = () => [...faults].flatMap(([edge, until]) => (world.now < until ? [edge] : []));
  const clock = { ...systemClock, now: () => world.now, wall: () => world.now } as AgentParts["clock"];
  const member = { database: { end: async () => void world.kills++ } } as unknown as MemberParts;
  const agents = Object.fromEntries(
    regions.map((name) => [name, { revision: 1, record: { boot: "first", reads } }]),
  );
  const flaky = {
    get: store.get.bind(store),
    list: store.list.bind(store),
    compareAndSwap: (...call: Parameters<Store["compareAndSwap"]>) =>
      world.isStoreLost ? Promise.reject(new Error("lost")) : store.compareAndSwap(...call),
  } as Store;
  const agentOf = (region: string, boot = "first") => {
    const planes = {
      inject: async (edges: readonly string[], { forMs }: { readonly forMs: number }) => {
        for (const edge of edges) faults.set(edge, world.now + forMs);
        world.faultUntil = world.now + forMs;
        return "";
      },
    };
    const runtime = manualRuntime({ store: flaky, clock });
    const drills = createLiveDrills(runtime, {
      topology,
      region,
      boot,
      state: () => ({ topology, agents }),
      whyNoEvacuation: () => "",
      incidents: () => readIncidents({ store: flaky, clock }),
      view: () => ({ ...view, region, isStoreLost: world.isStoreLost }),
      parts: { store: flaky, clock, log: () => undefined, planes, members: new Map([["pg-west", member]]) },
    });
    return {
      ...drills,
      order: ({ id, fault, region: where, forMs, by, why }: FaultOrder) =>
        drills.start({ id, fault, region: where, forMs, by, why }, signal()),
      /** Lets time pass, with a round every 500 ms. */
      async run(forMs: number) {
        for (const until = world.now + forMs; world.now < until; world.now += 500) {
          const record = await store.get("fault", signal());
          if (record) runtime.hear(record);
          await runtime.spawn("the drill", runtime.look);
        }
      },
    };
  };
  return { world, agentOf, failingEdges, filed: createDrillRecords({ store, clock }).all };
}

test("a primary is killed once, also if the order is sent twice and its agent restarts", async (t) => {
  const { world, agentOf } = await installation(t);
  const [west, east] = [agentOf("west"), agentOf("east")];
  assert.deepEqual([(await east.order(crash)).kind, (await west.order(crash)).kind], ["ordered", "ordered"]);
  assert.equal((await east.order({ ...crash, id: "two" })).kind, "refused");
  await east.run(1000);
  assert.equal(world.kills, 0);
  await west.run(2000);
  await agentOf("west").run(2000);
  await agentOf("west", "second").run(2000);
  assert.deepEqual([world.kills, west.all().length], [1, 1]);
});

test("if the agent that runs a drill dies, the injected fault expires and another agent records the drill as unproven", async (t) => {
  const { world, agentOf, filed } = await installation(t);
  const [west, east] = [agentOf("west"), agentOf("east")];
  await east.order(errors);
  await west.run(2000);
  const diedAt = world.now;
  assert.ok(diedAt < world.faultUntil);
  await east.run(17_000);
  assert.ok(world.faultUntil <= diedAt + edgeFaultMs);
  assert.deepEqual(
    (await filed()).map(({ outcome, isSimulated, by }) => [outcome, isSimulated, by]),
    [["unproven", false, "ada"]],
  );
  assert.deepEqual(east.statusFields(), {});
});

test("an injected fault is removed when the control store is lost, and is not injected again when the store returns", async (t) => {
  const { world, agentOf } = await installation(t);
  const west = agentOf("west");
  await west.order(errors);
  await west.run(2000);
  const lostAt = world.now;
  world.isStoreLost = true;
  await west.run(1000);
  world.isStoreLost = false;
  await west.run(1000);
  assert.deepEqual([world.faultUntil, west.all()[0]?.result?.code], [lostAt, "redundancy"]);
});

test("a stop through another agent removes the fault in the next round", async (t) => {
  const { world, agentOf } = await installation(t);
  const west = agentOf("west");
  await west.order(errors);
  await west.run(1000);
  assert.equal((await agentOf("east").stop("ben", signal())).kind, "ordered");
  await west.run(500);
  assert.ok(world.faultUntil < world.now);
});

/** A drill has started in west, whose second host has an edge too. */
async function drillOnTwoHosts(t: TestContext, forMs: number) {
  const edge = oneHostEach.edges.find(({ region }) => region === "west");
  assert.ok(edge);
  const edges = [...oneHostEach.edges, { ...edge, name: "second", hostName: "west-2" }];
  const parts = await installation(t, ["faults"], { ...oneHostEach, edges });
  const [west, neighbour] = [parts.agentOf("west"), parts.agentOf("west-2")];
  await west.order({ ...errors, forMs });
  await neighbour.run(500);
  assert.deepEqual(parts.failingEdges(), []);
  for (const agent of [west, neighbour, parts.agentOf("east")]) await agent.run(500);
  assert.deepEqual(parts.failingEdges(), [edge.name, "second"]);
  return { ...parts, west, neighbour };
}

test("every host of the region injects a request fault, and removes it when the drill stops", async (t) => {
  const { west, neighbour, failingEdges } = await drillOnTwoHosts(t, 60_000);
  await west.stop("ben", signal());
  for (const agent of [west, neighbour]) await agent.run(500);
  assert.deepEqual(failingEdges(), []);
});

test("a second host removes its injected fault at the time limit, but does not record the drill's result", async (t) => {
  const { neighbour, failingEdges } = await drillOnTwoHosts(t, 6000);
  await neighbour.run(5500);
  assert.deepEqual([failingEdges(), neighbour.all()[0]?.result], [[], null]);
});

test("a second host does not resume its fault when the control store returns", async (t) => {
  const { world, neighbour, failingEdges } = await drillOnTwoHosts(t, 60_000);
  world.isStoreLost = true;
  await neighbour.run(1000);
  world.isStoreLost = false;
  await neighbour.run(1000);
  assert.deepEqual(failingEdges(), []);
});
