/** An edge probes a failing primary until it recovers or the routing table names another. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type Server, type Socket } from "node:net";
import { type TestContext, test } from "node:test";
import type { RoutingTable } from "../../../src/core/model/routing.ts";
import { PrimaryWatch } from "../../../src/edge/sql/primary-watch.ts";
import { until } from "../parts/edges.ts";
import { table } from "../parts/tables.ts";

const orders = ["orders-db"];
const opens = (client: Socket) => client.on("data", () => client.write("N"));

async function gateThat(t: TestContext, does: (client: Socket) => unknown): Promise<Server> {
  const server = createServer((client) => {
    client.on("error", () => undefined);
    does(client);
  }).listen(0, "127.0.0.1");
  await once(server, "listening");
  t.after(() => server.close());
  return server;
}

/** A table whose primary is behind this gate, or with null a table without a primary. */
function named(server: Server | null): RoutingTable {
  const { port } = (server?.address() ?? { port: 0 }) as { port: number };
  const writer = server && { member: `pg-${port}`, region: "west", gate: { host: "127.0.0.1", port } };
  return table(1, { services: {}, stores: { "orders-db": { epoch: 1, writer, changing: false } } });
}

test("probes of an unresponsive primary stop when the table names another", {
  timeout: 60_000,
}, async (t) => {
  const mute = await gateThat(t, () => undefined);
  let current = named(mute);
  // A request that waited for the old primary would outlast the test.
  const watch = new PrimaryWatch(
    () => current,
    () => assert.fail("the old writer never came back"),
    600_000,
  );
  t.after(() => watch.close());
  const asked = once(mute, "connection");
  watch.reportFailing(orders);
  const [socket] = (await asked) as [Socket];
  const left = once(socket.resume(), "close");
  watch.tableChanged();
  assert.deepEqual(watch.failing, orders);
  // A table without a primary is not a change of primary: there is nowhere to write yet.
  current = named(null);
  watch.tableChanged();
  await left;
  assert.deepEqual(watch.failing, orders);
  current = named(await gateThat(t, () => undefined));
  watch.tableChanged();
  assert.deepEqual(watch.failing, []);
});

test("a suspected primary counts as failing only from a failed probe until a successful one", async (t) => {
  let isMute = false;
  let questions = 0;
  const gate = await gateThat(t, (client) => {
    questions++;
    if (!isMute) opens(client);
  });
  const recovered: string[] = [];
  const watch = new PrimaryWatch(
    () => named(gate),
    (store) => recovered.push(store),
    100,
  );
  t.after(() => watch.close());
  // The first probe must not time out.
  t.mock.timers.enable({ apis: ["setTimeout"] });
  watch.suspect(orders);
  const [probe] = (await once(gate, "connection")) as [Socket];
  assert.equal(watch.isFailing(orders), false);
  await once(probe, "close");
  t.mock.timers.reset();
  assert.equal(questions, 1);
  isMute = true;
  assert.equal(watch.isFailing(orders), false);
  // The first response was "open", so the next suspicion needs its own probe.
  await until(() => {
    watch.suspect(orders);
    return watch.isFailing(orders);
  }, "it is found to be failing");
  assert.deepEqual(recovered, []);
  isMute = false;
  await until(() => !watch.isFailing(orders), "it is back");
  assert.deepEqual(recovered, orders);
});

test("the probe's timeout grows for a slow primary", { timeout: 60_000 }, async (t) => {
  let questions = 0;
  // Each probe costs PostgreSQL a process, so many of them would keep it slow.
  const gate = await gateThat(t, (client) => {
    questions++;
    client.resume();
  });
  const recovered = Promise.withResolvers<string>();
  const watch = new PrimaryWatch(
    () => named(gate),
    (store) => recovered.resolve(store),
    50,
  );
  t.after(() => watch.close());
  t.mock.timers.enable({ apis: ["setTimeout"] });
  watch.reportFailing(orders);
  const pauseMs = 20;
  for (const timeoutMs of [50, 100, 200]) {
    await once(gate, "connection");
    t.mock.timers.tick(timeoutMs);
    t.mock.timers.tick(pauseMs);
  }
  const [probe] = (await once(gate, "connection")) as [Socket];
  t.mock.timers.tick(300);
  opens(probe);
  await recovered.promise;
  assert.ok(questions <= 4, `it was asked ${questions} times`);
});

test("a gate that has just responded is not probed again for each reported failure", {
  timeout: 60_000,
}, async (t) => {
  // A response counts as recent for only 500 ms.
  t.mock.method(performance, "now", () => 0);
  let questions = 0;
  const gate = await gateThat(t, (client) => {
    questions++;
    opens(client);
  });
  let current = named(gate);
  const recovered: boolean[] = [];
  const responded = Promise.withResolvers<number>();
  const watch = new PrimaryWatch(
    () => current,
    (_, wasShut) => responded.resolve(recovered.push(wasShut)),
    600_000,
  );
  t.after(() => watch.close());
  watch.reportFailing(orders);
  assert.equal(watch.isFailing(orders), true, "the first report counts at once");
  await responded.promise;
  for (let n = 0; n < 100; n++) watch.reportFailing(orders);
  watch.suspect(orders);
  assert.equal(watch.isFailing(orders), false);
  assert.equal(questions, 1);
  assert.deepEqual(recovered, [false], "it never was shut");
  current = named(await gateThat(t, () => undefined));
  watch.tableChanged();
  watch.reportFailing(orders);
  assert.equal(watch.isFailing(orders), true, "the next primary has not responded to any client");
});
