/** Request placement as shown in the status. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { placementViews, withLocalRegions } from "../../src/agent/status/placement-view.ts";
import type { AgentState } from "../../src/core/machine/state.ts";
import type { ServiceView } from "../../src/core/model/status.ts";
import type { Service } from "../../src/core/model/topology.ts";
import { roundTripsIn } from "../../src/core/traffic/distance/round-trips.ts";
import { compile, facts, topology as plain } from "../core/traffic/tables.ts";

function viewOf(change: Partial<Service>, health = facts.health) {
  const service = { ...plain.services[0]!, ...change };
  const regions = plain.regions.map((one) =>
    one.name === "east" ? { ...one, role: "active" as const } : one,
  );
  const topology = { ...plain, regions, services: [service] };
  const agents = { west: { record: { roundTripMs: { central: 20, east: 140 } } } };
  const table = compile({
    topology,
    facts: { ...facts, health, roundTripOf: roundTripsIn(topology, agents) },
  });
  return placementViews({ topology, agents, routing: { signed: { table } } } as unknown as AgentState)(
    service,
  )!;
}

test("the status names the preferred region, the distances and the exceptions", () => {
  assert.match(viewOf({}).text, /^requests go to west, beside .*20 ms from central, 140 ms from east/);
  assert.match(viewOf({}, { orders: { west: "down" } }).text, /central, nearest to/);
});

test("a region that serves locally is named once, and only for its service", () => {
  const services = ["orders", "search"].map((name) => ({ name, placement: viewOf({}) }) as ServiceView);
  const report = { service: "orders", region: "east" };
  const [orders, search] = withLocalRegions(services, [report, report]);
  assert.match(orders?.placement?.text ?? "", /stay in east, where/);
  assert.equal(search, services[1]);
});
