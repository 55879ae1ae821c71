/** When an agent stops waiting for the sessions of a gate. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { EdgeGate } from "../../../src/adapters/edge/edge-gate.ts";
import { startOrigin } from "../../edge/parts/origins.ts";

for (const [counts, left] of [
  [[900, 600, 300, 0], 0],
  [[3, 2, 1, 0], 2],
] as const)
  test(`a drain of ${counts[0]} sessions that is still advancing at its time limit leaves ${left}`, async (t) => {
    const limit = new AbortController();
    let calls = 0;
    await using edge = await startOrigin((_request, response) => {
      if (calls === 1) limit.abort();
      response.setHeader("content-type", "application/json").end(JSON.stringify({ open: counts[calls++] }));
    });
    const gate = new EdgeGate({ admin: { host: "127.0.0.1", port: edge.port }, token: "test" });
    t.after(() => gate.close());
    assert.equal(await gate.drain("pg", limit.signal), left);
  });

for (const [isUrgent, outcome] of [
  [false, 0],
  [true, "rejected"],
] as const)
  test(`a gate that is too busy to respond at once is ${isUrgent ? "not awaited in an urgent" : "awaited in a planned"} change`, async (t) => {
    const limit = new AbortController();
    const counts = [128, 0];
    await using edge = await startOrigin(async (_request, response) => {
      const open = counts.shift();
      limit.abort();
      if (open !== 0) await (isUrgent ? once(response, "close") : sleep(700));
      response.setHeader("content-type", "application/json").end(JSON.stringify({ open }));
    });
    const gate = new EdgeGate({ admin: { host: "127.0.0.1", port: edge.port }, token: "test" });
    t.after(() => gate.close());
    assert.equal(await gate.drain("pg", limit.signal, isUrgent).catch(() => "rejected"), outcome);
  });
