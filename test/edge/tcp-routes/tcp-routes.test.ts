/** TCP routes that follow the primary, with real sockets. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { type TestContext, test } from "node:test";
import { findFreePorts } from "../../../src/adapters/adapters.ts";
import type { RoutingTable } from "../../../src/core/model/routing.ts";
import { TcpRoutes } from "../../../src/edge/tcp-routes/tcp-routes.ts";
import { Metrics } from "../../../src/edge/telemetry/metrics.ts";

const host = "127.0.0.1";

async function newRoute(t: TestContext, holdMaxMs = 20_000, isFenced = () => false) {
  const received: string[] = [];
  const serve = async (name: string) => {
    const server = createServer((socket) =>
      socket
        .on("error", () => undefined)
        .on("data", (data) => {
          received.push(`${name} ${data.toString()}`);
          socket.write(name);
        }),
    ).listen(0, host);
    await once(server, "listening");
    t.after(() => void server.close());
    return { host, port: (server.address() as AddressInfo).port };
  };
  const [port = 0, closedPort = 0] = await findFreePorts(2);
  const targets = { west: await serve("west"), east: await serve("east"), down: { host, port: closedPort } };
  const config = { name: "cache", dataStore: "db", listen: { host, port }, targets };
  const routes = new TcpRoutes(holdMaxMs, new Metrics(), isFenced);
  t.after(() => routes.close());
  assert.deepEqual(await routes.change([config]), []);
  const follow = (region: string | null, changing = false) => {
    const writer = region === null ? null : { member: "pg", region, gate: config.listen };
    routes.applyTable({ stores: { db: { epoch: 1, writer, changing } } } as unknown as RoutingTable);
  };
  const open = async () => {
    const socket = connect(port, host).on("error", () => undefined);
    const closed = new Promise((resolve) => socket.resume().once("close", resolve));
    await once(socket, "connect");
    const ask = async (text: string) => {
      socket.write(text);
      return String((await once(socket, "data"))[0]);
    };
    return { socket, ask, closed };
  };
  return { routes, config, received, follow, open };
}

test("a change of primary closes the connections, and held bytes never reach the old server", async (t) => {
  const { follow, open, received } = await newRoute(t);
  follow("west");
  const old = await open();
  assert.equal(await old.ask("1"), "west");
  follow("west", true);
  old.socket.write("2");
  const waiting = (await open()).ask("3");
  await open();
  follow("east");
  await old.closed;
  assert.equal(await waiting, "east");
  assert.deepEqual(received, ["west 1", "east 3"]);
});

test("a connection continues after a cancelled switchover, and after a reload of the configuration", async (t) => {
  const { routes, config, follow, open } = await newRoute(t);
  follow("west");
  const client = await open();
  await client.ask("1");
  follow("west", true);
  const held = client.ask("2");
  follow("west");
  assert.equal(await held, "west");
  await routes.change([{ ...config }]);
  assert.equal(await client.ask("3"), "west");
  await routes.change([]);
  await client.closed;
});

test("a client whose server is down waits for the server beside the next primary", async (t) => {
  const { follow, open } = await newRoute(t);
  follow("down");
  const waiting = (await open()).ask("1");
  await open();
  follow("east");
  assert.equal(await waiting, "east");
});

test("without a primary a client is closed after the hold time", async (t) => {
  const { follow, open, received } = await newRoute(t, 50);
  follow(null);
  const client = await open();
  client.socket.write("1");
  await client.closed;
  assert.deepEqual(received, []);
});

test("when the gate beside the edge closes, the route stops forwarding without a new table", async (t) => {
  let isFenced = false;
  const { follow, open, received } = await newRoute(t, 1000, () => isFenced);
  follow("west");
  const client = await open();
  await client.ask("1");
  isFenced = true;
  await client.closed;
  const late = await open();
  late.socket.write("2");
  await late.closed;
  assert.deepEqual(received, ["west 1"]);
});

test("a port in use is reported, and opened at a later attempt", async (t) => {
  const { routes, config } = await newRoute(t);
  const second = new TcpRoutes(1000, new Metrics(), () => false);
  t.after(() => second.close());
  assert.equal((await second.change([config])).length, 1);
  routes.close();
  assert.deepEqual(await second.change([config]), []);
});
