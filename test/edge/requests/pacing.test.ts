/** A hold that only paces requests refuses none (PACING-1), and waits for no slow client. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { edgeConfig, folder, startHere, until } from "../parts/edges.ts";
import { openRaw } from "../parts/raw-client.ts";
import { rules, service, signed, table, target } from "../parts/tables.ts";

for (const [when, method, count, limits] of [
  ["its hold time is over", "POST", 12, { holdMaxMs: 50 }],
  ["its service holds nothing", "POST", 12, { holdMaxMs: 0 }],
  ["the queue is full", "GET", 60, { holdMaxMs: 300, holdMaxCount: 1 }],
] as const)
  test(`a ${method} that waits for its turn at a new primary is sent when ${when}`, async (t) => {
    // Nothing completes until every request has arrived or has been refused.
    const waiting: ServerResponse[] = [];
    let left: number = count;
    const settle = () => {
      if (--left === 0) for (const response of waiting) response.end();
    };
    const origin = createServer((request, response) => {
      if (request.url !== "/order") return void response.end();
      waiting.push(response);
      settle();
    });
    origin.on("clientError", (_error, socket) => socket.write("N"));
    await once(origin.listen(0, "127.0.0.1"), "listening");
    t.after(() => origin.close().closeAllConnections());
    const { port } = origin.address() as AddressInfo;
    using directory = folder();
    await using edge = await startHere(edgeConfig(directory.path));
    const orders = service([target("west", port)], {
      dataStores: ["db"],
      rules: { ...rules, tryTimeoutMs: 30_000, ...limits },
    });
    for (const epoch of [1, 2]) {
      const writer = { member: `pg${epoch}`, region: "west", gate: { host: "127.0.0.1", port } };
      const stores = { db: { epoch, writer, changing: false } };
      await edge.apply(signed(table(epoch, { epoch, services: { orders }, stores })));
    }
    const send = async () => {
      const response = await fetch(`${edge.http}/order`, { method });
      if (!response.ok) settle();
      await response.text();
      return response.status;
    };
    assert.deepEqual(new Set(await Promise.all(Array.from({ length: count }, send))), new Set([200]));
  });

test("slow uploads do not keep other writes from a new primary", async (t) => {
  let uploads = 0;
  const origin = createServer((request, response) => {
    if (request.url === "/upload") uploads++;
    request.resume().on("end", () => response.end());
  });
  origin.on("clientError", (_error, socket) => socket.end("N"));
  await once(origin.listen(0, "127.0.0.1"), "listening");
  t.after(() => origin.close().closeAllConnections());
  const { port } = origin.address() as AddressInfo;
  using directory = folder();
  await using edge = await startHere(edgeConfig(directory.path));
  const orders = service([target("west", port)], {
    dataStores: ["db"],
    rules: { ...rules, tryTimeoutMs: 30_000, holdMaxMs: 2000 },
  });
  for (const epoch of [1, 2]) {
    const writer = { member: `pg${epoch}`, region: "west", gate: { host: "127.0.0.1", port } };
    const stores = { db: { epoch, writer, changing: false } };
    await edge.apply(signed(table(epoch, { epoch, services: { orders }, stores })));
  }
  const head = "POST /upload HTTP/1.1\r\nhost: shop\r\ncontent-length: 5000000\r\n\r\n";
  const clients = Array.from({ length: 8 }, () => openRaw(edge.http, `${head}first bytes`));
  using _ = {
    [Symbol.dispose]() {
      for (const { socket } of clients) socket.destroy();
    },
  };
  await until(() => uploads === clients.length, "the uploads have begun");
  const holds = async () => (await edge.metrics()).match(/^holdfast_edge_held_total.*/gm);
  const before = await holds();
  assert.equal((await fetch(`${edge.http}/order`, { method: "POST" })).status, 200);
  assert.deepEqual(await holds(), before);
});
