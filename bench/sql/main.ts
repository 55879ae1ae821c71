/**
 * `npm run bench -- sql`: SQL through an edge and its gate, compared with a direct connection, HAProxy and PgBouncer.
 *
 *     npm run bench -- sql --rounds 5 --seconds 2 --only reads,tpcb --json FILE
 *
 * Needs Linux, pgbench, psql, haproxy and pgbouncer. The routes take turns of 100 ms, and medians are shown. Commits wait for no
 * standby, and for the disk only with `--durable`, so that nothing hides the cost of a proxy.
 * The route `edge` has `sessionContinuity: false`, as new installations do, and `continuity` has it on.
 *
 * Exits 1 if a statement of 100 MB (`--only large-statement`) delays another session of the edge by 100 ms.
 *
 * More `--routes`: two-edges (the gate is in another region's edge, behind mutual TLS), two-haproxies (the same with HAProxy),
 * two-processes, node (a relay that parses nothing), and before and two-edges-before (the edge of the checkout at `--before`).
 * `--reference two-haproxies` compares the rates with that route's.
 */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import type { Client } from "pg";
import { clientOf } from "../../test/edge/parts/postgres.ts";
import { benchFlags, numberFlag, refuse } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";
import { delayMaxMs, largeStatementDelays } from "./large-statement.ts";
import { cpuUs, pgbenchInTurns, run, type Sample, summarize } from "./load.ts";
import { routeNames, startRoutes } from "./routes.ts";

const workloadNames = [
  "reads",
  "one-client",
  "tpcb",
  "rows",
  "copy-in",
  "copy-out",
  "connect",
  "tls-reads",
  "tls-rows",
  "tls-connect",
  "idle",
  "large-statement",
] as const;
const values = benchFlags(import.meta.url, {
  rounds: { type: "string", default: "5" },
  seconds: { type: "string", default: "1" },
  only: { type: "string", default: workloadNames.join() },
  routes: { type: "string", default: "direct,haproxy,pgbouncer,edge,continuity" },
  reference: { type: "string", default: "pgbouncer" },
  before: { type: "string" },
  durable: { type: "boolean", default: false },
  json: { type: "string" },
});
const turns = { rounds: numberFlag("rounds", values.rounds), seconds: numberFlag("seconds", values.seconds) };
const [chosen, names] = [choose("only", workloadNames), choose("routes", routeNames)];
if (names.some((name) => name.endsWith("before")) && !values.before)
  refuse('the routes "before" and "two-edges-before" need --before DIRECTORY');

const idleSessions = 1000;
const copiedRows = 500_000;

await using stack = new AsyncDisposableStack();
const { routes, directory } = await startRoutes(stack, names, values.durable, values.before);
const [rowsFile, copyFile] = [join(directory, "rows.sql"), join(directory, "copy.txt")];
writeFileSync(rowsFile, "select * from pgbench_accounts where aid <= 5000");
writeFileSync(copyFile, `1\t${"x".repeat(97)}\n`.repeat(copiedRows));
const reads = ["-S", "-M", "prepared", "-c", "16"];
const rows = ["-f", rowsFile, "-c", "4"];
const connect = ["-S", "-C", "-c", "4"];
const pgbench = (flags: readonly string[], sslMode?: string) => () =>
  pgbenchInTurns(routes, flags, turns, sslMode);
const workloads = {
  reads: pgbench(reads),
  "one-client": pgbench(["-S", "-c", "1"]),
  tpcb: pgbench(["-c", "16"]),
  rows: pgbench(rows),
  "copy-in": () => copy("truncate copied", `\\copy copied from ${copyFile}`),
  "copy-out": () => copy(`\\copy (select * from pgbench_accounts limit ${copiedRows}) to /dev/null`),
  connect: pgbench(connect),
  "tls-reads": pgbench(reads, "require"),
  "tls-rows": pgbench(rows, "require"),
  "tls-connect": pgbench(connect, "require"),
  idle: besideIdleSessions,
};

console.log(
  `proxyUs: microseconds of the proxies' CPU time per transaction. ratio: to the rate of ${values.reference}.`,
);
const figures: Record<string, object> = {};
for (const name of chosen) {
  if (name === "large-statement") {
    figures[name] = await besideLargeStatement();
    continue;
  }
  figures[name] = summarize(await workloads[name](), values.reference);
  console.log(name.startsWith("copy") ? `${name}, in thousands of rows` : name);
  console.table(figures[name]);
}
writeResults(values.json, { figures });

async function besideLargeStatement(): Promise<object> {
  const delays = await largeStatementDelays(routes, turns.rounds);
  console.log(`large-statement: the slowest query of another session, in ms (target: below ${delayMaxMs})`);
  console.table(delays);
  if (Object.values(delays).some(({ edge = 0 }) => delayMaxMs <= edge)) process.exitCode = 1;
  return delays;
}

/** Times the last command. */
async function copy(...commands: readonly string[]): Promise<Sample[]> {
  const flags = ["\\timing", ...commands].flatMap((command) => ["-c", command]);
  const samples: Sample[] = [];
  for (let round = 0; round < turns.rounds; round++)
    for (const route of routes) {
      const before = cpuUs(route);
      const { stdout } = await run("psql", route, ["-X", "-v", "ON_ERROR_STOP=1", ...flags]);
      const tookMs = Number([...stdout.matchAll(/Time: ([\d.]+)/g)].at(-1)?.[1]);
      const proxyUs = (1000 * (cpuUs(route) - before)) / copiedRows;
      samples.push({ name: route.name, perSecond: copiedRows / tookMs, proxyUs });
    }
  return samples;
}

/** Every route has its idle sessions at the same time, so that the routes can take turns. Each session runs a query every 10 s. */
async function besideIdleSessions(): Promise<Sample[]> {
  await using sessions = new AsyncDisposableStack();
  const pools: Client[][] = [];
  for (const { port, database } of routes) {
    const options = { database, query_timeout: 60_000, connectionTimeoutMillis: 60_000 };
    const clients = Array.from({ length: idleSessions }, () => clientOf(port, options));
    for (let at = 0; at < idleSessions; at += 10)
      await Promise.all(clients.slice(at, at + 10).map((client) => client.connect()));
    for (const client of clients) sessions.defer(() => client.end());
    pools.push(clients);
  }
  // An edge reads a session's state once, at a query after its first second. The second query waits for that.
  await pause(1000);
  for (const client of pools.flat()) for (const sql of ["select 1", "select 2"]) await client.query(sql);
  const queries: Promise<unknown>[] = [];
  const timer = setInterval(
    () =>
      queries.push(
        Promise.all(pools.map(async (pool) => pool[queries.length % idleSessions]?.query("select 1"))),
      ),
    10,
  );
  const samples = await pgbenchInTurns(routes, reads, turns).finally(() => clearInterval(timer));
  await Promise.all(queries);
  return samples;
}

function choose<T extends string>(flag: "only" | "routes", all: readonly T[]): T[] {
  return values[flag]
    .split(",")
    .map(
      (name) => all.find((one) => one === name) ?? refuse(`--${flag} takes ${all.join(", ")}, not "${name}"`),
    );
}
