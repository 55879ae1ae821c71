/** A stall of the edge's own process does not count against another region. */
import assert from "node:assert/strict";
import { EventEmitter } from "node:events";
import { Socket } from "node:net";
import { test } from "node:test";
import { unknownLink } from "../../src/core/traffic/distance/link-health.ts";
import { LinkMonitor } from "../../src/edge/links/link-monitor.ts";
import { WithdrawalLoop } from "../../src/edge/links/withdrawal-loop.ts";
import type { RelayClient } from "../../src/host/instances/relay-client.ts";
import { until } from "./parts/edges.ts";
import { table } from "./parts/tables.ts";

const address = { host: "127.0.0.1", port: 1 };
const sites = ["central", "east"].map((region) => ({
  region,
  edges: [address],
  agents: [address],
  stores: [],
}));

test("probes delayed by a process stall are still an interval apart, and a region counts as silent after three get no response", async (t) => {
  let now = 0;
  t.mock.method(performance, "now", () => now);
  t.mock.timers.enable({ apis: ["setTimeout", "setInterval"] });
  const advance = (ms: number) => {
    now += ms;
    t.mock.timers.tick(ms);
  };
  const run = async (ms: number) => {
    advance(ms);
    await new Promise(setImmediate);
  };
  const sentAt: number[] = [];
  const socket = Object.assign(new EventEmitter(), { write: () => sentAt.push(now), destroy: () => null });
  const client = { connectThrough: async () => socket } as unknown as RelayClient;
  const monitor = new LinkMonitor("west", client, () => undefined);
  t.after(() => monitor.close());
  monitor.applyTable(table(1, { services: {}, sites: sites.slice(0, 1) }));
  await run(100);
  await run(100);
  await run(20);
  socket.emit("data", Buffer.from("{}\n"));
  advance(80);
  // The process stalls between the timer and its probes.
  await run(90);
  for (let step = 0; step < 19; step++) await run(10);
  assert.deepEqual([sentAt, monitor.view.silent], [[200, 390, 490], []]);
  await run(10);
  assert.deepEqual(monitor.view.silent, ["central"]);
});

test("a host whose connection succeeded during a stall counts as reachable", async (t) => {
  // After a stall, Node.js runs expired timers before it reads sockets.
  t.mock.method(Socket.prototype, "connect", function (this: Socket) {
    setImmediate(() => this.emit("timeout"));
    setImmediate(() => this.emit("connect"));
    return this;
  });
  const health = { ...unknownLink, roundTripsMs: [20], unanswered: 30 };
  const links = sites.map(({ region }) => ({ region, health }));
  const check = { service: "orders", canServe: false, staleMaxMs: 0, requests: 0, successes: 0, active: 0 };
  let checks = 0;
  const loop = new WithdrawalLoop({
    monitor: { region: "west", hasDownLink: true, sites, links } as unknown as LinkMonitor,
    client: {} as RelayClient,
    checkServices: async () => [{ ...check, requests: ++checks }],
    withdraw: () => undefined,
    refuseClients: () => undefined,
  });
  t.after(() => loop.close());
  loop.wake();
  const outage = () => loop.current.outages.get("orders");
  await until(() => 2 <= (outage()?.previous.requests ?? 0), "the hosts have been checked");
  assert.equal(outage()?.betterSince, null);
});
