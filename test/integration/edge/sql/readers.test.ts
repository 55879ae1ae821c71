/** The gate of a standby serves reads until its deadline, and never once the member may be primary. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { monotonicNow } from "../../../../src/host/monotonic.ts";
import { edgeConfig, folder, startHere, until } from "../../../edge/parts/edges.ts";
import { clientOf, startPostgres } from "../../../edge/parts/postgres.ts";
import { gateOf } from "../../../edge/parts/repeating-gate.ts";
import { service, signed, table, target } from "../../../edge/parts/tables.ts";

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
  const gate = gateOf(standby);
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

  // A client that bypasses the edge's read-only listener would mistake the standby for the primary.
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

  // Before a switchover they move, here to the primary, even if they are busy when they are notified.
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

test("OWNWRITES-4: a busy reader leaves a distant standby, returns to the local one, and follows a primary in its region", async () => {
  await using stack = new AsyncDisposableStack();
  const postgres = stack.use(await startPostgres());
  const to = { host: "127.0.0.1", port: postgres.port };
  const startGates = async (region: string, members: readonly string[]) => {
    const gates = members.map((member) => ({ member, dataStore: "db", listen: anyPort, target: to }));
    const edge = stack.use(await startHere(edgeConfig(stack.use(folder()).path, { region, gates })));
    const control = stack.use(gateOf(edge));
    const locations = members.map((member) => ({ member, region, gate: edge.gates[member] ?? anyPort }));
    return { edge, control, locations };
  };
  const west = await startGates("west", ["west-a", "west-b"]);
  const east = await startGates("east", ["east-a", "east-b"]);
  const members = [...west.locations, ...east.locations];
  const tcpReads = { db: { listen: anyPort, copies: members } };
  const edge = stack.use(await startHere(edgeConfig(stack.use(folder()).path, { tcpReads })));
  let generation = 0;
  const apply = async (primary: string, epoch: number, hasLocalReads: boolean) => {
    const writer = members.find(({ member }) => member === primary) ?? null;
    const localReads = { members, cookieMaxAgeMs: 60_000 };
    const stores = { db: { epoch, writer, changing: false, ...(hasLocalReads && { localReads }) } };
    const next = signed(
      table(++generation, { epoch, services: { orders: service([target("west", 1)]) }, stores }),
    );
    for (const each of [edge, west.edge, east.edge]) await each.apply(next);
  };
  const forEver = {
    mode: "open",
    holdAt: Number.POSITIVE_INFINITY,
    cutAt: Number.POSITIVE_INFINITY,
  } as const;
  const readers = { epoch: 1, until: monotonicNow() + 600_000, leave: false };
  const isAt = async ({ control }: typeof west, member: string) =>
    (await control.sessions(member, AbortSignal.timeout(5000))).some(({ backendPid }) => backendPid !== null);

  await east.control.order({ member: "east-a", epoch: 1, ...forEver });
  await east.control.orderReaders({ member: "east-b", ...readers });
  await apply("east-a", 1, false);
  const client = clientOf(edge.tcpReads.db?.port ?? 0);
  await client.connect();
  let isDone = false;
  const reading = (async () => {
    for (let sent = 0; !isDone; sent++)
      assert.equal((await client.query("select $1::int as n", [sent])).rows[0].n, sent);
  })();
  await until(() => isAt(east, "east-b"), "it reads from the distant standby");

  await apply("east-a", 1, true);
  await until(() => isAt(east, "east-a"), "it has moved to the primary");
  await west.control.orderReaders({ member: "west-a", ...readers });
  await until(() => isAt(west, "west-a"), "it has returned to its region");
  await west.control.order({ member: "west-b", epoch: 2, ...forEver });
  await apply("west-b", 2, true);
  await until(() => isAt(west, "west-b"), "it has moved to the primary of its region");
  isDone = true;
  await reading;
  await client.end();
});
