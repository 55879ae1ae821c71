/** Edges must accept the table of any topology, because one invalid service would reject it for all. */
import assert from "node:assert/strict";
import { test } from "node:test";
import fc from "fast-check";
import { compileTable } from "../../../src/core/traffic/compile.ts";
import { sha256 } from "../../../src/edge/table/signature.ts";
import { readRoute } from "../../../src/edge/table/table-schema.ts";
import { topologyArb } from "../../core/config/arbitrary.ts";

test("the table of any topology passes the edge's schema", () => {
  let withRules = 0;
  fc.assert(
    fc.property(topologyArb, (some) => {
      const topology = { ...some, digest: "t" };
      const facts = { stores: {}, regions: {}, health: {}, modes: {} };
      const table = compileTable({
        topology,
        facts,
        previous: null,
        issuedAt: 0,
        issuedBy: "a",
        digest: sha256,
      });
      const services = JSON.parse(JSON.stringify(table.services)) as Record<string, { traffic?: unknown }>;
      for (const service of topology.services) {
        const route = services[service.name];
        // Also read it is what it was: nothing is taken for something else.
        assert.deepEqual(readRoute(service.name, route), { kind: "parsed", route });
        if (topology.mode === "observe") {
          assert.equal(table.services[service.name]?.traffic?.failover?.enabled, false);
          continue;
        }
        // Absent and not empty where nothing is asked for: a table costs what it says.
        assert.deepEqual(route?.traffic, service.traffic);
        assert.equal(Object.hasOwn(route ?? {}, "traffic"), service.traffic !== undefined);
        if (service.traffic) withRules++;
      }
    }),
  );
  assert.ok(withRules > 0, "no topology had any rules: this proves nothing");
});
