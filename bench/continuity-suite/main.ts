/**
 * `npm run bench -- continuity-suite`: runs another project's tests through an edge and a gate with SQL session continuity on, or directly.
 *
 *     npm run bench -- continuity-suite --run 'pytest --test-dsn "" --junitxml edge.xml' --json FILE
 *     npm run bench -- continuity-suite --run 'pytest --test-dsn "" --junitxml direct.xml' --direct
 *
 * Needs Linux and PostgreSQL with `pg_stat_statements`. The shell command gets a new server that trusts every role, in PGHOST, PGPORT, PGUSER and
 * PGDATABASE. Compare the outcomes of both runs test by test. The number of commit tickets shows that session continuity was in use.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { EdgeGate } from "../../src/adapters/edge/edge-gate.ts";
import { edgeConfig, folder, startHere } from "../../test/edge/parts/edges.ts";
import { clientOf, startPostgres } from "../../test/edge/parts/postgres.ts";
import { adminToken, service, signed, table, target } from "../../test/edge/parts/tables.ts";
import { benchFlags, numberFlag, refuse } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";

const values = benchFlags(import.meta.url, {
  run: { type: "string" },
  direct: { type: "boolean", default: false },
  major: { type: "string", default: "15" },
  json: { type: "string" },
});
const command = values.run ?? refuse("--run takes the shell command that runs the tests");
const [host, dataStore, member] = ["127.0.0.1", "orders-db", "only"];

await using postgres = await startPostgres({
  major: numberFlag("major", values.major),
  more: ["fsync=off", "shared_preload_libraries=pg_stat_statements", "pg_stat_statements.max=100000"],
});

using state = folder();
const anyPort = { host, port: 0 };
const gates = [{ member, dataStore, listen: anyPort, target: { host, port: postgres.port } }];
await using edge = await startHere(edgeConfig(state.path, { tcp: { [dataStore]: anyPort }, gates }));
const gate = new EdgeGate({ admin: { host, port: Number(new URL(edge.admin).port) }, token: adminToken });
const never = Number.POSITIVE_INFINITY;
await gate.order({ member, epoch: 1, mode: "open", holdAt: never, cutAt: never });
await edge.post("/v1/roles", { dataStore, storedKeys: {}, isSynchronous: true });
const writer = { member, region: "west", gate: edge.gates[member] ?? anyPort };
const stores = { [dataStore]: { epoch: 1, writer, changing: false, history: { intactSince: 0 } } };
await edge.apply(signed(table(1, { epoch: 1, services: { orders: service([target("west", 1)]) }, stores })));

const port = values.direct ? postgres.port : edge.tcp[dataStore]?.port;
const env = { ...process.env, PGHOST: host, PGPORT: String(port), PGUSER: "test", PGDATABASE: "postgres" };
const [exitCode] = await once(spawn(command, { shell: true, stdio: "inherit", env }), "close");
await gate.close();

const tickets = await query(
  "create extension if not exists pg_stat_statements",
  "select coalesce(sum(calls), 0) from pg_stat_statements where query ~ 'pg_current_xact_id_if_assigned.*pg_current_wal_insert_lsn'",
);
console.log(`the tests exited with ${exitCode}, after ${tickets} commit tickets`);
writeResults(values.json, { command, isDirect: values.direct, exitCode, tickets: Number(tickets) });
process.exitCode = exitCode ?? 1;

/** Returns the first value of the last statement. Some tests terminate all other sessions, so no connection stays open. */
async function query(...statements: readonly string[]): Promise<string> {
  const client = clientOf(postgres.port, { query_timeout: 120_000 });
  await client.connect();
  let value = "";
  for (const text of statements)
    value = String((await client.query({ text, rowMode: "array" })).rows[0]?.[0]);
  await client.end();
  return value;
}
