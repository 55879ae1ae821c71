/** The order and patience with which a client of the lab tries its edges. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { monotonicNow } from "../../src/host/monotonic.ts";
import { Client } from "../../src/lab/load/client.ts";

test("a client returns to the edge that held its request before three frozen edges use up its deadline", async (t) => {
  let requests = 0;
  const holding = createServer((_, response) => {
    if (1 < ++requests) response.end("{}");
  });
  const edges: string[] = [];
  for (const server of [holding, createServer(), createServer(), createServer()]) {
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.after(() => server.close().closeAllConnections());
    edges.push(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  }
  const client = new Client({ name: "east", edges }, { attemptTimeoutMs: 200, deadlineMs: 3000, avoidMs: 0 });
  t.after(() => client.close());
  const { status, edge } = await client.ask({
    method: "GET",
    path: "/",
    headers: {},
    body: "",
    repeatable: true,
    dueAt: monotonicNow(),
  });
  assert.deepEqual([status, edge], [200, edges[0]]);
});
