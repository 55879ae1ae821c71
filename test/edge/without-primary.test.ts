/** An edge whose data store has no primary: it retries safe requests that failed for that, and says when it cannot serve. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { RoutingTable, ServiceRoute } from "../../src/core/model/routing.ts";
import { edgeConfig, folder, startHere, until } from "./parts/edges.ts";
import { startOrigin } from "./parts/origins.ts";
import { patient, service, signed, table, target } from "./parts/tables.ts";

/** An edge before a service that responds with `fault.status`. The primary of epoch 1 is dead; that of later epochs responds. */
async function startWorld(rules: Partial<ServiceRoute["rules"]> = {}) {
  const state = folder();
  const fault = { status: 500, health: 200, requests: 0, isChunked: false };
  const waiting: (() => void)[] = [];
  let checks = 0;
  const origin = await startOrigin(({ url }, response) => {
    if (url === "/healthz") checks++;
    else fault.requests++;
    if (url === "/order" && fault.requests === 2)
      return void response.writeHead(503, { "x-holdfast-retry": "nothing-done" }).end();
    if (url === "/hangs") return;
    if (url === "/waits" && fault.requests === 1) return void waiting.push(() => response.end("first try"));
    response.statusCode = url === "/healthz" ? fault.health : fault.status;
    if (fault.isChunked) response.write("a page");
    response.end();
  });
  const gate = createServer((socket) =>
    socket.on("error", () => undefined).on("data", () => socket.end("N")),
  );
  await once(gate.listen(0, "127.0.0.1"), "listening");
  const edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", origin.port)], {
    dataStores: ["db"],
    rules: { ...patient, holdMaxMs: 60_000, ...rules },
  });
  let generation = 0;
  return {
    fault,
    orders,
    edge,
    /** Lets the edge check the request for "/waits" several times. Each check sends a health check. */
    async looks(count: number) {
      const before = checks;
      await until(async () => before + count <= checks || 1 < fault.requests, "it has looked", 30_000);
    },
    respond: () => waiting.pop()?.(),
    async lead(epoch: number, more: Partial<RoutingTable> = {}, stalled = false) {
      const port = epoch === 1 ? 1 : (gate.address() as AddressInfo).port;
      const db = {
        epoch,
        writer: { member: "pg", region: "central", gate: { host: "127.0.0.1", port } },
        changing: false,
        stalled,
        history: { intactSince: 0 },
      };
      await edge.apply(signed(table(++generation, { epoch, services: { orders }, stores: { db }, ...more })));
    },
    async ask(path = "/", method = "GET") {
      const response = await fetch(`${edge.http}${path}`, { method });
      return `${response.status} ${await response.text()}`.trim();
    },
    async [Symbol.asyncDispose]() {
      await edge[Symbol.asyncDispose]();
      await origin[Symbol.asyncDispose]();
      gate.close();
      state[Symbol.dispose]();
    },
  };
}

test("GETs that got a 500 without a primary wait for the next one, also with a chunked error page", async () => {
  await using world = await startWorld();
  const held = (count: number) =>
    until(async () => (await world.edge.state()).held === count, "it is held", 30_000);
  await world.lead(1);
  const first = world.ask();
  await held(1);
  world.fault.isChunked = true;
  const second = world.ask();
  await held(2);
  Object.assign(world.fault, { status: 200, isChunked: false });
  await world.lead(2);
  assert.deepEqual([await first, await second, world.fault.requests], ["200", "200", 4]);
});

test("a GET whose SQL session waits for the next primary is not sent a second time", async () => {
  await using world = await startWorld({ tryTimeoutMs: 400 });
  await world.lead(1);
  world.fault.status = 200;
  await world.ask("/.holdfast/servez");
  const page = world.ask("/waits");
  await world.looks(4);
  await world.lead(2);
  world.respond();
  assert.deepEqual([await page, world.fault.requests], ["200 first try", 1]);
});

test("a GET that still hangs after the failover is retried", async () => {
  await using world = await startWorld({ tryTimeoutMs: 400 });
  await world.lead(1);
  world.fault.status = 200;
  const page = world.ask("/waits");
  await world.looks(3);
  await world.lead(2);
  assert.deepEqual([await page, world.fault.requests], ["200", 2]);
});

test("a 500 is forwarded without a retry if there is a primary, the request is a POST, or the hold time is 0", async () => {
  for (const [epoch, method, holdMaxMs] of [
    [2, "GET", 60_000],
    [1, "POST", 60_000],
    [1, "GET", 0],
  ] as const) {
    await using world = await startWorld({ holdMaxMs });
    await world.lead(epoch);
    assert.deepEqual([await world.ask("/", method), world.fault.requests], ["500", 1]);
  }
});

test("/.holdfast/servez reports why an edge cannot serve, and recovers without user traffic", async () => {
  await using world = await startWorld({ holdMaxMs: 200 });
  const becomes = (result: string) =>
    until(async () => (await world.ask("/.holdfast/servez")) === result, result, 30_000);
  await becomes("503 no-table");
  await world.lead(1);
  await becomes("503 no-primary");
  assert.equal(await world.ask("/.holdfast/readyz"), "200 ok");
  await world.lead(2);
  await becomes("200 ok");
  assert.equal(await world.ask("/.holdfast/servez/nothing"), "404 unknown-service");
  world.fault.health = 503;
  await becomes("503 no-target");
  world.fault.health = 200;
  await becomes("200 ok");
  await world.lead(2, { regions: { west: "draining", central: "active", east: "standby" } });
  assert.equal(await world.ask("/.holdfast/servez/orders"), "200 ok", "no other region has the service");
});

test("writes stop waiting for a primary that only this edge cannot reach once its region is evacuated", async () => {
  await using world = await startWorld({ holdMaxMs: 200 });
  await world.lead(1);
  await until(async () => (await world.ask("/.holdfast/servez")) === "503 no-primary", "it is out", 30_000);
  world.fault.status = 200;
  assert.match(await world.ask("/", "POST"), /^503/);
  await world.lead(1, { drains: { "west/orders": 1 } });
  await until(async () => (await world.ask("/.holdfast/servez")) === "503 no-primary", "it is out", 30_000);
  assert.deepEqual([await world.ask("/", "POST"), world.fault.requests], ["200", 1]);
});

test("GETs that wait for a failover all restart as soon as another region is preferred", async () => {
  await using world = await startWorld({ tryTimeoutMs: 600_000 });
  const arrived: (() => void)[] = [];
  await using central = await startOrigin(({ url }, response) =>
    url === "/healthz" ? response.end() : arrived.push(() => response.end("central")),
  );
  const targets = [...world.orders.targets, target("central", central.port)];
  const preferring = (region: string) => ({
    services: { orders: { ...world.orders, targets, prefer: { regions: [region] } } },
  });
  await world.lead(1, preferring("west"));
  await world.ask("/.holdfast/servez");
  const pages = Array.from({ length: 6 }, () => world.ask("/hangs"));
  await until(() => world.fault.requests === 6, "they have arrived");
  await world.lead(2, preferring("central"));
  await until(() => arrived.length === 6, "they have restarted");
  for (const respond of arrived) respond();
  assert.deepEqual(await Promise.all(pages), Array(6).fill("200 central"));
});

test("while commits are stalled, a POST waits at the edge without using up holdMax, and GETs are served", async () => {
  await using world = await startWorld({ holdMaxMs: 1000 });
  world.fault.status = 200;
  await world.lead(2, {}, true);
  const order = world.ask("/order", "POST");
  await until(async () => (await world.edge.state()).held === 1, "it is held");
  await sleep(1000);
  assert.deepEqual([await world.ask(), world.fault.requests], ["200", 1]);
  await world.lead(2);
  assert.equal(await order, "200");
});
