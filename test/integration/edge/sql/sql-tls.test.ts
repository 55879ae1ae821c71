/** Third-party clients work over TLS through edge and gate as on a direct connection. */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { type AddressInfo, connect as connectTcp, createServer, type Socket } from "node:net";
import { dirname, join } from "node:path";
import { pipeline } from "node:stream";
import { after, before, test } from "node:test";
import { connect, type TLSSocket } from "node:tls";
import { findOsUser } from "../../../../src/adapters/postgres/server/os-user.ts";
import { findBinaries } from "../../../../src/adapters/postgres/server/process/binaries.ts";
import { type MadeCertificate, makeCertificate } from "../../../edge/parts/certificates.ts";
import { type EdgeHere, edgeConfig, folder, startHere, until } from "../../../edge/parts/edges.ts";
import { clientOf, type Postgres, password, startPostgres } from "../../../edge/parts/postgres.ts";
import { service, signed, table, target } from "../../../edge/parts/tables.ts";
import { cancelRequest, sslRequest, startup } from "../../../edge/parts/wire-server.ts";

const account = findOsUser(undefined);
const programs = dirname((await findBinaries({ account })).postgres);
const skip = !existsSync(join(programs, "psql")) && "there is no psql here";
/** Its libpq supports `sslnegotiation=direct`, even under an older psql. */
const newest = await findBinaries({ account, major: 18 }).catch(() => null);
const libraries = newest === null ? "" : join(newest.binDir, "..", "lib");

const anyPort = { host: "127.0.0.1", port: 0 };
const state = folder();
let made: MadeCertificate;
let postgres: Postgres;
let edge: EdgeHere;
/** Accepts only TLS clients. */
let strict: EdgeHere;

before(async () => {
  postgres = await startPostgres({ asksPassword: true });
  made = makeCertificate(state.path, "a", ["localhost"]);
  const tcpTls = (required: boolean) => ({
    certificates: [{ certFile: made.certFile, keyFile: made.keyFile }],
    minVersion: "TLSv1.2" as const,
    reloadEveryMs: 60_000,
    required,
  });
  const gate = { member: "pg-west", dataStore: null, listen: anyPort };
  const tcp = { "orders-db": anyPort };
  edge = await startHere(
    edgeConfig(state.path, {
      tcp,
      gates: [{ ...gate, target: { host: "127.0.0.1", port: postgres.port } }],
      tcpTls: tcpTls(false),
    }),
  );
  strict = await startHere(edgeConfig(join(state.path, "strict"), { tcp, tcpTls: tcpTls(true) }));
  await edge.post("/v1/gate", { member: "pg-west", epoch: 1, mode: "open", holdAt: null, cutAt: null });
  const writer = { member: "pg-west", region: "west", gate: edge.gates["pg-west"] ?? anyPort };
  const stores = { "orders-db": { epoch: 1, writer, changing: false } };
  const services = { orders: service([target("west", 1)]) };
  for (const one of [edge, strict])
    assert.equal((await one.apply(signed(table(1, { epoch: 1, services, stores })))).kind, "applied");
});
after(async () => {
  await strict[Symbol.asyncDispose]();
  await edge[Symbol.asyncDispose]();
  await postgres[Symbol.asyncDispose]();
  state[Symbol.dispose]();
});

const edgePort = (): number => edge.tcp["orders-db"]?.port ?? 0;
const gatePort = (): number => edge.gates["pg-west"]?.port ?? 0;
const uri = (port: number, more = "") =>
  `host=localhost hostaddr=127.0.0.1 port=${port} user=test dbname=postgres sslrootcert=${made.certFile} ${more}`;

async function run(command: string, args: readonly string[], more: NodeJS.ProcessEnv = {}) {
  const env = { ...process.env, PGPASSWORD: password, PGCONNECT_TIMEOUT: "10", LC_ALL: "C", ...more };
  return new Promise<string>((resolve) => {
    execFile(command, args, { env }, (error, stdout, stderr) =>
      resolve(`${error?.code ?? 0}\n${stdout}${stderr}`),
    );
  });
}

const psql = (conninfo: string, sql: string, env?: NodeJS.ProcessEnv) =>
  run(join(programs, "psql"), ["-X", "-A", "-t", "-c", sql, "-d", conninfo], env);

test("psql authenticates with SCRAM over TLS, with every sslmode, at edge and gate", { skip }, async () => {
  for (const port of [edgePort(), gatePort()]) {
    for (const mode of ["require", "verify-ca", "verify-full"])
      assert.equal(await psql(uri(port, `sslmode=${mode}`), "select 1"), "0\n1\n", mode);
    assert.match(
      await psql(uri(port, "sslmode=require"), "\\conninfo"),
      /SSL connection \(protocol: TLSv1\.3/,
    );
    assert.equal(await psql(uri(port, "sslmode=disable"), "select 1"), "0\n1\n");
    const other = uri(port, "sslmode=verify-full").replace("localhost", "elsewhere");
    assert.match(await psql(other, "select 1"), /does not match host name "elsewhere"/);
  }
});

test("a client of PostgreSQL 17 may begin with TLS at once", { skip: skip || libraries === "" }, async () => {
  for (const port of [edgePort(), gatePort()]) {
    const direct = uri(port, "sslmode=verify-full sslnegotiation=direct");
    assert.equal(await psql(direct, "select 1", { LD_LIBRARY_PATH: libraries }), "0\n1\n");
  }
});

test("no TLS record has more than the 8 KB that an asynchronous libpq client is sure to read", async () => {
  for (const port of [edgePort(), gatePort()]) {
    const received: Buffer[] = [];
    await using relay = createServer((near) => {
      const far = connectTcp({ port, host: "127.0.0.1" }).on("data", (bytes: Buffer) => received.push(bytes));
      pipeline(near, far, near, () => undefined);
    }).listen(0, "127.0.0.1");
    await once(relay, "listening");
    const client = clientOf((relay.address() as AddressInfo).port, { ssl: { rejectUnauthorized: false } });
    await client.connect();
    await client.query("select repeat('x', 200000)");
    await client.end();
    // The records follow the response to the SSLRequest. Each has a header of five bytes, which ends with its length.
    const wire = Buffer.concat(received);
    const sizes: number[] = [];
    for (let at = 1; at + 5 <= wire.length; at += 5 + sizes.at(-1)!) sizes.push(wire.readUInt16BE(at + 3));
    // TLS 1.3 adds the content type and a tag.
    assert.equal(Math.max(...sizes), 8192 + 17);
  }
});

/** Resolves on any kind of close. */
function closed(socket: Socket): Promise<void> {
  return new Promise((resolve) => {
    socket
      .on("error", () => undefined)
      .on("close", () => resolve())
      .resume();
  });
}

test("a direct TLS connection without the ALPN protocol postgresql is refused", async () => {
  for (const port of [edgePort(), gatePort()])
    for (const ALPNProtocols of [["http/1.1"], undefined]) {
      const socket = connect({ port, host: "127.0.0.1", rejectUnauthorized: false, ALPNProtocols });
      socket.write(startup());
      await closed(socket);
    }
  await until(async () => /sql_tls_failed_total [1-9]/.test(await edge.metrics()), "it is counted");
});

test("plain text after an SSLRequest is not treated as encrypted", async () => {
  for (const port of [edgePort(), gatePort()]) {
    const socket = connectTcp({ port, host: "127.0.0.1" });
    socket.write(Buffer.concat([sslRequest, startup()]));
    await closed(socket);
  }
});

test("an edge that requires TLS rejects plain-text sessions with an error, and accepts plain-text cancel requests", {
  skip,
}, async () => {
  const port = strict.tcp["orders-db"]?.port ?? 0;
  assert.match(await psql(uri(port, "sslmode=disable"), "select 1"), /accepts SQL clients over TLS only/);
  assert.equal(await psql(uri(port, "sslmode=prefer"), "select 1"), "0\n1\n");
  const socket = connectTcp({ port, host: "127.0.0.1" });
  socket.end(cancelRequest);
  socket.resume();
  await once(socket, "end");
});

test("Ctrl-C in psql over TLS cancels its statement", { skip }, async () => {
  const env = { ...process.env, PGPASSWORD: password };
  const sleep = ["-X", "-c", "select pg_sleep(60)", "-d", uri(edgePort(), "sslmode=require")];
  const child = spawn(join(programs, "psql"), sleep, { env });
  let output = "";
  child.stderr.on("data", (chunk: Buffer) => {
    output += chunk.toString();
  });
  const observer = clientOf(postgres.port);
  await observer.connect();
  try {
    const running = "select 1 from pg_stat_activity where query = 'select pg_sleep(60)'";
    await until(async () => (await observer.query(running)).rows.length > 0, "it sleeps", 15_000);
    child.kill("SIGINT");
    await until(() => output.includes("canceling statement due to user request"), "it is cancelled", 10_000);
  } finally {
    child.kill("SIGKILL");
    await observer.end();
  }
});

test("pgbench, and a dump by several sessions, work over TLS as on a direct connection", {
  skip,
}, async () => {
  const secure = uri(edgePort(), "sslmode=verify-full");
  const pgbench = join(programs, "pgbench");
  assert.match(await run(pgbench, ["-i", "-q", "-s", "1", secure]), /^0\n/);
  for (const protocol of ["simple", "extended", "prepared"])
    assert.match(
      await run(pgbench, ["-n", "-c", "4", "-t", "25", "-M", protocol, secure]),
      /processed: 100\/100/,
    );
  const dump = async (conninfo: string, to: string) => {
    const file = join(state.path, to);
    const args = ["-Fd", "-j", "3", "-f", file, "-d", conninfo];
    assert.equal(await run(join(programs, "pg_dump"), args), "0\n");
    const text = await run(join(programs, "pg_restore"), ["-f", "-", file]);
    // Removes the dump's random key and timestamps.
    return text.replace(/^(\\(un)?restrict|-- (Started|Completed)) .*$/gm, "");
  };
  assert.equal(await dump(secure, "through"), await dump(uri(postgres.port), "directly"));
});

test("many databases and roles are served at one address", { skip }, async () => {
  const admin = clientOf(edgePort());
  await admin.connect();
  await admin.query("create role reader login password 'other'");
  await admin.query("create database shop owner reader");
  await admin.end();
  const conninfo = uri(edgePort(), "sslmode=require").replace(
    "user=test dbname=postgres",
    "user=reader dbname=shop",
  );
  const who = await psql(conninfo, "select current_user, current_database()", { PGPASSWORD: "other" });
  assert.equal(who, "0\nreader|shop\n");
  assert.match(await psql(conninfo, "select 1"), /password authentication failed for user "reader"/);
});

function shown(port: number): Promise<string> {
  const socket = connect({
    port,
    host: "127.0.0.1",
    rejectUnauthorized: false,
    ALPNProtocols: ["postgresql"],
  });
  return once(socket, "secureConnect").then(() => {
    const { subjectaltname } = (socket satisfies TLSSocket).getPeerCertificate();
    socket.destroy();
    return subjectaltname ?? "";
  });
}

test("new sessions get a new certificate, and open ones continue", async () => {
  const client = clientOf(edgePort(), { ssl: { rejectUnauthorized: false } });
  await client.connect();
  makeCertificate(state.path, "a", ["after.example"]);
  await edge.reload();
  for (const port of [edgePort(), gatePort()]) assert.equal(await shown(port), "DNS:after.example");
  assert.equal((await client.query("select 1 as one")).rows[0].one, 1);
  await client.end();
});
