/**
 * `npm run bench -- sql`: SQL through an edge and its gate, beside a direct connection, HAProxy and PgBouncer.
 *
 *     npm run bench -- sql --rounds 5 --seconds 2 --only reads,tpcb --json FILE
 *
 * Needs Linux, pgbench, psql, haproxy and pgbouncer. The routes take turns in each round, and medians are shown. Commits wait for no
 * standby, and for the disk only with `--durable`, so that nothing hides the cost of a proxy. Session continuity is on.
 *
 * More `--routes`: no-continuity, two-processes, other-edge (the gate is in another edge, over plain TCP), node (a relay that parses
 * nothing), and before (the edge of the checkout at `--before`).
 */
import { execFile } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { clientOf, password } from "../test/edge/parts/postgres.ts";
import { benchFlags, numberFlag, refuse } from "./parts/flags.ts";
import { median } from "./parts/median.ts";
import { writeResults } from "./parts/results.ts";
import { type Route, startRoutes } from "./sql-parts/routes.ts";

const values = benchFlags(import.meta.url, {
  rounds: { type: "string", default: "3" },
  seconds: { type: "string", default: "2" },
  only: {
    type: "string",
    default: "reads,one-client,tpcb,rows,copy-in,copy-out,connect,tls-reads,tls-rows,tls-connect,idle",
  },
  routes: { type: "string", default: "direct,haproxy,pgbouncer,edge" },
  before: { type: "string" },
  durable: { type: "boolean", default: false },
  json: { type: "string" },
});
const rounds = numberFlag("rounds", values.rounds);
const seconds = String(numberFlag("seconds", values.seconds));
if (values.routes.includes("before") && !values.before) refuse('the route "before" needs --before DIRECTORY');

/** `count`: transactions, or thousands of rows for COPY. */
type Workload = (port: number) => Promise<{ readonly count: number; readonly perSecond: number }>;

interface Sample {
  readonly perSecond: number;
  readonly proxyUs: number;
}

const idleSessions = 1000;
const copiedRows = 500_000;

await using stack = new AsyncDisposableStack();
const server = await startRoutes(stack, values.durable, values.before);
const [rowsFile, copyFile] = [join(server.directory, "rows.sql"), join(server.directory, "copy.txt")];
writeFileSync(rowsFile, "select * from pgbench_accounts where aid <= 5000");
writeFileSync(copyFile, `1\t${"x".repeat(97)}\n`.repeat(copiedRows));
const reads = ["-S", "-M", "prepared", "-c", "16"];
const rows = ["-f", rowsFile, "-c", "4"];
const connect = ["-S", "-C", "-c", "4"];
const workloads: Readonly<Record<string, Workload>> = {
  reads: pgbench(reads),
  "one-client": pgbench(["-S", "-c", "1"]),
  tpcb: pgbench(["-c", "16"]),
  rows: pgbench(rows),
  "copy-in": copy("truncate copied", `\\copy copied from ${copyFile}`),
  "copy-out": copy(`\\copy (select * from pgbench_accounts limit ${copiedRows}) to /dev/null`),
  connect: pgbench(connect),
  "tls-reads": pgbench(reads, "require"),
  "tls-rows": pgbench(rows, "require"),
  "tls-connect": pgbench(connect, "require"),
  idle: pgbench(reads),
};

const chosen = choose("only", workloads);
const routes = new Map<string, Route>();
for (const [name, start] of choose("routes", server.routes)) routes.set(name, await start());
await run("pgbench", server.port, ["-i", "-s", "10", "-I", "dtGvp"]);
await server.admin.query("create unlogged table copied (id int, filler text)");

// V8 needs some tens of thousands of queries to compile the path.
for (const [name, { port }] of routes)
  if (!["direct", "haproxy", "pgbouncer"].includes(name))
    for (const mode of ["simple", "prepared"])
      await run("pgbench", port, [
        "-n",
        "-M",
        mode,
        "-b",
        "select-only@7",
        "-b",
        "tpcb-like",
        "-c",
        "16",
        "-t",
        "600",
      ]);

console.log("proxyUs: microseconds of the proxy's CPU time per transaction, or per 1,000 rows of a COPY");
const figures: Record<string, object> = {};
for (const [name, workload] of chosen) {
  const samples = await (name === "idle" ? besideIdleSessions(workload) : inTurns(workload, routes));
  const peer = samples.get("pgbouncer");
  const summarize = (all: readonly Sample[]) => ({
    perSecond: Math.round(median(all.map(({ perSecond }) => perSecond))),
    proxyUs: Number(median(all.map(({ proxyUs }) => proxyUs)).toFixed(1)),
    // Round by round, because the speed of a machine drifts.
    ...(peer && {
      ofPgBouncer: Number(
        median(all.map((one, at) => one.perSecond / (peer[at]?.perSecond ?? 0))).toFixed(2),
      ),
    }),
  });
  figures[name] = Object.fromEntries([...samples].map(([route, all]) => [route, summarize(all)]));
  console.log(name);
  console.table(figures[name]);
}
writeResults(values.json, { figures });

/** The first round is not counted: it fills caches, and V8 compiles. */
async function inTurns(workload: Workload, among: ReadonlyMap<string, Route>) {
  const samples = new Map<string, Sample[]>();
  for (let round = 0; round <= rounds; round++)
    for (const [name, { port, pids }] of among) {
      const before = cpuUs(pids);
      const { count, perSecond } = await workload(port);
      const sample = { perSecond, proxyUs: (cpuUs(pids) - before) / count };
      if (round > 0) samples.set(name, [...(samples.get(name) ?? []), sample]);
    }
  return samples;
}

/** One route after the other, because PostgreSQL has connections for only one of them. Each session runs a query every 10 s. */
async function besideIdleSessions(workload: Workload) {
  const samples = new Map<string, Sample[]>();
  for (const [name, route] of routes) {
    const clients = Array.from({ length: idleSessions }, () =>
      clientOf(route.port, { query_timeout: 60_000 }),
    );
    for (let at = 0; at < idleSessions; at += 10)
      await Promise.all(clients.slice(at, at + 10).map((client) => client.connect()));
    const queries: unknown[] = [];
    const timer = setInterval(
      () => queries.push(clients[queries.length % idleSessions]?.query("select 1")),
      10,
    );
    samples.set(name, (await inTurns(workload, new Map([[name, route]]))).get(name) ?? []);
    clearInterval(timer);
    await Promise.all(queries);
    await Promise.all(clients.map((client) => client.end()));
    // PgBouncer keeps its connections.
    await server.admin.query(
      "select pg_terminate_backend(pid) from pg_stat_activity where backend_type = 'client backend' and pid <> pg_backend_pid()",
    );
  }
  return samples;
}

function pgbench(flags: readonly string[], sslMode?: string): Workload {
  return async (port) => {
    const { stdout } = await run("pgbench", port, ["-n", "-T", seconds, ...flags], sslMode);
    const count = Number(/actually processed: (\d+)/.exec(stdout)?.[1]);
    return { count, perSecond: Number(/tps = ([\d.]+)/.exec(stdout)?.[1]) };
  };
}

function copy(...commands: readonly string[]): Workload {
  return async (port) => {
    const flags = ["\\timing", ...commands].flatMap((command) => ["-c", command]);
    const { stdout } = await run("psql", port, ["-X", "-v", "ON_ERROR_STOP=1", ...flags]);
    const tookMs = Number([...stdout.matchAll(/Time: ([\d.]+)/g)].at(-1)?.[1]);
    return { count: copiedRows / 1000, perSecond: copiedRows / tookMs };
  };
}

function run(program: string, port: number, flags: readonly string[], PGSSLMODE = "disable") {
  const env = { ...process.env, LC_ALL: "C", PGPASSWORD: password, PGSSLMODE };
  const to = ["-h", "127.0.0.1", "-p", String(port), "-U", "test"];
  return promisify(execFile)(program, [...to, ...flags, "postgres"], { env });
}

/** Of all threads. `schedstat` counts nanoseconds, where `stat` counts ticks of 10 ms. */
function cpuUs(pids: readonly number[]): number {
  return pids
    .flatMap((pid) => readdirSync(`/proc/${pid}/task`).map((task) => `/proc/${pid}/task/${task}/schedstat`))
    .reduce((sum, file) => sum + Number.parseInt(readFileSync(file, "utf8"), 10) / 1000, 0);
}

function choose<T>(flag: "only" | "routes", all: Readonly<Record<string, T>>): (readonly [string, T])[] {
  return values[flag].split(",").map((name) => {
    const one = all[name];
    if (one === undefined) throw new Error(`--${flag} takes ${Object.keys(all).join(", ")}, not "${name}"`);
    return [name, one];
  });
}
