/** SQL from an edge to the gate of another region is encrypted, and other processes are refused with a reason. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { before, test } from "node:test";
import { connect as connectByTls } from "node:tls";
import { AdminClient } from "../../../../src/adapters/edge/admin-client.ts";
import { EdgeRouter } from "../../../../src/adapters/edge/edge-router.ts";
import {
  type CertificateAuthority,
  createCa,
  issueLeaf,
} from "../../../../src/adapters/system/certificate-authority.ts";
import type { EdgeConfig } from "../../../../src/edge/config.ts";
import { connectorTo } from "../../../../src/host/trust/connector.ts";
import { Credentials } from "../../../../src/host/trust/credentials.ts";
import { agentOf, type Identity } from "../../../../src/host/trust/identity.ts";
import { LiveTrust } from "../../../../src/host/trust/live-trust.ts";
import { edgeConfig, folder, startHere, type TestEdge, until } from "../../../edge/parts/edges.ts";
import { clientOf, startPostgres } from "../../../edge/parts/postgres.ts";
import { RepeatingGate } from "../../../edge/parts/repeating-gate.ts";
import { adminToken, sign, signed, table } from "../../../edge/parts/tables.ts";
import { done, query, ready, startWireClient, startWireServer } from "../../../edge/parts/wire-server.ts";

const anyPort = { host: "127.0.0.1", port: 0 };
const edgeIn = (region: string): Identity => ({
  topology: "t",
  region,
  role: "edge",
  name: `edge-${region}`,
});
let authority: CertificateAuthority;
let agent: LiveTrust;

async function textsOf(identity: Identity, at = Date.now()) {
  const { certificate, key } = await issueLeaf(authority, { identity, hosts: [] }, at);
  return { leaf: key + certificate, authorities: authority.certificate, revoked: "" };
}

before(async () => {
  authority = await createCa("t");
  agent = new LiveTrust(new Credentials(await textsOf(agentOf("t", "west"))));
});

/** `isRequired`: the edge has learned that every process uses TLS. */
async function start(stateDir: string, region: string, more: Partial<EdgeConfig>, isRequired = true) {
  const kept = { ...(await textsOf(edgeIn(region))), number: 1, isRequired };
  writeFileSync(join(stateDir, "certificate.json"), JSON.stringify(kept));
  const processTls = { topology: "t", agents: ["west"] };
  return startHere(edgeConfig(stateDir, { name: `edge-${region}`, region, processTls, ...more }));
}

function adminOf(edge: TestEdge) {
  const { hostname, port } = new URL(edge.admin);
  const connector = connectorTo(agent, 5000, () => ({ topology: "t", roles: ["edge"] }));
  return { admin: { host: hostname, port: Number(port) }, token: adminToken, connector };
}

/** Forwards and records all bytes. Without `passesTls`, it closes each connection that begins with TLS. */
async function startTap(port: number, passesTls = true) {
  const received: Buffer[] = [];
  const sockets = new Set<Socket>();
  const server = createServer((client) => {
    const upstream = connect({ host: "127.0.0.1", port });
    for (const [from, to] of [[client, upstream] as const, [upstream, client] as const]) {
      sockets.add(from);
      from
        .on("data", (bytes: Buffer) => {
          received.push(bytes);
          if (passesTls || !bytes.includes("HOLDFAST-TLS")) to.write(bytes);
          else client.destroy();
        })
        .on("error", () => undefined)
        .on("close", () => to.destroy());
    }
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return {
    address: { host: "127.0.0.1", port: (server.address() as AddressInfo).port },
    heard: () => Buffer.concat(received).toString("latin1"),
    [Symbol.dispose]: () => {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

test("statements and rows are encrypted between regions", async () => {
  using west = folder();
  using north = folder();
  await using postgres = await startWireServer();
  const target = { host: "127.0.0.1", port: postgres.port };
  const gates = [{ member: "pg-west", dataStore: "orders-db", listen: anyPort, target }];
  await using primary = await start(west.path, "west", { gates });
  await using edge = await start(north.path, "north", { tcp: { "orders-db": anyPort } });
  await using stack = new AsyncDisposableStack();
  const gate = stack.adopt(new RepeatingGate(adminOf(primary)), (one) => one.close());
  await gate.order({ member: "pg-west", epoch: 1, mode: "open", holdAt: Infinity, cutAt: Infinity });
  using tap = await startTap(primary.gates["pg-west"]?.port ?? 0);
  const router = stack.adopt(new EdgeRouter(adminOf(edge)), (one) => one.close());
  const writer = { member: "pg-west", region: "west", gate: tap.address };
  const stores = { "orders-db": { epoch: 1, writer, changing: false } };
  const applied = await router.apply(signed(table(1, { services: {}, stores })), AbortSignal.timeout(10_000));
  assert.equal(applied.kind, "applied");

  using client = startWireClient(edge.tcp["orders-db"]?.port ?? 0);
  await until(() => client.received().endsWith("I"), "the session is ready");
  client.socket.write(query("select 'a secret'"));
  await until(() => postgres.queries.length === 1, "the query arrived");
  postgres.queries[0]?.socket.write(Buffer.concat([done("A SECRET ROW"), ready("I")]));
  await until(() => client.received().includes("A SECRET ROW"), "the response arrived");
  const isTls = tap.heard().includes("HOLDFAST-TLS\n");
  assert.deepEqual([isTls, /secret|user/i.test(tap.heard())], [true, false]);
});

test("an edge responds only to an agent of its region, and reports why it refuses others", async () => {
  using state = folder();
  await using edge = await start(state.path, "west", {});
  const plain = await edge.post("/v1/gate", {});
  assert.equal(plain.status, 403);
  assert.match(JSON.stringify(plain.body), /sent in plain text/);
  assert.equal((await fetch(`${edge.admin}/livez`)).status, 200);
  const ask = async (identity: Identity, at?: number) => {
    const trust = new LiveTrust(new Credentials(await textsOf(identity, at)));
    const connector = connectorTo(trust, 5000, () => ({ topology: "t" }));
    const router = new EdgeRouter({ ...adminOf(edge), connector });
    try {
      return await router.current(AbortSignal.timeout(10_000)).then(
        () => "answered",
        (error: Error) => error.message,
      );
    } finally {
      await router.close();
    }
  };
  assert.equal(await ask(agentOf("t", "west")), "answered");
  assert.match(await ask(agentOf("t", "north")), /agent of north, and agent of west is expected/);
  assert.match(await ask(edgeIn("north")), /edge edge-north in north, and agent of west/);
  assert.match(await ask(agentOf("t", "west"), Date.now() - 31 * 24 * 3_600_000), /has expired/);
});

test("a gate refuses a process that is not an edge, and sends the reason", async () => {
  using state = folder();
  await using postgres = await startWireServer();
  const target = { host: "127.0.0.1", port: postgres.port };
  await using edge = await start(state.path, "west", {
    gates: [{ member: "pg-west", dataStore: null, listen: anyPort, target }],
  });
  const gate = new RepeatingGate(adminOf(edge));
  await gate.order({ member: "pg-west", epoch: 1, mode: "open", holdAt: Infinity, cutAt: Infinity });
  await gate.close();
  const carrier = connect({ host: "127.0.0.1", port: edge.gates["pg-west"]?.port ?? 0 });
  carrier.write("HOLDFAST-TLS\n");
  const { context: secureContext } = agent.credentials as Credentials;
  const socket = connectByTls({ socket: carrier, secureContext, rejectUnauthorized: false });
  let output = "";
  socket
    .on("error", () => undefined)
    .on("data", (bytes: Buffer) => {
      output += bytes.toString();
    });
  await until(() => output.includes("refuses"), "it is reported");
  assert.match(output, /agent of west, and edge is expected here/);
  socket.destroy();
});

/** Its agent has learned that every process uses TLS. */
async function requireTls(edge: TestEdge): Promise<void> {
  const { authorities } = await textsOf(edgeIn("north"));
  const notice = sign(
    JSON.stringify({ number: 2, certificate: "", authorities, revoked: "", isRequired: true }),
  );
  const admin = new AdminClient(adminOf(edge));
  const reported = await admin.call("PUT", "/v1/certificate", notice, AbortSignal.timeout(10_000));
  await admin.close();
  assert.deepEqual(reported, { status: 200, body: { because: "" } });
}

test("an idle plain-text session moves to TLS with its state once all processes support it", async () => {
  using west = folder();
  using north = folder();
  await using postgres = await startPostgres({ asksPassword: true });
  const observer = clientOf(postgres.port);
  await observer.connect();
  await observer.query("create role app login password 'secret'");
  const target = { host: "127.0.0.1", port: postgres.port };
  const gates = [{ member: "pg-west", dataStore: "orders-db", listen: anyPort, target }];
  await using primary = await start(west.path, "west", { gates }, false);
  await using edge = await start(north.path, "north", { tcp: { "orders-db": anyPort } }, false);
  await using stack = new AsyncDisposableStack();
  const gate = stack.adopt(new RepeatingGate(adminOf(primary)), (one) => one.close());
  await gate.order({ member: "pg-west", epoch: 1, mode: "open", holdAt: Infinity, cutAt: Infinity });
  using tap = await startTap(primary.gates["pg-west"]?.port ?? 0);
  const writer = { member: "pg-west", region: "west", gate: tap.address };
  const stores = { "orders-db": { epoch: 1, writer, changing: false } };
  assert.equal((await edge.apply(signed(table(1, { services: {}, stores })))).kind, "applied");
  const { rows } = await observer.query(
    "select split_part(split_part(rolpassword, '$', 3), ':', 1) as key from pg_authid where rolname = 'app'",
  );
  // The data store is not synchronous, which is irrelevant while its primary runs.
  const terms = { dataStore: "orders-db", storedKeys: { app: rows[0].key }, isSynchronous: false };
  assert.equal((await edge.post("/v1/roles", terms)).status, 200);

  const client = clientOf(edge.tcp["orders-db"]?.port ?? 0, { user: "app" });
  await client.connect();
  await client.query("set app.tenant = '7'");
  const ask = "select pg_backend_pid() as pid, current_setting('app.tenant', true) as tenant";
  const before = (await client.query(ask)).rows[0];
  assert.equal(tap.heard().includes("app.tenant"), true);
  const asked = /sessions_asked_total\{[^}]*\} [1-9]/;
  await until(async () => asked.test(await primary.metrics()), "its gate knows what it holds", 20_000);
  await requireTls(edge);
  await until(() => tap.heard().includes("HOLDFAST-TLS\n"), "it goes over", 20_000);
  const saidBefore = tap.heard().split("app.tenant").length;
  const { pid, tenant } = (await client.query(ask)).rows[0];
  assert.deepEqual([tenant, pid === before.pid], ["7", false]);
  assert.equal(tap.heard().split("app.tenant").length, saidBefore);
  await client.end();
  await observer.end();
});

test("when a CA is retired, sessions between regions move to new connections with their state", async () => {
  using west = folder();
  using north = folder();
  await using postgres = await startPostgres();
  const target = { host: "127.0.0.1", port: postgres.port };
  const gates = [{ member: "pg-west", dataStore: "orders-db", listen: anyPort, target }];
  await using primary = await start(west.path, "west", { gates });
  await using edge = await start(north.path, "north", { tcp: { "orders-db": anyPort } });
  await using stack = new AsyncDisposableStack();
  const gate = stack.adopt(new RepeatingGate(adminOf(primary)), (one) => one.close());
  await gate.order({ member: "pg-west", epoch: 1, mode: "open", holdAt: Infinity, cutAt: Infinity });
  const writer = { member: "pg-west", region: "west", gate: primary.gates["pg-west"] ?? assert.fail() };
  const stores = { "orders-db": { epoch: 1, writer, changing: false } };
  const router = stack.adopt(new EdgeRouter(adminOf(edge)), (one) => one.close());
  const applied = await router.apply(signed(table(1, { services: {}, stores })), AbortSignal.timeout(10_000));
  assert.equal(applied.kind, "applied");

  const clients = Array.from({ length: 3 }, () => clientOf(edge.tcp["orders-db"]?.port ?? 0));
  await Promise.all(clients.map((client) => client.connect()));
  await Promise.all(clients.map((client, at) => client.query(`set app.tenant = '${at}'`)));
  const ask = "select pg_backend_pid() as pid, current_setting('app.tenant') as tenant";
  const warmUpAll = async () =>
    (await Promise.all(clients.map((client) => client.query(ask)))).map(({ rows }) => rows[0]);
  const before = await warmUpAll();
  const old = authority;
  const next = await createCa("t");
  const bring = async (number: number, authorities: string) => {
    for (const [one, region] of [[primary, "west"] as const, [edge, "north"] as const]) {
      const admin = stack.adopt(new AdminClient(adminOf(one)), (client) => client.close());
      const held = await admin.call("GET", "/v1/certificate", undefined, AbortSignal.timeout(10_000));
      const { publicKey } = held.body as { readonly publicKey: string };
      const { certificate } = await issueLeaf(next, { identity: edgeIn(region), hosts: [], publicKey });
      const notice = { number, certificate, authorities, revoked: "", isRequired: true };
      const reported = await admin.call(
        "PUT",
        "/v1/certificate",
        sign(JSON.stringify(notice)),
        AbortSignal.timeout(10_000),
      );
      assert.deepEqual(reported.body, { because: "" });
    }
  };
  const certified = agent.credentials;
  try {
    const both = next.certificate + old.certificate;
    agent.replace(new Credentials({ ...(certified?.texts ?? assert.fail()), authorities: both }));
    await bring(2, both);
    assert.deepEqual(await warmUpAll(), before);
    const { certificate, key } = await issueLeaf(next, { identity: agentOf("t", "west"), hosts: [] });
    agent.replace(new Credentials({ leaf: key + certificate, authorities: both, revoked: "" }));
    await bring(3, next.certificate);
    const haveMoved = async () => (await warmUpAll()).every(({ pid }, at) => pid !== before[at].pid);
    await until(haveMoved, "all go over, though their clients never rest", 20_000);
    assert.deepEqual(
      (await warmUpAll()).map(({ tenant }) => tenant),
      ["0", "1", "2"],
    );
  } finally {
    agent.replace(certified);
    await Promise.all(clients.map((client) => client.end()));
  }
});

test("if TLS is blocked, one session detects that, and the others are served as before", async () => {
  using west = folder();
  using north = folder();
  await using postgres = await startPostgres();
  const target = { host: "127.0.0.1", port: postgres.port };
  const gates = [{ member: "pg-west", dataStore: "orders-db", listen: anyPort, target }];
  await using primary = await start(west.path, "west", { gates }, false);
  const tcp = { "orders-db": anyPort };
  await using edge = await start(north.path, "north", { tcp, tcpHoldMaxMs: 2000 }, false);
  await using stack = new AsyncDisposableStack();
  const gate = stack.adopt(new RepeatingGate(adminOf(primary)), (one) => one.close());
  await gate.order({ member: "pg-west", epoch: 1, mode: "open", holdAt: Infinity, cutAt: Infinity });
  using tap = await startTap(primary.gates["pg-west"]?.port ?? 0, false);
  const writer = { member: "pg-west", region: "west", gate: tap.address };
  const stores = { "orders-db": { epoch: 1, writer, changing: false } };
  assert.equal((await edge.apply(signed(table(1, { services: {}, stores })))).kind, "applied");

  const clients = Array.from({ length: 4 }, () => clientOf(edge.tcp["orders-db"]?.port ?? 0));
  await Promise.all(clients.map((client) => client.connect()));
  await Promise.all(clients.map((client) => client.query("select 1")));
  const asked = /sessions_asked_total\{[^}]*\} [4-9]/;
  await until(async () => asked.test(await primary.metrics()), "its gate knows what all hold", 20_000);
  await requireTls(edge);
  await until(() => tap.heard().includes("HOLDFAST-TLS"), "one tries it");
  const answers = await Promise.allSettled(clients.map((client) => client.query("select 1")));
  assert.equal(answers.filter(({ status }) => status === "fulfilled").length, 3);
  await Promise.all(clients.map((client) => client.end().catch(() => undefined)));
});
