/** Full buffers and cancel requests in an edge with two processes, before a real PostgreSQL. The numbers in the titles are PgBouncer's issues. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createHash, randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import type { Client } from "pg";
import { makeCertificate } from "../../../edge/parts/certificates.ts";
import { edgeConfig, folder, startProcess, until } from "../../../edge/parts/edges.ts";
import { clientOf, startPostgres } from "../../../edge/parts/postgres.ts";
import { service, signed, table, target } from "../../../edge/parts/tables.ts";

const anyPort = { host: "127.0.0.1", port: 0 };
const stack = new AsyncDisposableStack();
const directory = stack.use(folder()).path;
const md5 = (text: string) => createHash("md5").update(text).digest("hex");
let port = 0;
let observer: Client;

before(async () => {
  const postgres = stack.use(await startPostgres());
  const { certFile, keyFile } = makeCertificate(directory, "sql", ["sql"]);
  const config = edgeConfig(directory, {
    processes: 2,
    tcp: { db: anyPort },
    gates: [{ member: "pg", dataStore: "db", listen: anyPort, target: { ...anyPort, port: postgres.port } }],
    tcpTls: {
      certificates: [{ certFile, keyFile }],
      minVersion: "TLSv1.2",
      reloadEveryMs: 10_000,
      required: false,
    },
  });
  const edge = stack.use(await startProcess(config));
  const writer = { member: "pg", region: "west", gate: edge.gates.pg ?? anyPort };
  const stores = { db: { epoch: 1, writer, changing: false, history: { intactSince: 0 } } };
  await edge.post("/v1/roles", { dataStore: "db", storedKeys: {}, isSynchronous: true });
  await edge.apply(
    signed(table(1, { epoch: 1, stores, services: { orders: service([target("west", 1)]) } })),
  );
  await edge.post("/v1/gate", { member: "pg", epoch: 1, mode: "open", holdAt: null, cutAt: null });
  port = edge.tcp.db?.port ?? 0;
  observer = await connect(postgres.port, false);
  await observer.query("create unlogged table copied (id int, filler text)");
});
after(() => stack.disposeAsync());

async function connect(to: number, isTls: boolean): Promise<Client> {
  const timeouts = { query_timeout: 60_000, connectionTimeoutMillis: 60_000 };
  const client = clientOf(to, { ...timeouts, ssl: isTls && { rejectUnauthorized: false } });
  await client.connect();
  return stack.adopt(client, () => void client.connection.stream.destroy());
}

function untilBackends(count: number, condition: string): Promise<void> {
  const sql = `select from pg_stat_activity where ${condition}`;
  return until(async () => (await observer.query(sql)).rowCount === count, `${count} with ${condition}`);
}

for (const sslMode of ["disable", "require"]) {
  const isTls = sslMode === "require";
  const psql = (...commands: readonly string[]) =>
    promisify(execFile)("psql", [
      ...[
        "-XAt",
        "-v",
        "VERBOSITY=sqlstate",
        `postgres://test@127.0.0.1:${port}/postgres?sslmode=${sslMode}`,
      ],
      ...commands.flatMap((command) => ["-c", command]),
    ]);

  /** A client that requests 32 MB and does not read it. */
  const stall = async (seed: number) => {
    const client = await connect(port, isTls);
    const stream = client.connection.stream.pause();
    const result = client.query(
      `select repeat(md5((n + ${seed})::text), 100) as text from generate_series(0, 9999) n`,
    );
    return { seed, stream, result };
  };

  test(`sslmode=${sslMode}: clients that read late make PostgreSQL wait, and each gets its own rows (1531)`, async () => {
    const readers = await Promise.all([1e5, 2e5, 3e5].map(stall));
    await untilBackends(3, "wait_event = 'ClientWrite'");
    for (const { stream } of readers) stream.resume();
    for (const { seed, result } of readers) {
      const { rows } = await result;
      assert.equal(rows.filter(({ text }, at) => text === md5(String(seed + at)).repeat(100)).length, 10_000);
    }
  });

  test(`sslmode=${sslMode}: with full buffers, each side learns that the other is gone (57, 198)`, async () => {
    for (const gone of ["client", "backend"]) {
      const { stream, result } = await stall(0);
      const failed = assert.rejects(result, ({ message }: Error) => !message.includes("timeout"));
      await untilBackends(1, "wait_event = 'ClientWrite'");
      if (gone === "client") stream.destroy();
      else
        await observer.query(
          "select pg_terminate_backend(pid) from pg_stat_activity where query like 'select repeat%'",
        );
      await untilBackends(0, "state = 'active' and query like 'select repeat%'");
      stream.resume();
      await failed;
    }
  });

  test(`sslmode=${sslMode}: an insert of 20 MB arrives intact (98)`, async () => {
    const text = randomBytes(10_000_000).toString("hex");
    const client = await connect(port, isTls);
    const { rows } = await client.query("insert into copied values (1, $1) returning md5(filler)", [text]);
    assert.deepEqual(rows, [{ md5: md5(text) }]);
  });

  test(`sslmode=${sslMode}: a session continues after a large COPY, also if its first row fails (1023, 1470)`, async () => {
    const file = join(directory, "rows.csv");
    writeFileSync(file, `id,filler\n${`1,${"x".repeat(99)}\n`.repeat(200_000)}`);
    const { stdout, stderr } = await psql(
      `\\copy copied from ${file} csv`,
      `\\copy copied from ${file} csv header`,
      "select 7",
    );
    assert.match(stderr, /22P02/);
    assert.equal(stdout, "COPY 200000\n7\n");
  });

  test(`sslmode=${sslMode}: each of eight concurrent cancel requests cancels its statement (666)`, async () => {
    const sleepers = Array.from({ length: 8 }, () => psql("select pg_sleep(60)"));
    await untilBackends(8, "wait_event = 'PgSleep'");
    for (const { child } of sleepers) child.kill("SIGINT");
    await Promise.all(sleepers.map((sleeper) => assert.rejects(sleeper, /57014/)));
  });
}
