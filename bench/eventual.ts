/**
 * `npm run bench -- eventual`: the cost of active-active replication, compared with PostgreSQL's own logical replication.
 *
 *     npm run bench -- eventual --seconds 5 --json FILE
 *
 * Two servers on this machine. Four clients insert rows, one and a hundred per transaction: into an unreplicated table, into one that
 * logical replication carries in one direction, and into one that both regions write. `arrived` measures until the last row is on the
 * other side. Exits 1 if a target is missed.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Worker } from "node:worker_threads";
import type { Client } from "pg";
import type { SharingOrder } from "../src/adapters/postgres/active-active/sharing-thread.ts";
import { activeActiveRole } from "../src/core/model/database/postgres.ts";
import { programFile } from "../src/host/program-file.ts";
import { installations, Lab, secrets } from "../test/adapters/postgres/lab.ts";
import { benchFlags, numberFlag } from "./parts/flags.ts";
import { median } from "./parts/median.ts";
import { writeResults } from "./parts/results.ts";

const values = benchFlags(import.meta.url, {
  seconds: { type: "string", default: "5" },
  json: { type: "string" },
});
const seconds = numberFlag("seconds", values.seconds);
const clients = 4;
const table =
  "(id uuid primary key default gen_random_uuid(), text text not null, at timestamptz not null default clock_timestamp())";

const [{ binDir, name: version } = { binDir: "", name: "" }] = await installations();
const settings = { dynamic_shared_memory_type: "mmap", wal_level: "logical" };

async function startServer() {
  const lab = await Lab.make(binDir, ["pg"], undefined, true);
  const member = await lab.open("pg", { settings });
  const signal = AbortSignal.timeout(60_000);
  for (const outcome of [
    await member.initialize({ epoch: 1 }, signal),
    await member.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, signal),
  ])
    if (outcome.kind !== "succeeded") throw new Error(outcome.because);
  return lab;
}

await using west = await startServer();
await using east = await startServer();
const [there, here] = [await west.admin("pg"), await east.admin("pg")];

interface Measured {
  readonly written: number;
  readonly arrived: number | null;
}

/** Rows a second. `arrives`: null, if nobody else gets them. */
async function measure(name: string, rows: number, arrives: Client | null): Promise<Measured> {
  const own = await Promise.all(Array.from({ length: clients }, () => west.admin("pg")));
  let count = 0;
  const begun = performance.now();
  const until = begun + seconds * 1000;
  await Promise.all(
    own.map(async (client) => {
      for (; performance.now() < until; count += rows)
        await client.query(
          `insert into ${name} (text) select 'twenty letters or so' from generate_series(1, ${rows})`,
        );
    }),
  );
  const written = (count * 1000) / (performance.now() - begun);
  for (const client of own) await client.end();
  if (!arrives) return { written, arrived: null };
  for (;;) {
    const { rows: found } = await arrives.query(`select count(*)::integer as count from ${name}`);
    if (found[0].count >= count) break;
    if (performance.now() > begun + 20 * seconds * 1000)
      throw new Error(`${found[0].count} of ${count} rows of ${name} have arrived`);
    await sleep(20);
  }
  return { written, arrived: (count * 1000) / (performance.now() - begun) };
}

/** Milliseconds from a commit until the row is there, one after another. */
async function lags(name: string): Promise<readonly number[]> {
  const found: number[] = [];
  for (let at = 0; at < 200; at++) {
    const { rows } = await there.query(`insert into ${name} (text) values ('one') returning id`);
    const begun = performance.now();
    while ((await here.query(`select from ${name} where id = $1`, [rows[0].id])).rowCount === 0)
      await sleep(1);
    found.push(performance.now() - begun);
    await sleep(20);
  }
  return found.sort((a, b) => a - b);
}

for (const [name, isNative] of [
  ["plain", false],
  ["native", true],
] as const)
  for (const client of isNative ? [there, here] : [there])
    await client.query(`create table ${name}_1 ${table}; create table ${name}_100 ${table}`);
await there.query(
  "create publication own for table native_1, native_100; grant select on native_1, native_100 to replicator",
);
const { address } = west.member("pg");
await here
  .query(
    `create subscription own connection 'host=${address.host} port=${address.port} user=replicator password=${secrets.replicator.replace(/[\\']/g, "\\$&")} dbname=orders' publication own`,
  )
  .catch((error: Error) => {
    throw new Error(`logical replication does not start: ${error.message}`);
  });

await there.query(`create table shared_1 ${table}; create table shared_100 ${table}`);
const rule = { row: "last-writer", columns: {} } as const;
const threads = [west, east].map((lab, at) => {
  const order: SharingOrder = {
    dataStore: "orders-db",
    region: at === 0 ? "west" : "east",
    place: at + 1,
    tables: { shared_1: rule, shared_100: rule },
    own: lab.wayIn("pg", "orders", activeActiveRole),
    admin: lab.wayIn("pg", "orders"),
    sources: [
      {
        region: at === 0 ? "east" : "west",
        ways: [(at === 0 ? east : west).wayIn("pg", "orders", activeActiveRole)],
      },
    ],
  };
  return new Worker(programFile("src/adapters/postgres/active-active/sharing-thread.ts"), {
    workerData: order,
  });
});
await there.query("insert into shared_100 (text) values ('first')");
while (((await here.query("select from shared_100").catch(() => null))?.rowCount ?? 0) === 0)
  await sleep(100);
await there.query("delete from shared_100");
while ((await here.query("select from shared_100")).rowCount !== 0) await sleep(100);
await sleep(5000);

const results: Record<string, Measured> = {};
for (const rows of [1, 100])
  for (const name of ["plain", "native", "shared"])
    results[`${name} ${rows}`] = await measure(`${name}_${rows}`, rows, name === "plain" ? null : here);
const found = await lags("shared_1");
for (const thread of threads) thread.postMessage("stop");
await here.query("drop subscription own");
for (const client of [there, here]) await client.end();

const p99 = found[Math.floor(found.length * 0.99)] ?? 0;
console.log(`${version}, ${clients} clients, rows a second\n`);
console.log("rows a transaction   written   of plain   arrived   of native");
const missed: string[] = [];
for (const rows of [1, 100]) {
  const [plain, native, shared] = ["plain", "native", "shared"].map(
    (name) => results[`${name} ${rows}`] as Measured,
  );
  if (!plain || !native || !shared) continue;
  const [ofPlain, ofNative] = [shared.written / plain.written, (shared.arrived ?? 0) / (native.arrived ?? 1)];
  const least = rows === 1 ? 0.8 : 0.5;
  console.log(
    `${String(rows).padStart(18)} ${shared.written.toFixed(0).padStart(9)} ${ofPlain.toFixed(2).padStart(10)} ${(shared.arrived ?? 0).toFixed(0).padStart(9)} ${ofNative.toFixed(2).padStart(11)}`,
  );
  if (ofPlain < least)
    missed.push(
      `users' writes with ${rows} rows: ${ofPlain.toFixed(2)} of plain PostgreSQL's, at least ${least}`,
    );
  if (ofNative < least)
    missed.push(
      `arrival with ${rows} rows: ${ofNative.toFixed(2)} of logical replication's, at least ${least}`,
    );
}
console.log(
  `\nidle: a row is in the other region after ${median(found).toFixed(0)} ms, 99 % of them within ${p99.toFixed(0)} ms`,
);
if (p99 > 100) missed.push(`99 % within ${p99.toFixed(0)} ms, at most 100`);
if (values.json) writeResults(values.json, { version, results, lagMs: { median: median(found), p99 } });
for (const text of missed) console.error(`missed: ${text}`);
process.exitCode = missed.length === 0 ? 0 : 1;
