/**
 * PostgreSQL's own programs behave through edge and gate as on a direct connection, especially during
 * startup.
 */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { findOsUser } from "../../../src/adapters/postgres/server/os-user.ts";
import { findBinaries } from "../../../src/adapters/postgres/server/process/binaries.ts";
import { type EdgeHere, edgeConfig, folder, startHere, until } from "../../edge/parts/edges.ts";
import { clientOf, type Postgres, startPostgres } from "../../edge/parts/postgres.ts";
import { service, signed, table, target } from "../../edge/parts/tables.ts";
import { message, startWireClient } from "../../edge/parts/wire-server.ts";

const { postgres: server } = await findBinaries({ account: findOsUser(undefined) });
const programs = dirname(server);
const skip = !existsSync(join(programs, "psql")) && "there is no psql here";

const anyPort = { host: "127.0.0.1", port: 0 };
const state = folder();
let postgres: Postgres;
let edge: EdgeHere;

before(async () => {
  postgres = await startPostgres();
  const gate = { member: "pg-west", dataStore: null, listen: anyPort };
  const tcp = { "orders-db": anyPort };
  edge = await startHere(
    edgeConfig(state.path, { tcp, gates: [{ ...gate, target: { host: "127.0.0.1", port: postgres.port } }] }),
  );
  await edge.post("/v1/gate", { member: "pg-west", epoch: 1, mode: "open", holdAt: null, cutAt: null });
  const writer = { member: "pg-west", region: "west", gate: edge.gates["pg-west"] ?? anyPort };
  const stores = { "orders-db": { epoch: 1, writer, changing: false } };
  const services = { orders: service([target("west", 1)]) };
  assert.equal((await edge.apply(signed(table(1, { epoch: 1, services, stores })))).kind, "applied");
});
after(async () => {
  await edge[Symbol.asyncDispose]();
  await postgres[Symbol.asyncDispose]();
  state[Symbol.dispose]();
});

const edgePort = () => edge.tcp["orders-db"]?.port ?? 0;

/** A program's output, without the port. */
function run(port: number, program: string, args: readonly string[], conninfo = ""): Promise<string> {
  const uri = `host=127.0.0.1 port=${port} user=test ${conninfo}`;
  return new Promise((resolve) => {
    const environment = { ...process.env, PGCONNECT_TIMEOUT: "10", LC_ALL: "C" };
    execFile(join(programs, program), [...args, "-d", uri], { env: environment }, (error, stdout, stderr) =>
      resolve(`${error?.code ?? 0}\n${stdout}${stderr}`.replaceAll(String(port), "PORT")),
    );
  });
}

const select = ["-X", "-A", "-t", "-c", "select current_user"];
const cases: Readonly<Record<string, readonly [string, readonly string[], string?]>> = {
  "with what libpq asks for by itself": ["psql", select, "dbname=postgres"],
  "that wants no encryption": ["psql", select, "dbname=postgres sslmode=disable gssencmode=disable"],
  "that wants TLS and nothing else": ["psql", select, "dbname=postgres sslmode=require"],
  "that wants GSS and nothing else": ["psql", select, "dbname=postgres gssencmode=require"],
  "for a list of databases": ["psql", ["-X", "-l"], "dbname=postgres"],
  "to a database that is not there": ["psql", select, "dbname=nowhere"],
  "of a role that is not there": ["psql", select, "dbname=postgres user=nobody"],
  "for replication": [
    "psql",
    ["-X", "-A", "-t", "-c", "SHOW wal_level"],
    "dbname=postgres replication=database",
  ],
  "that dumps a schema": ["pg_dump", ["--schema-only"], "dbname=postgres"],
};

for (const [what, [program, args, conninfo]] of Object.entries(cases))
  test(`a client ${what} gets the same response as on a direct connection`, { skip }, async () => {
    const [through, directly] = await Promise.all(
      [edgePort(), postgres.port].map((port) => run(port, program, args, conninfo)),
    );
    // From the minor versions of August 2025 on, pg_dump writes a random key into each dump.
    const plain = (text = "") => text.replace(/^\\(un)?restrict .*$/gm, "");
    assert.equal(plain(through), plain(directly));
  });

test("Ctrl-C in psql cancels its statement through the edge", { skip }, async () => {
  const uri = `host=127.0.0.1 port=${edgePort()} user=test dbname=postgres`;
  const psql = spawn(join(programs, "psql"), ["-X", "-c", "select pg_sleep(60)", "-d", uri]);
  let output = "";
  psql.stderr.on("data", (chunk: Buffer) => {
    output += chunk.toString();
  });
  const observer = clientOf(postgres.port);
  await observer.connect();
  try {
    const isRunning = async () =>
      (await observer.query("select 1 from pg_stat_activity where query = 'select pg_sleep(60)'")).rows
        .length > 0;
    await until(isRunning, "it sleeps", 15_000);
    psql.kill("SIGINT");
    await until(() => output.includes("canceling statement due to user request"), "it is cancelled", 10_000);
  } finally {
    psql.kill("SIGKILL");
    await observer.end();
  }
});

test("a client of protocol 3.2 negotiates the version and connects", async () => {
  // Protocol 3.2, as libpq 18 requests it, and an unknown protocol option.
  const words = Buffer.from("\0\x03\0\x02user\0test\0database\0postgres\0_pq_.unknown\x001\0\0", "latin1");
  const start = message("", words).subarray(1);
  start.writeUInt32BE(start.length, 0);
  const answers = await Promise.all(
    [edgePort(), postgres.port].map(async (port) => {
      using client = startWireClient(port, start);
      await until(() => client.received().endsWith("Z\0\0\0\x05I"), "it is in", 15_000);
      // NegotiateProtocolVersion, to the end of the option's name.
      return /^.*?_pq_\.unknown\0/s.exec(client.received())?.[0];
    }),
  );
  assert.ok(answers[0]?.startsWith("v"));
  assert.equal(answers[0], answers[1]);
});
