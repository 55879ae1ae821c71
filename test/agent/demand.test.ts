/** The demand records that an agent reads for readiness. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { createDemand } from "../../src/agent/history/demand.ts";
import type { AgentParts } from "../../src/agent/parts.ts";
import { recordKeys } from "../../src/core/model/record.ts";
import type { Edge } from "../../src/core/model/topology.ts";
import { peakDemand } from "../../src/core/review/demand.ts";
import { plainShape, topologyOf } from "../../src/sim/shapes.ts";

test("the hold capacity of a removed edge or host no longer counts, but its load does", async () => {
  // The host of east has lost its edge, and the region north was removed.
  const edges = ["west", "central"].map((region) => ({ name: `edge-${region}`, region }) as Edge);
  const capacities = { west: 17_000, central: 8000, east: 800, north: 400 };
  const records = Object.entries(capacities).map(([host, holdCapacity]) => ({
    key: recordKeys.demand(host),
    value: JSON.stringify({
      schema: 1,
      runs: { version: "0.8.0", topology: "t", since: 0 },
      holds: {},
      holdCapacity,
      hours: [{ at: 0, asked: 100, carried: {}, wrote: {} }],
    }),
  }));
  const parts = { clock: systemClock, store: { list: async () => ({ records }) } } as unknown as AgentParts;
  const topology = { ...topologyOf(plainShape), edges };
  const all = await createDemand(topology, "west", parts, () => assert.fail()).all();
  assert.deepEqual(
    all.flatMap(({ holdCapacity }) => holdCapacity ?? []),
    [17_000, 8000],
  );
  assert.equal(peakDemand(all, 0), 400);
});
