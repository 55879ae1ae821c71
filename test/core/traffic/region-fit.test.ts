/** CLAIM-4: capacity and latency targets in the choice of a region. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { TrafficClass } from "../../../src/core/model/traffic/degradation.ts";
import { unsuitedRegions } from "../../../src/core/traffic/failover/region-fit.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";

const plain = topologyOf({ ...plainShape, members: 4 });
const agents = {
  central: { record: { roundTripMs: { west: 500, east: 10, north: 100 } } },
  north: { record: { roundTripMs: { west: 10, central: 100, east: 100 } } },
};

function unsuited(latencyTargetMs: number, capacityRps: number) {
  const topology = {
    ...plain,
    regions: plain.regions.map((one) => (one.name === "east" ? { ...one, capacityRps } : one)),
    services: plain.services.map((one) => ({
      ...one,
      demandRps: 100,
      classes: [{ latencyTargetMs } as TrafficClass],
    })),
  };
  return plain.dataStores.flatMap((store) => [...unsuitedRegions({ topology, agents }, store, "west")]);
}

test("a region is unsuited if it declares too little capacity", () => {
  assert.deepEqual(
    [0, 99, 100].map((capacityRps) => unsuited(1000, capacityRps)),
    [[], ["east"], []],
  );
});

test("a region is unsuited if the round trips from the farthest remaining service and to the nearest remaining standby exceed the latency target", () => {
  assert.deepEqual(
    [109, 110, 200].map((targetMs) => unsuited(targetMs, 0)),
    [["central", "north"], ["north"], []],
  );
});
