/**
 * A client that pauses while it reads a large result (`psql | less`, a dump to slow storage) gets all of it.
 */
import assert from "node:assert/strict";
import type { Socket } from "node:net";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import type { Client } from "pg";
import { installations, Lab } from "../../../adapters/postgres/lab.ts";
import { edgeConfig, folder, startHere } from "../../../edge/parts/edges.ts";
import { service, signed, table, target } from "../../../edge/parts/tables.ts";

/** Longer than PostgreSQL's former limit of 5 s for a peer that does not read, plus the backoff of TCP's probes. */
const pausesMs = 7000;
const rows = 40_000;

async function readsWithPause(client: Client): Promise<number> {
  const { stream } = (client as unknown as { readonly connection: { readonly stream: Socket } }).connection;
  // 40 MB exceeds the buffers of both sockets.
  const answer = client.query("select repeat('x', 1000) as row from generate_series(1, $1::int)", [rows]);
  answer.catch(() => undefined);
  await new Promise((resolve) => stream.once("data", resolve));
  stream.pause();
  await pause(pausesMs);
  stream.resume();
  return (await answer).rows.length;
}

test("a client that pauses for seconds while reading a result gets all rows, both directly and through edge and gate", async () => {
  const [installation] = await installations();
  assert.ok(installation);
  await using lab = await Lab.make(installation.binDir, ["pg-a"]);
  await lab.cluster(0);
  using state = folder();
  const anyPort = { host: "127.0.0.1", port: 0 };
  const gate = {
    member: "pg-a",
    dataStore: "orders-db",
    listen: anyPort,
    target: lab.member("pg-a").address,
  };
  await using edge = await startHere(
    edgeConfig(state.path, { tcp: { "orders-db": anyPort }, gates: [gate] }),
  );
  await edge.post("/v1/gate", { member: "pg-a", epoch: 1, mode: "open", holdAt: null, cutAt: null });
  const writer = { member: "pg-a", region: "west", gate: edge.gates["pg-a"] ?? anyPort };
  const stores = { "orders-db": { epoch: 1, writer, changing: false } };
  const services = { orders: service([target("west", 1)]) };
  await edge.apply(signed(table(1, { epoch: 1, services, stores })));

  const clients = [await lab.client("pg-a"), await lab.client("pg-a", "app", edge.tcp["orders-db"])];
  try {
    assert.deepEqual(await Promise.all(clients.map(readsWithPause)), [rows, rows]);
  } finally {
    await Promise.all(clients.map((client) => client.end()));
  }
});
