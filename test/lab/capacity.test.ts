/** The load that the demo chooses on a slow machine. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { measureCapacity, ratesWithin } from "../../src/lab/load/capacity.ts";

test("the demo uses at most a quarter of the capacity, never more than it wants, and enough for a verdict", () => {
  const wanted = { orders: 50, reads: 100 };
  assert.deepEqual(ratesWithin(wanted, 5000), wanted);
  assert.deepEqual(ratesWithin(wanted, 600), wanted);
  assert.deepEqual(ratesWithin(wanted, 240), { orders: 20, reads: 40 });
  assert.deepEqual(ratesWithin(wanted, 0), { orders: 5, reads: 10 });
});

test("refused requests are no capacity", async () => {
  let received = 0;
  await using server = createServer((_request, response) => {
    received++;
    setTimeout(() => response.writeHead(503).end(), 20);
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const edges = [`http://127.0.0.1:${(server.address() as AddressInfo).port}`];
  assert.equal(await measureCapacity([{ name: "west", edges }], new AbortController().signal), 0);
  assert.ok(received > 0);
});
