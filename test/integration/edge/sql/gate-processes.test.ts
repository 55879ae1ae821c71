/** A gate that runs in several processes is one gate to its agent and its clients, whichever process stalls or dies. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import type { Socket } from "node:net";
import { after, before, test } from "node:test";
import { EdgeGate } from "../../../../src/adapters/edge/edge-gate.ts";
import { withOrigin } from "../../../../src/edge/sql/protocol/startup-packet.ts";
import { monotonicNow } from "../../../../src/host/monotonic.ts";
import { type EdgeProcess, edgeConfig, folder, startProcess, until } from "../../../edge/parts/edges.ts";
import { cancelRequestOf, SqlWorld } from "../../../edge/parts/sql-world.ts";
import { adminToken, service, signed, table, target } from "../../../edge/parts/tables.ts";
import {
  cancelRequest,
  chainedCommit,
  completeFirstWrite,
  done,
  query,
  ready,
  sslRequest,
  startup,
  startWireClient,
  startWireServer,
  type WireClient,
  type WireServer,
} from "../../../edge/parts/wire-server.ts";

const member = "pg-west";
const anyPort = { host: "127.0.0.1", port: 0 };
const committed = Buffer.concat([done("COMMIT"), ready("I")]);
const stack = new AsyncDisposableStack();
let postgres: WireServer;
let edge: EdgeProcess;
let epoch = 0;

before(async () => {
  postgres = stack.use(await startWireServer("wire", { hasKey: true }));
  const gates = [
    { member, dataStore: "orders-db", listen: anyPort, target: { ...anyPort, port: postgres.port } },
  ];
  const more = { processes: 2, gates, tcp: { "orders-db": anyPort } };
  edge = stack.use(await startProcess(edgeConfig(stack.use(folder()).path, more), "pipe"));
});
after(() => stack.disposeAsync());

const gatePort = () => edge.gates[member]?.port ?? 0;
const gateState = async () => ((await edge.state()).gates as Record<string, unknown>[])[0];

async function order(mode: string, deadline: number | null = null, lostRegions: string[] = []) {
  const sent = { member, epoch, mode, holdAt: deadline, cutAt: deadline, lostRegions };
  assert.equal((await edge.post("/v1/gate", sent)).status, 200);
}

async function workers(): Promise<[number, number]> {
  const pids = async () => (await edge.state()).processes as [number, number];
  await until(async () => (await pids()).length === 2, "both workers serve");
  return pids();
}

/** Closes all sessions, and returns the workers. */
async function openNextEpoch(): Promise<[number, number]> {
  const pids = await workers();
  epoch++;
  await order("open");
  const writer = { member, region: "west", gate: edge.gates[member] ?? anyPort };
  const stores = { "orders-db": { epoch, writer, changing: false } };
  await edge.apply(
    signed(table(epoch, { epoch, stores, services: { orders: service([target("west", 1)]) } })),
  );
  return pids;
}

function stateOf(pid: number): string {
  try {
    return /\) (\w)/.exec(readFileSync(`/proc/${pid}/stat`, "utf8"))?.[1] ?? "";
  } catch {
    return "gone";
  }
}

async function whileFrozen<T>(pids: readonly number[], act: () => Promise<T>): Promise<T> {
  for (const pid of pids) process.kill(pid, "SIGSTOP");
  try {
    await until(() => pids.every((pid) => stateOf(pid) === "T"), "they are frozen");
    return await act();
  } finally {
    for (const pid of pids) if (stateOf(pid) === "T") process.kill(pid, "SIGCONT");
  }
}

/** Connects to the worker other than `avoided`. */
function connectAvoiding(avoided: number, port = gatePort(), first = startup()): Promise<WireClient> {
  return whileFrozen([avoided], async () => {
    const client = stack.use(startWireClient(port, first));
    await until(() => client.received() !== "", "it is served");
    return client;
  });
}

/** Returns PostgreSQL's side of the session. */
async function sendCommit(client: WireClient) {
  client.socket.write(query("commit"));
  await until(() => postgres.queries.length === 1, "the commit has arrived");
  return postgres.queries.pop()?.socket ?? assert.fail();
}

for (const frozen of ["the main process", "all processes"])
  test(`no worker passes an acknowledgement after the deadline, with ${frozen} frozen`, async () => {
    const pids = await openNextEpoch();
    const clients: WireClient[] = [];
    for (const pid of pids)
      for (const port of [gatePort(), edge.tcp["orders-db"]?.port])
        clients.push(await connectAvoiding(pid, port));
    for (const client of clients) await completeFirstWrite(client, postgres);
    const servers: Socket[] = [];
    for (const client of clients) servers.push(await sendCommit(client));
    assert.partialDeepStrictEqual(await gateState(), { sessions: 4, busy: 4 });
    const deadline = monotonicNow() + 700;
    await order("open", deadline);
    await whileFrozen([edge.child.pid as number], async () => {
      await whileFrozen(frozen === "all processes" ? pids : [], async () => {
        await until(() => deadline < monotonicNow(), "the deadline has passed");
        for (const server of servers) server.write(chainedCommit);
      });
      await until(() => clients.every(({ isClosed }) => isClosed), "all are cut off");
    });
    for (const client of clients) assert.doesNotMatch(client.received(), /COMMIT/);
  });

test("a drain counts the sessions of all workers, and does not finish while one is frozen", async () => {
  const pids = await openNextEpoch();
  const servers: Socket[] = [];
  for (const pid of pids) servers.push(await sendCommit(await connectAvoiding(pid)));
  const drain = async (waitMs: number) => (await edge.post("/v1/gate/drain", { member, waitMs })).body;
  assert.deepEqual(await drain(0), { open: 2 });
  for (const server of servers) server.write(committed);
  assert.deepEqual(await drain(30_000), { open: 0 });
  assert.notDeepEqual(await whileFrozen([pids[0]], () => drain(0)), { open: 0 });
  const metrics = await edge.metrics();
  assert.ok(metrics.includes(`holdfast_edge_gate_epoch{member="${member}"} ${epoch}\n`));
});

test("a cancel request at another worker waits until the session's worker knows of it, and the commit is then proven", async () => {
  const [own, other] = await openNextEpoch();
  const server = await sendCommit(await connectAvoiding(other));
  await whileFrozen([own], async () => {
    stack.use(startWireClient(gatePort(), cancelRequest)).socket.end();
    await until(async () => (await gateState())?.sessions === 1, "the other worker has the request");
    assert.equal(postgres.cancelled(), 0);
  });
  await until(() => postgres.cancelled() === 1, "PostgreSQL has it");
  let asked = "";
  server.on("data", (chunk) => (asked += chunk.toString())).write(committed);
  await until(() => asked.includes("client_min_messages"), "the gate asks for the setting");
  await until(() => asked.includes("pg_logical_emit_message"), "the gate asks for a proof");
});

test("a cancel request reaches a running statement during a drain", async () => {
  const [, other] = await openNextEpoch();
  await sendCommit(await connectAvoiding(other));
  await edge.post("/v1/gate/drain", { member, waitMs: 0 });
  const before = postgres.cancelled();
  const canceller = stack.use(startWireClient(edge.tcp["orders-db"]?.port ?? 0, cancelRequest));
  await until(() => canceller.isClosed, "the request is over");
  assert.equal(postgres.cancelled(), before + 1);
});

test("a region's sessions stay while its heartbeat reaches any worker", async () => {
  const [one, other] = await openNextEpoch();
  const from = (region: string) =>
    connectAvoiding(other, gatePort(), withOrigin(startup(), { address: "127.0.0.1:1", region }, {}));
  const beat = Buffer.from("HOLDFAST-EDGE north\n");
  const heartbeat = await connectAvoiding(one, gatePort(), beat);
  using _beating = setInterval(() => heartbeat.socket.write(beat), 200);
  const [received, silent] = [await from("north"), await from("south")];
  await until(
    () => order("open", null, ["north", "south"]).then(() => silent.isClosed),
    "the silent region's session ends",
  );
  assert.equal(received.isClosed, false);
});

test("a frozen worker delays no renewal, a hold is confirmed only after that worker is killed, and its replacement also holds clients", async () => {
  const [frozen, other] = await openNextEpoch();
  const client = await connectAvoiding(other);
  const server = await sendCommit(client);
  await whileFrozen([frozen], async () => {
    server.write(committed);
    await order("open");
    assert.equal(stateOf(frozen), "T");
    // An agent retries an order that is not confirmed.
    await Promise.race([order("hold"), order("hold")]);
    assert.equal(stateOf(frozen), "gone");
  });
  await until(() => client.isClosed, "its session has ended");
  assert.doesNotMatch(client.received(), /COMMIT/);

  await workers();
  const held = await whileFrozen([other], async () => {
    const next = stack.use(startWireClient(gatePort()));
    await until(async () => (await gateState())?.sessions === 1, "the successor has accepted it");
    return next;
  });
  assert.equal(held.received(), "");
  await order("open");
  await until(() => held.received().endsWith("I"), "it is let in");
});

test("a statement that waits at one worker for the next primary is cancelled through another", async (t) => {
  const world = new SqlWorld();
  t.after(() => world.end());
  await world.start({ processes: 2 });
  const [own, other] = (await world.edge.state()).processes as [number, number];
  const client = await whileFrozen([other], () => world.connect());
  await client.query("create table cancelled (n int)");
  await world.drain();
  const outcome = client.query("insert into cancelled values (1)").catch(({ code }) => code);
  const canceller = await connectAvoiding(own, world.edge.tcp["orders-db"]?.port, sslRequest);
  // Its worker has read the statement by the time it reports.
  await world.edge.state();
  canceller.socket.write(cancelRequestOf(client));
  assert.equal(await outcome, "57014");
  await world.open();
  assert.deepEqual((await client.query("select n from cancelled")).rows, []);
  await client.end();
});

test("a replacement worker does not acknowledge a pipeline's first cancelled commit if the role hides warnings", async (t) => {
  const world = new SqlWorld();
  t.after(() => world.end());
  await world.start({ processes: 2 });
  const pids = async () => (await world.edge.state()).processes as [number, number];
  const [informed, replaced] = await pids();
  await world.observer.query("alter role app set client_min_messages = error");
  const first = await whileFrozen([replaced], () => world.connect());
  await first.query("create table t (n int)");
  await until(async () => (await world.countAsked()) > 0, "the gate has read the defaults");
  await first.end();
  await world.observer.query("alter system set synchronous_standby_names = 'absent'");
  await world.observer.query("select pg_reload_conf()");
  // Otherwise the edge would try to recover the session until its deadline.
  await world.edge.post("/v1/roles", { dataStore: "orders-db", storedKeys: {}, isSynchronous: false });
  process.kill(replaced, "SIGKILL");
  await until(async () => (await pids()).filter((pid) => pid !== replaced).length === 2, "it is replaced");
  const client = await whileFrozen([informed], () => world.connect({ query_timeout: 60_000 }));
  let outcome = "";
  const { stream } = client.connection;
  stream.cork();
  void client.query("insert into t values (1)").then(
    () => (outcome = "acknowledged"),
    () => (outcome = "unknown"),
  );
  stream.write(query("select pg_sleep(0.2)"));
  stream.uncork();
  await until(async () => {
    await world.observer.query(
      "select pg_cancel_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'",
    );
    return outcome !== "";
  }, "the write has an outcome");
  assert.equal(outcome, "unknown");
});

// The last test: it kills the edge.
test("closing read sessions is not confirmed while a frozen worker outlives the main process", async (t) => {
  const [frozen, other] = await openNextEpoch();
  await order("closed");
  const admin = { ...anyPort, port: Number(new URL(edge.admin).port) };
  const allowed = { member, epoch, until: monotonicNow() + 60_000, leave: false };
  assert.equal((await edge.post("/v1/gate/readers", allowed)).status, 200);
  const first = withOrigin(startup(), { address: "127.0.0.1:1", region: "west" }, { onlyReads: true });
  const reader = await connectAvoiding(other, gatePort(), first);
  const gate = new EdgeGate({ admin, token: adminToken }, edge.gates[member]);
  t.after(() => gate.close());
  const endReaders = () => gate.orderReaders({ ...allowed, until: 0 });
  await whileFrozen([frozen], async () => {
    await edge[Symbol.asyncDispose]();
    await assert.rejects(endReaders(), { code: "HOLDFAST_EDGE_UNREACHABLE" });
    assert.equal(reader.isClosed, false);
  });
  await until(() => endReaders().catch(() => false), "an edge without processes has no readers");
});
