/** How an agent reports its observations of service health, and reads those of other agents. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Command } from "../../../src/core/machine/command.ts";
import type { AgentRecord } from "../../../src/core/model/record.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";
import { startAgent } from "../parts/agent.ts";
import { agentRecord } from "../parts/member.ts";

/** Without data stores: the first living region, west, publishes. */
function topologyWith(services: number): Topology {
  const topology = topologyOf(plainShape);
  const [service] = topology.services;
  assert.ok(service);
  return {
    ...topology,
    dataStores: [],
    services: Array.from({ length: services }, (_, index) => ({
      ...service,
      name: `s${index}`,
      dataStores: [],
    })),
  };
}

function ownRecord(commands: readonly Command[]): AgentRecord | undefined {
  const write = commands.find((command) => command.kind === "write" && command.key === "agent/west");
  return write?.kind === "write" ? (write.record as AgentRecord) : undefined;
}

function reportOf(services: number, sees: AgentRecord["sees"]): AgentRecord | undefined {
  const agent = startAgent("west", plainShape, topologyWith(services));
  agent.dispatch({ kind: "sighted", sees, unlisted: "up" });
  return ownRecord(agent.dispatch({ kind: "store-loaded" }));
}

test("every target is listed for agents that treat an unlisted one as unobserved", () => {
  const record = reportOf(2, { "s1/east": "suspected" });
  assert.equal(record?.unlisted, undefined);
  assert.deepEqual(record?.sees, {
    "s0/west": "up",
    "s0/central": "up",
    "s0/east": "up",
    "s1/west": "up",
    "s1/central": "up",
    "s1/east": "suspected",
  });
});

for (const [reported, more, isShort] of [
  ["have the same topology", {}, true],
  ["have another topology", { topology: "another" }, false],
] as const)
  test(`a heartbeat lists ${isShort ? "only targets that are not up" : "every target"} if the other agents ${reported}`, () => {
    const topology = topologyWith(2);
    const agent = startAgent("west", plainShape, topology);
    agent.dispatch({ kind: "sighted", sees: { "s1/east": "down" }, unlisted: "up" });
    for (const region of ["west", "central", "east"]) {
      const record = agentRecord(region, {
        topology: topology.digest,
        ...(region !== "west" && more),
      });
      agent.dispatch({ kind: "record-changed", key: `agent/${region}`, revision: 5, record });
    }
    const record = ownRecord(agent.dispatch({ kind: "store-loaded" }));
    assert.equal(Object.keys(record?.sees ?? {}).length, isShort ? 1 : 6);
    assert.equal(record?.unlisted, isShort ? "up" : undefined);
  });

test("with two thousand services, a heartbeat lists only those that are not up", () => {
  const record = reportOf(2000, { "s7/east": "down" });
  assert.deepEqual([record?.sees, record?.unlisted], [{ "s7/east": "down" }, "up"]);
});

test("both the listed and the unlisted targets of another agent count", () => {
  const topology = topologyWith(2000);
  const agent = startAgent("west", plainShape, topology);
  const hear = (revision: number, region: string, more: Partial<AgentRecord>) =>
    agent.dispatch({
      kind: "record-changed",
      key: `agent/${region}`,
      revision,
      record: agentRecord(region, { topology: topology.digest, unlisted: "up", ...more }),
    });
  const commands = [...agent.dispatch({ kind: "store-loaded" })];
  agent.dispatch({ kind: "sighted", sees: { "s7/east": "down", "s8/east": "down" }, unlisted: "up" });
  for (const revision of [10, 20]) {
    commands.push(...hear(revision, "central", { sees: { "s7/east": "down" } }));
    commands.push(...hear(revision + 1, "east", {}));
  }
  const first = commands.find((command) => command.kind === "publish");
  assert.ok(first?.kind === "publish");
  const outcome = { kind: "succeeded", revision: 30 } as const;
  commands.push(...agent.dispatch({ kind: "write-replied", id: first.id, outcome }));
  const signed = { table: first.table, keyId: "", signature: "" };
  commands.push(...agent.dispatch({ kind: "record-changed", key: "routing", revision: 30, record: signed }));
  const waiting = () => commands.filter((command) => command.kind === "publish").length < 2;
  // Health alone changes a large table every two seconds at most.
  for (let tells = 0; tells < 250 && waiting(); tells++) commands.push(...agent.dispatch({ kind: "woken" }));
  const publish = commands.findLast((command) => command.kind === "publish");
  const servedFrom = (service: string) =>
    publish?.kind === "publish" && publish.table.services[service]?.targets.map(({ region }) => region);
  assert.deepEqual(servedFrom("s7"), ["west", "central"]);
  assert.deepEqual(servedFrom("s8"), ["west", "central", "east"]);
});

test("without a data store, the next agent publishes what the lost publisher has left undone", () => {
  const agent = startAgent("central", plainShape, topologyWith(1));
  const publishes = (commands: readonly Command[]) => commands.some(({ kind }) => kind === "publish");
  agent.dispatch({ kind: "record-changed", key: "agent/west", revision: 5, record: agentRecord("west") });
  assert.equal(publishes(agent.dispatch({ kind: "store-loaded" })), false);
  agent.wait(10_000);
  assert.equal(publishes(agent.dispatch({ kind: "woken" })), true);
});
