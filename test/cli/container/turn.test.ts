/** Regions are upgraded one at a time, including one that cannot be drained. The agent's rules and status are the real ones. */
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { viewRegion } from "../../../src/agent/status/region-view.ts";
import type { Connection } from "../../../src/cli/connect.ts";
import { handoverOf, resume, takeTurn } from "../../../src/cli/container/handover.ts";
import { nextUpgradeStep } from "../../../src/cli/container/handover-step.ts";
import { type AgentState, initialState } from "../../../src/core/machine/state.ts";
import { HoldfastError } from "../../../src/core/model/error-code.ts";
import { scopesInMaintenance } from "../../../src/core/model/shutdown-blockers.ts";
import type { DrainBody, StatusView } from "../../../src/core/model/status.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import { whyNoDrain } from "../../../src/features/traffic-orders/drains.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";
import { agentRecord } from "../../core/parts/member.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";
import { writeOneRegion } from "../one-region.ts";

const plain = topologyOf(plainShape);
const withListedHosts: Topology = {
  ...plain,
  regions: plain.regions.map((region) => {
    const { name, agent } = region;
    return agent ? { ...region, hosts: [{ name: name as string, zone: name, agent }] } : region;
  }),
};

/** No region has the capacity for another's requests. */
function cluster(topology: Topology) {
  const agents = topology.regions.map(({ name }) => {
    const record = agentRecord(name);
    return [name, { record, revision: 1, seenAt: 0, aliveSince: 0 }] as const;
  });
  let state: AgentState = {
    ...initialState({ self: "west", boot: "b", topology, at: 0 }),
    agents: Object.fromEntries(agents),
  };
  const status = () =>
    ({
      requests: [],
      dataStores: [],
      routing: { drains: Object.fromEntries(Object.keys(state.drains ?? {}).map((scope) => [scope, 1])) },
      regions: topology.regions.map((region) => viewRegion(state, region, 0, [])),
    }) as unknown as StatusView;
  const drain = (region: string, body: DrainBody) => {
    if (topology.regions.some(({ name }) => name === region))
      throw new HoldfastError("HOLDFAST_DRAIN_REFUSED", "no capacity");
    if (whyNoDrain(state, region, body)) throw new HoldfastError("HOLDFAST_REQUEST_INVALID", "no such host");
    const order = { ...body, number: 1, at: 0, ended: null, maintenance: { led: [] } };
    const record = { schema: 1, region, service: null, order, before: [] } as const;
    state = { ...state, drains: body.percent === 0 ? {} : { [region]: { record, revision: 1 } } };
    return record;
  };
  const ask = async (question: (client: unknown) => unknown) => await question({ status, drain });
  const connection = { ask } as Connection;
  return { status, west: { connection, host: "west", checkQuorum: async () => null, log: () => undefined } };
}

describe("the upgrade of a region that cannot be drained", { concurrency: true }, () => {
  const { signal } = new AbortController();
  for (const [name, topology] of [
    ["lists no hosts", plain],
    ["lists one host", withListedHosts],
  ] as const)
    test(`makes other regions wait until it has finished, if the region ${name}`, async () => {
      const { status, west } = cluster(topology);
      assert.equal(await takeTurn(west, 60_000, signal), null);
      assert.deepEqual(scopesInMaintenance(status()), ["west:west"]);
      assert.equal(nextUpgradeStep(status(), "east", true).kind, "wait");
      await resume(west, signal);
      assert.deepEqual(scopesInMaintenance(status()), []);
    });
});

test("the upgrade job holds a maintenance as the host whose next pod ends it", (t) => {
  const configDir = temporaryDirectory(t);
  const ports = { agent: 7400, origin: 3000, http: 8080, admin: 7401 };
  writeOneRegion(configDir, { name: "shop", leaseProfile: "fast", ports });
  mkdirSync(join(configDir, "secrets"));
  writeFileSync(join(configDir, "secrets/token"), "0123456789abcdef".repeat(4));
  const [job, pod] = (["any-agent", "own-agent"] as const).map(
    (through) => handoverOf({ configDir, host: "west", log: () => undefined }, through).connection.origin,
  );
  assert.match(job ?? "", /@west$/);
  assert.equal(job, pod);
});
