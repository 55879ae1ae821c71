/** A drain is accepted only if the other regions have the capacity, and no other drain would be undone. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decideDrain } from "../../../src/core/machine/drains.ts";
import type { AgentState } from "../../../src/core/machine/state.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import type { Drain } from "../../../src/core/model/traffic/drain.ts";
import { compile, facts, topology } from "../traffic/tables.ts";

const west: Drain = { region: "west", service: null, percent: 100, number: 0 };

/** `carries`: the requests per second that each region can serve. */
function decide(
  carries: number,
  demandRps: number,
  drain: Drain = west,
  standing: readonly Drain[] = [],
  down: readonly string[] = [],
) {
  const sized: Topology = {
    ...topology,
    regions: topology.regions.map((region) => ({
      ...region,
      capacityRps: region.role === "witness" ? 0 : carries,
    })),
    services: topology.services.map((service) => ({ ...service, demandRps })),
  };
  const health = { orders: Object.fromEntries(down.map((region) => [region, "down" as const])) };
  const table = compile({ topology: sized, facts: { ...facts, health, drains: standing } });
  const drains = Object.fromEntries(
    standing.map(({ region, service, percent, number }) => {
      const order = { number, percent, by: "lead", why: "", at: 0, forMs: 0, ended: null };
      const record = { schema: 1 as const, region, service, order, before: [] };
      return [service === null ? region : `${region}/${service}`, { record, revision: 1 }];
    }),
  );
  const routing = { signed: { table, keyId: "k", signature: "s" } } as unknown as AgentState["routing"];
  return decideDrain({ topology: sized, routing, drains }, drain);
}

test("DRAIN-3: a region is drained as far as the others can carry its requests", () => {
  assert.equal(decide(100, 200).kind, "drain");
  assert.deepEqual(decide(100, 250), {
    kind: "refuse",
    because: "east and central can serve 200 requests/s, and would have to serve 250",
    percentMax: 80,
  });
  assert.equal(decide(100, 250, { ...west, percent: 80 }).kind, "drain");
  assert.equal(decide(0, 250).kind, "drain", "no capacity is declared");
  assert.equal(decide(100, 250, { ...west, service: "orders" }).kind, "refuse");
});

test("drained and failed regions add no capacity, and a failed region can always be drained", () => {
  assert.equal(decide(100, 150, west, [{ ...west, region: "east" }]).kind, "refuse");
  assert.equal(decide(100, 150, west, [], ["east"]).kind, "refuse");
  assert.equal(decide(100, 250, west, [], ["west"]).kind, "drain");
});

test("DRAIN-4: the last open region cannot be drained, but a single-region service blocks no drain", () => {
  const others = ["central", "east"].map((region) => ({ ...west, region }));
  const refused = decide(0, 0, west, others);
  assert.equal(
    refused.kind === "refuse" && refused.because,
    "orders has no other region: east and central are drained too",
  );
  assert.equal(decide(0, 0, { ...west, percent: 99 }, others).kind, "drain");
});
