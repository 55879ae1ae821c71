/** Edges must accept the table of any topology, because one invalid service would reject it for all. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { compileTable } from "../../../src/core/traffic/compile.ts";
import { sha256 } from "../../../src/edge/table/signature.ts";
import { readRoute } from "../../../src/edge/table/table-schema.ts";
import { topologyArb } from "../../core/config/arbitrary.ts";

test("the table of any topology passes the edge's schema", async () => {
  let withRules = 0;
  await fc.assert(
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
        // Parsing returns the same table: no value is reinterpreted.
        assert.deepEqual(readRoute(service.name, route), { kind: "parsed", route });
        if (topology.mode === "observe") {
          assert.equal(table.services[service.name]?.traffic?.failover?.enabled, false);
          continue;
        }
        // Unused fields are absent instead of empty, which keeps the table small.
        assert.deepEqual(route?.traffic, service.traffic);
        assert.equal(Object.hasOwn(route ?? {}, "traffic"), service.traffic !== undefined);
        if (service.traffic) withRules++;
      }
    }),
  );
  assert.ok(withRules > 0, "no topology had any rules: this proves nothing");
});
