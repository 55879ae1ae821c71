/** A running edge applies new SQL addresses from its file, without disturbing unchanged ones. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { freePort } from "../../../src/adapters/system/free-port.ts";
import type { Address } from "../../../src/core/model/topology.ts";
import type { EdgeConfig } from "../../../src/edge/config.ts";
import { edgeConfig, folder, startProcess, type TestEdge, until } from "../../edge/parts/edges.ts";
import { signed, table } from "../../edge/parts/tables.ts";
import { query, startWireClient, startWireServer } from "../../edge/parts/wire-server.ts";

const here = async (): Promise<Address> => ({ host: "127.0.0.1", port: await freePort() });
const write = (config: EdgeConfig) =>
  writeFileSync(join(config.stateDir, "edge.json"), JSON.stringify(config));
const viewOf = async (edge: TestEdge) =>
  (await edge.state()).configuration as { problem: string; needsRestart: string[] };

async function isOpen({ host, port }: Address): Promise<boolean> {
  const socket = connect({ host, port });
  return new Promise((resolve) => {
    socket.once("connect", () => resolve(true)).once("error", () => resolve(false));
  }).finally(() => socket.destroy()) as Promise<boolean>;
}

async function isServedBy({ host, port }: Address, name: string): Promise<boolean> {
  if (!(await isOpen({ host, port }))) return false;
  using client = startWireClient(port);
  await until(() => client.isClosed || client.received().endsWith("I"), "it is let in, or not");
  return client.received().includes(name);
}

for (const processes of [1, 2])
  test(`an edge with ${processes} process(es) opens and closes SQL ports without affecting clients on its other ports`, async (t) => {
    using state = folder();
    await using one = await startWireServer("one");
    await using two = await startWireServer("two");
    const [orders, billing, reads] = [await here(), await here(), await here()];
    const first = edgeConfig(state.path, { processes, tcp: { "orders-db": orders } });
    await using edge = await startProcess(first);
    const at = (port: number) => ({
      epoch: 1,
      writer: { member: `pg-${port}`, region: "west", gate: { host: "127.0.0.1", port } },
      changing: false,
    });
    const stores = { "orders-db": at(one.port), "billing-db": at(two.port) };
    assert.equal((await edge.apply(signed(table(1, { services: {}, stores })))).kind, "applied");
    using before = startWireClient(orders.port);
    await until(() => before.received().includes("one"), "the first session is in");

    let [refused, tried, isOver] = [0, 0, false];
    const trying = (async () => {
      for (; !isOver && !t.signal.aborted; tried++) if (!(await isOpen(orders))) refused++;
    })();
    const copies = [{ member: "pg-two", region: "west", gate: { host: "127.0.0.1", port: two.port } }];
    const tcp = { "orders-db": orders, "billing-db": billing };
    write({ ...first, tcp, tcpReads: { "orders-db": { listen: reads, copies } } });
    // `isOpen` is not enough: the main process briefly binds a new port to test it, before any worker listens.
    await until(() => isServedBy(billing, "two"), "the new data store's port is open");
    await until(() => isServedBy(reads, "two"), "the port for reads is open");
    using added = startWireClient(billing.port);
    using reader = startWireClient(reads.port);
    await until(() => added.received().includes("two"), "clients of the new data store are served");
    await until(() => reader.received().includes("two"), "clients that only read are served");
    write({ ...first, tcp });
    await until(async () => !(await isOpen(reads)), "the port for reads is closed");
    isOver = true;
    await trying;
    assert.equal(refused, 0, `of ${tried} connections`);

    write({ ...first, tcp: { "billing-db": billing } });
    await until(async () => !(await isOpen(orders)), "the first port is closed");
    assert.deepEqual(
      [before, added, reader].map(({ isClosed }) => isClosed),
      [false, false, false],
    );
    before.socket.write(query("select 1"));
    await until(() => one.queries.length === 1, "the session from the closed port continues");

    write({ ...first, tcp: { "billing-db": orders, "orders-db": billing } });
    await until(() => isServedBy(orders, "two"), "a port goes over to another data store");
    await until(() => isServedBy(billing, "one"), "and that one's to it");
    write({ ...first, tcp });
    await until(() => isServedBy(orders, "one"), "and back");
    await until(() => isServedBy(billing, "two"), "as the other one does");
    const everywhere = { host: "0.0.0.0", port: orders.port };
    write({ ...first, tcp: { ...tcp, "orders-db": everywhere } });
    await until(() => isServedBy({ ...orders, host: "127.0.0.2" }, "one"), "a port opens at all addresses");
  });

for (const processes of [1, 2])
  test(`an edge with ${processes} process(es) ignores an invalid file, and reports changes that need a restart or another port`, async () => {
    using state = folder();
    const [orders, billing] = [await here(), await here()];
    const first = edgeConfig(state.path, { processes, tcp: { "orders-db": orders } });
    await using edge = await startProcess(first);
    let output = "";
    edge.child.stdout?.on("data", (chunk: Buffer) => {
      output += String(chunk);
    });
    const isTold = (problem: RegExp) => async () => problem.test((await viewOf(edge)).problem);

    write({ ...first, tcp: {}, cache: "yes" } as unknown as EdgeConfig);
    await until(
      isTold(/edge\.json is not valid: cache: .*; the edge keeps its current configuration/),
      "it is reported",
    );
    assert.equal(await isOpen(orders), true);

    const taken = createServer().listen(billing.port, billing.host);
    await once(taken, "listening");
    write({ ...first, tcp: { "orders-db": orders, "billing-db": billing }, webSocketsMax: 7 });
    await until(isTold(/cannot listen on .* for data store billing-db: another process/), "it is reported");
    assert.deepEqual((await viewOf(edge)).needsRestart, ["webSocketsMax"]);
    if (processes === 2) {
      // Its replacement can start, and opens the port like the others.
      const [pid = 0] = (await edge.state()).processes as number[];
      process.kill(pid, "SIGKILL");
      const isReplaced = async () => {
        const all = (await edge.state()).processes as number[];
        return all.length === 2 && !all.includes(pid);
      };
      await until(isReplaced, "another process serves");
    }
    taken.close();
    await until(isTold(/^$/), "the port is opened as soon as it is free");
    assert.deepEqual([await isOpen(orders), await isOpen(billing)], [true, true]);
    const events = output.split("\n").flatMap((line) => (line === "" ? [] : [JSON.parse(line).event]));
    assert.deepEqual(events, [
      "configuration-refused",
      "configuration-changed",
      "restart-needed",
      "configuration-refused",
    ]);
  });

test("GATES-1: a gate opens for a new member, and closes once it carries no more writes", async () => {
  using state = folder();
  await using postgres = await startWireServer();
  const gateTo = async (member: string) => ({
    member,
    dataStore: "orders-db",
    listen: await here(),
    target: { host: "127.0.0.1", port: postgres.port },
  });
  const [old, next] = [await gateTo("pg-old"), await gateTo("pg-next")];
  const first = edgeConfig(state.path, { gates: [old] });
  await using edge = await startProcess(first);
  const order = async (member: string, mode: string) =>
    (await edge.post("/v1/gate", { member, epoch: 1, mode, holdAt: null, cutAt: null })).status;
  assert.equal(await order("pg-old", "open"), 200);
  using writer = startWireClient(old.listen.port);
  await until(() => writer.received().endsWith("I"), "it is in");

  write({ ...first, gates: [next] });
  await until(async () => (await order("pg-next", "open")) === 200, "the new gate takes orders");
  using another = startWireClient(next.listen.port);
  await until(() => another.received().endsWith("I"), "clients are served there");
  assert.match(
    (await viewOf(edge)).problem,
    /the gate of pg-old is not reconfigured while clients write through it/,
  );
  assert.equal(writer.isClosed, false);
  assert.equal(await order("pg-old", "closed"), 200);
  await until(async () => !(await isOpen(old.listen)), "the old gate is closed");
  assert.equal(await order("pg-old", "open"), 404);
  assert.doesNotMatch(await edge.metrics(), /gate_sessions\{member="pg-old"/);
});
