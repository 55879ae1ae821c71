/** An edge moves the clients of an active-active data store away from a dead primary, and back, without a new routing table. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { StoreRoute } from "../../../../src/core/model/routing.ts";
import { edgeConfig, folder, startHere, until } from "../../../edge/parts/edges.ts";
import { RepeatingGate } from "../../../edge/parts/repeating-gate.ts";
import { adminToken, signed, table } from "../../../edge/parts/tables.ts";
import { startWireClient, startWireServer } from "../../../edge/parts/wire-server.ts";

const at = (port: number) => ({ host: "127.0.0.1", port });
const routeTo = (region: string, port: number): StoreRoute => ({
  epoch: 1,
  writer: { member: `pg-${region}`, region, gate: at(port) },
  changing: false,
});

/** The gate of west is open, that of central is closed, and north works. */
async function deploy(stack: AsyncDisposableStack) {
  const state = stack.use(folder());
  const west = stack.use(await startWireServer("in-west"));
  const north = stack.use(await startWireServer("in-north"));
  const gates = ["west", "central"].map((region) => ({
    member: `pg-${region}`,
    dataStore: region,
    listen: at(0),
    target: at(west.port),
  }));
  const tcp = { west: { ...at(0), or: ["central", "north"] } };
  // Too short to wait for two dead primaries in turn.
  const edge = stack.use(await startHere(edgeConfig(state.path, { tcp, gates, tcpHoldMaxMs: 9500 })));
  const gate = new RepeatingGate({ admin: at(Number(new URL(edge.admin).port)), token: adminToken });
  stack.defer(() => gate.close());
  const order = (mode: "open" | "closed") =>
    gate.order({ member: "pg-west", epoch: 1, mode, holdAt: Infinity, cutAt: Infinity });
  const stores = {
    west: routeTo("west", edge.gates["pg-west"]?.port ?? 0),
    central: routeTo("central", edge.gates["pg-central"]?.port ?? 0),
    north: routeTo("north", north.port),
  };
  const publish = async (generation: number, changed: Record<string, StoreRoute> = {}) => {
    const next = table(generation, { epoch: 1, services: {}, stores: { ...stores, ...changed } });
    assert.equal((await edge.apply(signed(next))).kind, "applied");
  };
  const connect = async () => {
    const client = stack.use(startWireClient(edge.tcp.west?.port ?? 0));
    await until(() => client.isClosed || client.received().endsWith("I"), "it is served or refused", 20_000);
    return { client, region: /in-(\w+)/.exec(client.received())?.[1] };
  };
  await publish(1);
  await order("open");
  return { order, publish, connect };
}

test("a waiting client reaches the next working region, and clients return when their gate reopens", async () => {
  await using stack = new AsyncDisposableStack();
  const { order, publish, connect } = await deploy(stack);
  assert.equal((await connect()).region, "west");
  await order("closed");
  const { client, region } = await connect();
  assert.equal(region, "north");
  await publish(2);
  assert.deepEqual([(await connect()).region, client.isClosed], ["north", false]);
  await order("open");
  await until(() => client.isClosed, "the session in the other region is closed");
  assert.equal((await connect()).region, "west");
});

test("a client waits out a short interruption in its own region", async () => {
  await using stack = new AsyncDisposableStack();
  const { order, connect } = await deploy(stack);
  await order("closed");
  const reopened = new Promise((resolve) => setTimeout(resolve, 500)).then(() => order("open"));
  assert.equal((await connect()).region, "west");
  await reopened;
});

test("no client goes to a region whose primary the table does not name", async () => {
  await using stack = new AsyncDisposableStack();
  const { order, publish, connect } = await deploy(stack);
  await publish(2, { north: { epoch: 1, writer: null, changing: false } });
  await order("closed");
  assert.equal((await connect()).region, undefined);
});
