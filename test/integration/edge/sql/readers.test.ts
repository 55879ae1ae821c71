/** The gate of a standby serves reads until its deadline, and never once the member may be primary. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { monotonicNow } from "../../../../src/host/monotonic.ts";
import { edgeConfig, folder, startHere, until } from "../../../edge/parts/edges.ts";
import { clientOf, startPostgres } from "../../../edge/parts/postgres.ts";
import { RepeatingGate } from "../../../edge/parts/repeating-gate.ts";
import { adminToken, service, signed, table, target } from "../../../edge/parts/tables.ts";

const anyPort = { host: "127.0.0.1", port: 0 };

test("a gate serves readers until its agent's deadline, and closes them before it accepts writers", async () => {
  using state = folder();
  await using postgres = await startPostgres();
  const to = { host: "127.0.0.1", port: postgres.port };
  const gates = ["pg-west", "pg-east"].map((member) => ({
    member,
    dataStore: "orders-db",
    listen: { host: "127.0.0.1", port: 0 },
    target: to,
  }));
  await using standby = await startHere(edgeConfig(state.path, { gates }));
  const url = new URL(standby.admin);
  const gate = new RepeatingGate({
    admin: { host: url.hostname, port: Number(url.port) },
    token: adminToken,
  });
  const near = standby.gates["pg-west"] ?? anyPort;
  using other = folder();
  const copies = [{ member: "pg-west", region: "west", gate: near }];
  await using edge = await startHere(
    edgeConfig(other.path, { tcpHoldMaxMs: 3000, tcpReads: { "orders-db": { listen: anyPort, copies } } }),
  );
  const primary = { member: "pg-east", region: "east", gate: standby.gates["pg-east"] ?? anyPort };
  const stores = { "orders-db": { epoch: 3, writer: primary, changing: false } };
  await edge.apply(
    signed(table(1, { epoch: 3, services: { orders: service([target("west", 1)]) }, stores })),
  );
  const port = edge.tcpReads["orders-db"]?.port ?? 0;

  const order = (epoch: number, inMs: number) =>
    gate.orderReaders({ member: "pg-west", epoch, until: monotonicNow() + inMs, leave: false });
  assert.equal(await order(3, 60_000), true);
  const reader = clientOf(port);
  await reader.connect();
  assert.equal(
    (await reader.query("show default_transaction_read_only")).rows[0].default_transaction_read_only,
    "on",
  );

  // Who comes to the standby's gate without an edge that says that it only reads would take it for the primary.
  await assert.rejects(clientOf(near.port).connect());

  const ended = new Promise((resolve) => reader.once("end", resolve));
  const forEver = { holdAt: Number.POSITIVE_INFINITY, cutAt: Number.POSITIVE_INFINITY };
  assert.equal(await gate.order({ member: "pg-west", epoch: 4, mode: "open", ...forEver }), true);
  await ended;
  assert.equal(await order(4, 60_000), false, "a primary has no readers");
  await gate.order({ member: "pg-west", epoch: 4, mode: "closed", ...forEver });
  assert.equal(await order(3, 60_000), false, "the agent knows less than the gate");

  assert.equal(await order(4, 60_000), true);
  const late = clientOf(port);
  await late.connect();
  let isOver = false;
  late.once("end", () => {
    isOver = true;
  });
  assert.equal(await order(4, 300), true);
  await until(() => isOver, "its time is over");

  // Before a planned change they go elsewhere, here to the primary, also if they are busy when they hear of it.
  await gate.order({ member: "pg-east", epoch: 4, mode: "open", ...forEver });
  assert.equal(await order(4, 60_000), true);
  const busy = await Promise.all(
    Array.from({ length: 5 }, async () => {
      const client = clientOf(port);
      await client.connect();
      return client;
    }),
  );
  let isRead = false;
  const reading = busy.map(async (client) => {
    while (!isRead) await client.query("select pg_sleep(0.02)");
  });
  const end = (at: number) => gate.orderReaders({ member: "pg-west", epoch: 4, until: at, leave: true });
  assert.equal(await end(monotonicNow() + 60_000), true);
  assert.equal(await end(0), true);
  isRead = true;
  await Promise.all(reading);
  for (const client of busy) await client.end();
  await gate.close();
});
