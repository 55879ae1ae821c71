/**
 * `npm run bench -- sessions`: what SQL clients notice of planned changes of primary.
 *
 *     npm run bench -- sessions --changes 10 --clients 50 --json FILE
 *
 * Needs Linux, root, pgbench, the package registry, and what `holdfast test lab` needs. In the region of the first primary `pgbench`
 * holds its sessions open and works, and so do a pool of node-postgres and a job queue (graphile-worker); the primary changes again
 * and again. Exits 1 when any client sees an error, when a row is lost or duplicated, or when a transaction of the pool or of
 * `pgbench` takes longer than a second during a change. The leases fit their host, after an hour in which agents were never delayed by
 * more than 20 ms.
 */
import { execFile } from "node:child_process";
import { randomUUID } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { promisify } from "node:util";
import { Pool } from "pg";
import { untilRedundant } from "../src/lab/drill.ts";
import { saveLogs } from "../src/lab/scenarios/save-logs.ts";
import { benchFlags, numberFlag } from "./parts/flags.ts";
import { primaryRegionOf, startBenchLab } from "./parts/lab.ts";
import { median } from "./parts/median.ts";
import { installPackages } from "./parts/packages.ts";
import { writeResults } from "./parts/results.ts";
import { startJobQueue } from "./sessions-parts/job-queue.ts";

const values = benchFlags(import.meta.url, {
  changes: { type: "string", default: "10" },
  clients: { type: "string", default: "50" },
  pool: { type: "string", default: "20" },
  delay: { type: "string", default: "0" },
  /** A folder with what `bench/packages` names, where the registry is out of reach. */
  packages: { type: "string" },
  /** A folder for the logs of the lab. */
  logs: { type: "string" },
  json: { type: "string" },
});
const changes = numberFlag("changes", values.changes);
const clients = numberFlag("clients", values.clients);
const poolSize = numberFlag("pool", values.pool);
const delay = numberFlag("delay", values.delay, 0);
const dataStore = "orders-db";
const targetMs = 1000;
/** Of the load: what is measured is the pause, and not a machine without a core to spare. */
const transactionsPerSecond = 200;

/** Of a change and the return of the old primary. pgbench is ended after the last one. */
const changeWithinSeconds = 120;

const folder = mkdtempSync(join(tmpdir(), "holdfast-bench-"));
const packages = values.packages ?? (await installPackages(folder));
const { lab, signal } = await startBenchLab("fitted", delay);
const { observer, world } = lab;

async function change(): Promise<void> {
  const from = primaryRegionOf(lab).name;
  const to = world.layout.regions.find(({ name, member }) => member && name !== from)?.name ?? "";
  const id = `switchover-${randomUUID().slice(0, 8)}`;
  const ifEpoch = observer.seen.leases.get(dataStore)?.epoch ?? 0;
  const asked = { id, kind: "switchover" as const, dataStore, toRegion: to, ifEpoch };
  await observer.submit({ ...asked, by: "bench", why: "bench:sessions", at: Date.now() });
  const isOver = () => !["pending", "running"].includes(observer.seen.requests.get(id)?.status ?? "pending");
  await observer.until("the switchover", 60_000, isOver, signal);
  const answer = observer.seen.requests.get(id);
  if (answer?.status !== "succeeded") throw new Error(`not changed: ${answer?.status}: ${answer?.detail}`);
}

/** From when to when, by the wall clock in milliseconds. */
type Span = readonly [from: number, to: number];

/** How long the longest transaction of pgbench took that ended in each span; 0: none did. */
function longestIn(place: string, spans: readonly Span[]): number[] {
  const files = readdirSync(place).filter((name) => name.startsWith("pgbench"));
  const lines = files.flatMap((name) => readFileSync(join(place, name), "utf8").trim().split("\n"));
  const longest = spans.map(() => 0);
  for (const line of lines) {
    // Client, number, time since it was due, script, its end in seconds and their fraction, and how late it began: in microseconds.
    const [, , took = 0, , second = 0, fraction = 0, late = 0] = line.split(" ").map(Number);
    const endedAt = second * 1000 + fraction / 1000;
    const index = spans.findIndex(([from, to]) => from <= endedAt && endedAt <= to);
    if (0 <= index) longest[index] = Math.max(longest[index] ?? 0, Math.round((took - late) / 1000));
  }
  return longest;
}

try {
  const region = primaryRegionOf(lab);
  const place = lab.network.regions.find(({ name }) => name === region.name);
  if (!place) throw new Error("the region of the primary has no network");
  const url = world.databaseUrl(region.ports.edgeTcp, region.host);
  const [command = "", ...prefix] = place.prefix;
  const pgbench = (...args: string[]) => {
    const running = promisify(execFile)(command, [...prefix, "pgbench", ...args, url], { signal });
    const ended = running.catch((error: { stdout?: string; stderr?: string }) => ({
      stdout: error.stdout ?? "",
      stderr: error.stderr ?? "pgbench did not run",
    }));
    // As if its time were over.
    return { ended, end: () => running.child.kill("SIGALRM") };
  };
  await pgbench("--initialize", "--quiet", "--scale=1").ended;

  const pool = new Pool({ connectionString: url, max: poolSize });
  const errors: string[] = [];
  pool.on("error", (error) => errors.push(`idle: ${error.message}`));
  await pool.query("create table steps (id serial primary key, who int)");
  let isOver = false;
  let written = 0;
  const tookMs: number[] = [];
  const work = async (who: number): Promise<void> => {
    while (!isOver) {
      const since = performance.now();
      try {
        await pool.query("insert into steps (who) values ($1)", [who]);
        written++;
      } catch (error) {
        errors.push((error as Error).message);
      }
      tookMs.push(performance.now() - since);
      await pause(100);
    }
  };
  const queue = await startJobQueue(url, packages);
  const workers = Array.from({ length: poolSize }, (_, who) => work(who));
  const benched = pgbench(
    "--no-vacuum",
    "--builtin=simple-update",
    "--protocol=prepared",
    `--client=${clients}`,
    `--rate=${transactionsPerSecond}`,
    `--time=${(changes + 1) * changeWithinSeconds}`,
    "--log",
    `--log-prefix=${join(folder, "pgbench")}`,
  );
  // In its first transaction each client prepares its statements, and pgbench lets those of all others stand still meanwhile.
  const ready = new Set<number>();
  while (ready.size < clients) {
    const { rows } = await pool.query(
      "select pid from pg_stat_activity where application_name = 'pgbench' and state = 'idle' and query like 'END%'",
    );
    for (const { pid } of rows) ready.add(pid);
    await pause(100);
  }
  await pause(1000);
  const gaps: number[] = [];
  const spans: Span[] = [];
  for (let done = 0; done < changes; done++) {
    tookMs.length = 0;
    const from = Date.now();
    await change();
    await pause(1000);
    // The one that led before is a standby by then, and may lead again.
    await untilRedundant(observer, lab.topology, 60_000, signal);
    spans.push([from, Date.now()]);
    gaps.push(Math.round(Math.max(...tookMs)));
    console.error(
      `change ${done + 1}: the longest transaction took ${gaps.at(-1)} ms; ${errors.length + queue.errors.length} errors`,
    );
  }
  isOver = true;
  benched.end();
  await Promise.all(workers);
  const jobs = await queue.end();
  const said = await benched.ended;
  const ofPgbench = longestIn(folder, spans);
  console.error(`pgbench, in each change: ${ofPgbench.join(", ")} ms`);
  const { rows } = await pool.query("select count(*)::int as n from steps");
  await pool.end();
  const aborted = said.stderr.split("\n").filter((line) => /error|abort/i.test(line));
  const results = {
    changes,
    "pgbench, errors": aborted.length,
    "pool, errors": errors.length,
    "pool, rows lost or doubled": rows[0].n - written,
    "job queue, errors": queue.errors.length,
    "job queue, jobs lost": jobs.added - jobs.different,
    "job queue, jobs done twice": jobs.written - jobs.different,
    "pgbench, longest transaction, ms": Math.max(...ofPgbench),
    "pgbench, in the median change": median(ofPgbench),
    "longest transaction, ms: median": median(gaps),
    "at most": Math.max(...gaps),
  };
  for (const line of [...new Set([...aborted, ...errors, ...queue.errors])].slice(0, 10)) console.error(line);
  console.log(/^.*processed.*$/m.exec(said.stdout)?.[0] ?? "pgbench did not finish");
  console.table(Object.entries(results).map(([what, measured]) => ({ what, measured })));
  writeResults(values.json, results);
  const failed = aborted.length + errors.length + queue.errors.length;
  const isWhole = rows[0].n === written && jobs.added === jobs.different;
  const wasIdle = ofPgbench.includes(0);
  if (failed > 0 || !isWhole || wasIdle || targetMs < Math.max(...gaps, ...ofPgbench)) process.exitCode = 1;
} finally {
  if (values.logs) saveLogs(world.layout, values.logs);
  await lab.close();
  rmSync(folder, { recursive: true, force: true });
}
process.exit();
