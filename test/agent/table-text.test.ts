/** Encoding of routing tables in the control store: small tables as plain JSON, large tables compressed. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { decodeRecord } from "../../src/agent/store/decode.ts";
import { encodeTable, tableSizeProblem } from "../../src/agent/store/table-text.ts";
import type { SignedTable } from "../../src/core/model/routing.ts";
import { compileTable } from "../../src/core/traffic/compile.ts";
import { plainShape, topologyOf } from "../../src/sim/shapes.ts";

function tableOf(services: number, urlOf = (index: number) => `http://host-${index}:8080`): SignedTable {
  const topology = topologyOf(plainShape);
  const [service] = topology.services;
  assert.ok(service);
  const table = compileTable({
    topology: {
      ...topology,
      services: Array.from({ length: services }, (_, index) => ({
        ...service,
        name: `s${index}`,
        endpoints: service.endpoints.map((endpoint) => ({ ...endpoint, url: urlOf(index) })),
      })),
    },
    facts: { stores: {}, regions: {}, health: {}, modes: {} },
    previous: null,
    issuedAt: 0,
    issuedBy: "west",
    digest: () => "digest",
  });
  return { table, keyId: "key", signature: "signature" };
}

test("a small table is plain JSON", () => {
  const signed = tableOf(300);
  assert.equal(encodeTable(signed), JSON.stringify(signed));
});

test("a table of five thousand services fits the control store and round-trips", () => {
  const signed = tableOf(5000);
  const text = encodeTable(signed);
  assert.equal(tableSizeProblem(text), null);
  assert.deepEqual(decodeRecord("routing", text), { kind: "decoded", record: signed });
});

test("an oversized table is reported with its size and a remedy", () => {
  const text = encodeTable(tableOf(2000, () => `http://${randomBytes(500).toString("hex")}`));
  assert.match(
    tableSizeProblem(text) ?? "",
    /is \d+ KiB compressed, but the control store accepts at most 1024 KiB: .*split the topology/,
  );
});

test("a table with corrupt compressed services is rejected as invalid", () => {
  const text = encodeTable(tableOf(2000));
  const torn = JSON.stringify({ ...(JSON.parse(text) as object), packed: "bm90IGRlZmxhdGVk" });
  assert.equal(decodeRecord("routing", torn).kind, "poisoned");
});
