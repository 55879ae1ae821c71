/** What the dry run of `apply` says about where requests go. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { placementChanges } from "../../src/agent/status/placement-changes.ts";
import type { StatusView } from "../../src/core/model/status.ts";
import { topology } from "../core/traffic/tables.ts";

const regions = topology.regions.map((one) => ({ ...one, agent: { host: one.name, port: 1 } }));
const before = { ...topology, regions, services: topology.services.slice(0, 1) };
const running = {
  dataStores: [{ name: "orders-db", holder: "pg-west" }],
  links: [{ from: "central", to: "west", roundTripMs: 70 }],
} as unknown as StatusView;

test("a change of placement is listed with its latency, whichever setting causes it", () => {
  const observing = { ...before, mode: "observe" } as const;
  assert.match(placementChanges(before, observing, running).join(), /observe.* 70 ms .* query/);
  assert.match(placementChanges(observing, before, running).join(), /west.* 70 ms .* request/);
  assert.deepEqual(placementChanges(before, { ...before, mode: "approve" }, running), []);
});
