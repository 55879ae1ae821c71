/**
 * `npm run bench -- continuity-cost`: CPU time per pgbench transaction through an edge and a gate, with SQL session continuity on and off.
 *
 *     npm run bench -- continuity-cost --runs 5 --seconds 3 --json FILE
 *
 * Needs Linux, PostgreSQL and pgbench. Commits wait for no standby and no disk, so nothing hides the cost; with `--durable` they wait for both.
 * The medians of the runs are
 * shown; runs with and without continuity alternate.
 */
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { folder } from "../test/edge/parts/edges.ts";
import { FailoverWorld } from "../test/edge/parts/failover-world.ts";
import { benchFlags, numberFlag } from "./parts/flags.ts";
import { median } from "./parts/median.ts";
import { writeResults } from "./parts/results.ts";

const values = benchFlags(import.meta.url, {
  runs: { type: "string", default: "5" },
  seconds: { type: "string", default: "3" },
  durable: { type: "boolean", default: false },
  json: { type: "string" },
});
const runs = numberFlag("runs", values.runs);
const seconds = String(numberFlag("seconds", values.seconds));

using scripts = folder();
const insert = join(scripts.path, "insert.sql");
writeFileSync(insert, "insert into pgbench_history (tid, bid, aid, delta) values (1, 1, 1, 1)");
const workloads = {
  "TPC-B, simple": ["-b", "tpcb-like"],
  "TPC-B, prepared": ["-b", "tpcb-like", "-M", "prepared"],
  "point read, simple": ["-S"],
  "point read, prepared": ["-S", "-M", "prepared"],
  "autocommit insert, simple": ["-f", insert],
  "autocommit insert, prepared": ["-f", insert, "-M", "prepared"],
};

await using world = new FailoverWorld();
await world.start();
if (values.durable) await world.syncToDisk();
else world.replication = "nothing";
const PGOPTIONS = `-c synchronous_commit=${values.durable ? "on" : "local"}`;
const env = { ...process.env, PGPASSWORD: "secret", PGOPTIONS };
const pgbench = (...words: readonly string[]) =>
  promisify(execFile)(
    "pgbench",
    ["-h", "127.0.0.1", "-p", String(world.port), "-U", "app", ...words, "postgres"],
    { env },
  );
await pgbench("-i", "-s", "4", "-I", "dtGvp");
const { rows } = await world.observer.query("select pg_backend_pid() as pid");
const postmaster = Number(/PPid:\s+(\d+)/.exec(readFileSync(`/proc/${rows[0].pid}/status`, "utf8"))?.[1]);

/** proc(5): of the children of a process that have exited, in clock ticks of 10 ms. */
function childrenUs(pid: number): number {
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]?.split(" ") ?? [];
  return 10_000 * (Number(fields[13]) + Number(fields[14]));
}

async function measure(words: readonly string[], hasContinuity: boolean) {
  await world.publish(hasContinuity);
  const [proxy, postgres, client] = [process.cpuUsage(), childrenUs(postmaster), childrenUs(process.pid)];
  const { stdout } = await pgbench("-n", "-c", "4", "-T", seconds, ...words);
  const { user, system } = process.cpuUsage(proxy);
  await world.untilTrue("select count(*) = 0 from pg_stat_activity where usename = 'app'");
  const done = Number(/actually processed: (\d+)/.exec(stdout)?.[1]);
  const all = user + system + childrenUs(postmaster) - postgres + childrenUs(process.pid) - client;
  return {
    proxyUs: (user + system) / done,
    allUs: all / done,
    tps: Number(/tps = ([\d.]+)/.exec(stdout)?.[1]),
  };
}

const figures: Record<string, Record<string, number>> = {};
for (const [name, words] of Object.entries(workloads)) {
  await measure(words, true);
  const samples = [];
  for (let run = 0; run < runs; run++)
    samples.push({ off: await measure(words, false), on: await measure(words, true) });
  const row: Record<string, number> = {};
  for (const figure of ["proxyUs", "allUs", "tps"] as const)
    for (const mode of ["off", "on"] as const)
      row[`${figure} ${mode}`] = Math.round(median(samples.map((one) => one[mode][figure])));
  figures[name] = row;
}
console.log(
  "proxyUs: edge and gate. allUs: these, PostgreSQL and pgbench. Microseconds of CPU time per transaction.",
);
console.table(figures);
writeResults(values.json, { figures });
