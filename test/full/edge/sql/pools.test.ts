/** PgBouncer on either side of an edge, and psycopg, when the primary changes. */
import assert from "node:assert/strict";
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, chownSync, existsSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { findOsUser } from "../../../../src/adapters/postgres/server/os-user.ts";
import { findBinaries } from "../../../../src/adapters/postgres/server/process/binaries.ts";
import { freePort } from "../../../../src/adapters/system/free-port.ts";
import { makeCertificate } from "../../../edge/parts/certificates.ts";
import { folder, until } from "../../../edge/parts/edges.ts";
import { clientOf, password } from "../../../edge/parts/postgres.ts";
import { SqlWorld } from "../../../edge/parts/sql-world.ts";

const account = findOsUser(undefined);
const programs = dirname((await findBinaries({ account })).postgres);
const bouncer = "/usr/sbin/pgbouncer";
const skip =
  (!existsSync(bouncer) && "there is no PgBouncer here") ||
  (!existsSync(join(programs, "pgbench")) && "there is no pgbench here");
const python = "/usr/bin/python3";

/** The guide's configuration, for one address. */
async function startPgBouncer(path: string, to: number, lines: readonly string[]) {
  const port = await freePort();
  const users = join(path, "users.txt");
  const file = join(path, "pgbouncer.ini");
  writeFileSync(users, `"app" "${password}"\n"test" "${password}"\n`);
  const settings = [
    ...["[databases]", `* = host=localhost port=${to}`, "[pgbouncer]", `listen_port = ${port}`],
    ...["listen_addr = 127.0.0.1", "unix_socket_dir =", "auth_type = scram-sha-256", `auth_file = ${users}`],
    ...["pool_mode = transaction", "server_login_retry = 1", ...lines],
  ];
  writeFileSync(file, `${settings.join("\n")}\n`);
  chmodSync(path, 0o755);
  if (account.switches) for (const one of [users, file]) chownSync(one, account.uid, account.gid);
  const identity = account.switches ? { uid: account.uid, gid: account.gid } : {};
  const child = spawn(bouncer, [file], { ...identity, stdio: "ignore" });
  const answers = async () => {
    const client = clientOf(port);
    return client.connect().then(
      () => client.end().then(() => true),
      () => false,
    );
  };
  return {
    port,
    answers,
    [Symbol.asyncDispose]: async () => {
      const gone = once(child, "exit");
      child.kill("SIGKILL");
      await gone;
    },
  };
}

const pgbench = (port: number, ...args: readonly string[]) =>
  new Promise<string>((resolve) => {
    const env = { ...process.env, PGPASSWORD: password, LC_ALL: "C" };
    const conninfo = `host=127.0.0.1 port=${port} user=app dbname=postgres`;
    execFile(join(programs, "pgbench"), [...args, conninfo], { env }, (error, stdout, stderr) =>
      resolve(`${error?.code ?? 0}\n${stdout}${stderr}`),
    );
  });

test("clients of a PgBouncer in front of an edge, over TLS, see no error in switchovers", {
  skip,
}, async () => {
  using state = folder();
  await using stack = new AsyncDisposableStack();
  const made = makeCertificate(state.path, "a", ["localhost"]);
  chmodSync(made.certFile, 0o644);
  const world = new SqlWorld();
  stack.defer(() => world.end());
  await world.start({
    tcpTls: { certificates: [made], minVersion: "TLSv1.2", reloadEveryMs: 60_000, required: true },
  });
  const tls = ["server_tls_sslmode = verify-full", `server_tls_ca_file = ${made.certFile}`];
  const before = stack.use(await startPgBouncer(state.path, world.edge.tcp["orders-db"]?.port ?? 0, tls));
  await until(before.answers, "PgBouncer lets clients in", 10_000);
  assert.match(await pgbench(before.port, "-i", "-q"), /^0\n/);
  const benched = pgbench(before.port, "-n", "-N", "-c", "30", "-T", "5", "--rate=200");
  for (let change = 0; change < 4; change++) {
    await new Promise((resolve) => setTimeout(resolve, 900));
    await world.change();
  }
  const output = await benched;
  assert.match(output, /^0\n/);
  assert.doesNotMatch(output, /error|abort/i);
});

test("a PgBouncer between gate and PostgreSQL serves as PostgreSQL does", { skip }, async () => {
  using state = folder();
  await using stack = new AsyncDisposableStack();
  const world = new SqlWorld();
  stack.defer(() => world.end());
  // The startup parameters that edges add are meant for PostgreSQL.
  const ignored = "ignore_startup_parameters = holdfast.client_address, holdfast.client_region";
  await world.start({
    behind: async (port) => {
      const behind = stack.use(await startPgBouncer(state.path, port, [ignored]));
      await until(behind.answers, "PgBouncer lets clients in", 10_000);
      return behind.port;
    },
  });
  const port = world.edge.tcp["orders-db"]?.port ?? 0;
  assert.match(await pgbench(port, "-i", "-q"), /^0\n/);
  assert.match(await pgbench(port, "-n", "-N", "-c", "20", "-t", "50"), /processed: 1000\/1000/);
});

const program = `
import psycopg2, sys, time
connection = psycopg2.connect(sys.argv[1])
connection.autocommit = True
cursor = connection.cursor()
cursor.execute("set application_name = 'from python'")
print("in", flush=True)
end = time.time() + float(sys.argv[2])
count = 0
while time.time() < end:
    cursor.execute("select %s + 1, current_setting('application_name')", (count,))
    count, name = cursor.fetchone()
    assert name == "from python"
print(count, flush=True)
`;

function hasPsycopg(): boolean {
  try {
    execFileSync(python, ["-c", "import psycopg2"], { stdio: "ignore" });
    return true;
  } catch {
    return false;
  }
}

test("psycopg continues through switchovers, over TLS", {
  skip: !hasPsycopg() && "there is no psycopg2 here",
}, async () => {
  using state = folder();
  await using stack = new AsyncDisposableStack();
  const made = makeCertificate(state.path, "a", ["localhost"]);
  const world = new SqlWorld();
  stack.defer(() => world.end());
  await world.start({
    tcpTls: { certificates: [made], minVersion: "TLSv1.2", reloadEveryMs: 60_000, required: true },
  });
  const port = world.edge.tcp["orders-db"]?.port;
  const conninfo = `host=localhost port=${port} user=app password=${password} dbname=postgres sslmode=verify-full sslrootcert=${made.certFile}`;
  const child = spawn(python, ["-c", program, conninfo, "2"], { stdio: ["ignore", "pipe", "pipe"] });
  let output = "";
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (chunk: Buffer) => {
      output += chunk.toString();
    });
  const gone = once(child, "exit");
  await until(() => output.startsWith("in"), "it is in", 10_000);
  await world.change();
  await world.change();
  assert.deepEqual(await gone, [0, null], output);
  assert.match(output, /^in\n\d+\n$/);
});

test("behind PgBouncer, a session keeps a quoted setting and learns of a statement's new columns", {
  skip,
}, async (t) => {
  using files = folder();
  const world = new SqlWorld();
  t.after(() => world.end());
  await world.start();
  await using pool = await startPgBouncer(files.path, world.edge.tcp["orders-db"]?.port ?? 0, [
    "pool_mode = session",
  ]);
  await until(pool.answers, "PgBouncer accepts clients");
  const client = clientOf(pool.port, { user: "app", query_timeout: 30_000 });
  await client.connect();
  await world.observer.query("create table items (id int); grant select on items to app");
  for (const [name, change] of Object.entries({
    switchover: () => world.change(),
    failover: () => world.open(),
  })) {
    const statement = { name, text: "select * from items" };
    await client.query(`set "app.tenant" = '${name}'`);
    await client.query(statement);
    await client.query(`select length('${"12 set 2025;Rua do Porto\n".repeat(9000)}')`);
    await world.observer.query(`alter table items add ${name} int`);
    await change();
    assert.deepEqual((await client.query("select current_setting('app.tenant') as it")).rows, [{ it: name }]);
    await assert.rejects(client.query(statement), { code: "0A000" });
  }
  await client.end();
});
