/** The routing table during the pause of a major upgrade. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { compileTable } from "../../../src/core/traffic/compile.ts";
import { holdForPrimary } from "../../../src/core/traffic/mode.ts";
import { digest } from "../../../src/host/digest.ts";
import { plainShape, storeName, topologyOf } from "../../../src/sim/shapes.ts";

const topology = topologyOf(plainShape);

for (const [when, changing, holdMs, reads, holdMaxMs] of [
  ["in a switchover", true, undefined, "admit", 10_000],
  ["in a long pause", true, 60_000, "hold", 70_000],
  ["after a long pause", false, 60_000, "admit", 70_000],
] as const)
  test(`${when}, edges ${reads} reads, and requests may wait for ${holdMaxMs} ms`, () => {
    const stores = { [storeName]: { epoch: 1, writer: null, changing, holdMs } };
    const facts = { regions: {}, stores, health: {}, modes: {} };
    const table = compileTable({ topology, facts, previous: null, issuedAt: 0, issuedBy: "", digest });
    const service = Object.values(table.services)[0] ?? assert.fail();
    const { kind } = holdForPrimary(table, service, { safe: true, idempotent: true, primaryFailing: false });
    assert.deepEqual([kind, service.rules.holdMaxMs], [reads, holdMaxMs]);
  });
