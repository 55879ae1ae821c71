/** Non-idempotent requests: the edge waits for their response instead of retrying. */
import assert from "node:assert/strict";
import type { ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { edgeConfig, folder, startHere, until } from "../../../edge/parts/edges.ts";
import { startOrigin } from "../../../edge/parts/origins.ts";
import { patient, rules, service, signed, table, target } from "../../../edge/parts/tables.ts";

const hasty = { ...rules, tryTimeoutMs: 100 };

test("a non-idempotent request does not reuse a connection that its service may be closing", async () => {
  using state = folder();
  const sockets = new Set<Socket>();
  await using west = await startOrigin((request, response) => {
    sockets.add(request.socket);
    // Node then does not announce when it closes idle connections.
    response.setHeader("connection", "keep-alive").end();
  });
  await using edge = await startHere(edgeConfig(state.path));
  await edge.apply(
    signed(table(1, { services: { orders: service([target("west", west.port)], { rules: patient }) } })),
  );
  for (const [method, connections] of [
    ["POST", 1],
    ["GET", 1],
    ["POST", 2],
  ] as const) {
    await fetch(edge.http, { method });
    assert.equal(sockets.size, connections);
    const idleUntil = performance.now() + 1100;
    await until(() => idleUntil < performance.now(), "its connection is idle for a while");
  }
});

test("a non-idempotent request does not reuse a connection after half of the announced keep-alive timeout", async () => {
  using state = folder();
  const sockets = new Set<Socket>();
  await using west = await startOrigin(({ socket }, response) => {
    sockets.add(socket);
    response.setHeader("connection", "keep-alive").setHeader("keep-alive", "timeout=3").end();
  });
  await using edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", west.port)], { rules: patient });
  await edge.apply(signed(table(1, { services: { orders } })));
  await fetch(edge.http, { method: "POST" });
  await sleep(1550);
  await fetch(edge.http, { method: "POST" });
  assert.equal(sockets.size, 2);
});

test("EXCHANGE-5: the edge waits for a late response instead of reporting an unknown outcome", async () => {
  using state = folder();
  let seen = 0;
  await using west = await startOrigin(async (request, response) => {
    if (request.url === "/healthz") {
      response.end();
      return;
    }
    seen++;
    await sleep(5 * hasty.tryTimeoutMs);
    response.end("written");
  });
  await using edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", west.port)], { rules: hasty });
  await edge.apply(signed(table(1, { services: { orders } })));
  const answer = await fetch(edge.http, { method: "POST", body: "no key" });
  assert.deepEqual([answer.status, await answer.text(), seen], [200, "written", 1]);
});

test("EXCHANGE-5: a request is retried after a late 503 with `x-holdfast-retry: nothing-done`", async () => {
  using state = folder();
  let seen = 0;
  await using west = await startOrigin(async (request, response) => {
    if (request.url === "/healthz") response.end();
    else if (++seen === 2) response.end("written");
    else {
      await sleep(2 * hasty.tryTimeoutMs);
      response.writeHead(503, { "x-holdfast-retry": "nothing-done" }).end();
    }
  });
  await using edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", west.port)], { rules: hasty });
  await edge.apply(signed(table(1, { services: { orders } })));
  const answer = await fetch(edge.http, { method: "POST", body: "no key" });
  assert.deepEqual([answer.status, await answer.text(), seen], [200, "written", 2]);
});

test("EXCHANGE-5: the edge waits until answerTimeoutMs while the target accepts connections", async () => {
  for (const isBusy of [false, true]) {
    using state = folder();
    // A service with one worker responds to no other request meanwhile.
    await using west = await startOrigin(({ method }, response) => {
      if (method === "GET" && !isBusy) response.end("west");
    });
    await using edge = await startHere(edgeConfig(state.path));
    const orders = service([target("west", west.port)], { rules: { ...hasty, answerTimeoutMs: 1500 } });
    await edge.apply(signed(table(1, { services: { orders } })));
    const began = performance.now();
    const writes = Array.from({ length: 4 }, () => fetch(edge.http, { method: "POST", body: "no key" }));
    for (const answer of await Promise.all(writes)) {
      assert.equal(answer.status, 502);
      assert.match(await answer.text(), /HOLDFAST_OUTCOME_UNKNOWN/);
    }
    assert.ok(1500 <= performance.now() - began);
  }
});

test("EXCHANGE-5: a stall of the edge does not make a healthy target count as down", async () => {
  using state = folder();
  await using west = await startOrigin(async ({ method }, response) => {
    if (method === "POST") {
      // The edge runs in this process too.
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 700);
      await sleep(20);
    }
    response.end();
  });
  await using edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", west.port)], { rules: { ...rules, holdMaxMs: 650 } });
  await edge.apply(signed(table(1, { services: { orders } })));
  assert.equal((await fetch(edge.http, { method: "POST", body: "no key" })).status, 200);
});

test("during a long write pause, a request in flight may outlast the drain timeout of a target that was removed from the routing table", async () => {
  using state = folder();
  const waiting: ServerResponse[] = [];
  await using west = await startOrigin((_request, response) => waiting.push(response));
  await using central = await startOrigin((_request, response) => response.end());
  await using edge = await startHere(edgeConfig(state.path, { drainMs: 20 }));
  await edge.apply(signed(table(1, { services: { orders: service([target("west", west.port)]) } })));
  const write = fetch(edge.http, { method: "POST", body: "no key" });
  await until(() => waiting.length > 0, "the service has the request");
  const stores = { "orders-db": { epoch: 1, writer: null, changing: true, holdMs: 60_000 } };
  const services = { orders: service([target("central", central.port)]) };
  assert.equal((await edge.apply(signed(table(2, { services, stores })))).kind, "applied");
  await sleep(100);
  waiting[0]?.end();
  assert.equal((await write).status, 200);
});

test("after a failover of following state, the old primary's host acknowledges no upload that was in flight", async () => {
  using state = folder();
  const waiting: ServerResponse[] = [];
  await using west = await startOrigin((_request, response) => waiting.push(response));
  await using central = await startOrigin((_request, response) => response.end());
  await using edge = await startHere(edgeConfig(state.path));
  let generation = 0;
  const statusAfterMove = async (method: string, hasFollowingState: boolean) => {
    const serveFrom = async (region: string, port: number) => {
      const stores = { "orders-db": { epoch: 1, writer: null, changing: false, hasFollowingState } };
      const more = { isPrimaryOnly: true, dataStores: ["orders-db"], rules: patient };
      const services = { orders: service([target(region, port)], more) };
      assert.equal((await edge.apply(signed(table(++generation, { services, stores })))).kind, "applied");
    };
    await serveFrom("west", west.port);
    const request = fetch(edge.http, { method });
    await until(() => waiting.length > 0, "the service has the request");
    await serveFrom("central", central.port);
    waiting.pop()?.writeHead(201).end();
    return (await request).status;
  };
  assert.equal(await statusAfterMove("GET", true), 201);
  assert.equal(await statusAfterMove("POST", false), 201);
  assert.equal(await statusAfterMove("POST", true), 502);
});

test("a held request keeps its long hold time when a new routing table shortens the hold time", async () => {
  using state = folder();
  let [tries, isBack] = [0, false];
  await using west = await startOrigin((_request, response) => {
    tries++;
    response.writeHead(isBack ? 200 : 503, { "x-holdfast-retry": "nothing-done" }).end();
  });
  await using edge = await startHere(edgeConfig(state.path));
  const holdFor = (generation: number, holdMaxMs: number) => {
    const orders = service([target("west", west.port)], { rules: { ...patient, holdMaxMs } });
    return edge.apply(signed(table(generation, { services: { orders } })));
  };
  await holdFor(1, 60_000);
  const write = fetch(edge.http, { method: "POST", body: "no key" });
  await until(() => tries > 0, "it is held");
  await holdFor(2, 1);
  assert.equal((await fetch(edge.http, { method: "POST" })).status, 503);
  isBack = true;
  assert.equal((await write).status, 200);
});
