/**
 * `npm run bench -- continuity-cost`: pgbench transactions a second through an edge and a gate, with SQL session continuity on and off.
 *
 *     npm run bench -- continuity-cost --runs 5 --seconds 3 --json FILE
 *
 * Needs Linux and pgbench. Two edges take turns of 100 ms, and the medians of the runs are shown. Commits wait for no standby, and for
 * the disk only with `--durable`, so nothing hides the cost.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { benchFlags, numberFlag } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";
import { pgbenchInTurns, summarize } from "../sql/load.ts";
import { startRoutes } from "../sql/routes.ts";

const values = benchFlags(import.meta.url, {
  runs: { type: "string", default: "5" },
  seconds: { type: "string", default: "1" },
  durable: { type: "boolean", default: false },
  json: { type: "string" },
});
const turns = { rounds: numberFlag("runs", values.runs), seconds: numberFlag("seconds", values.seconds) };

await using stack = new AsyncDisposableStack();
const { routes, directory } = await startRoutes(stack, ["edge", "continuity"], values.durable);
const insert = join(directory, "insert.sql");
writeFileSync(insert, "insert into pgbench_history (tid, bid, aid, delta) values (1, 1, 1, 1)");
const workloads = {
  "TPC-B, simple": ["-b", "tpcb-like"],
  "TPC-B, prepared": ["-b", "tpcb-like", "-M", "prepared"],
  "point read, simple": ["-S"],
  "point read, prepared": ["-S", "-M", "prepared"],
  "autocommit insert, simple": ["-f", insert],
  "autocommit insert, prepared": ["-f", insert, "-M", "prepared"],
};

const figures: Record<string, object> = {};
for (const [name, flags] of Object.entries(workloads)) {
  const samples = await pgbenchInTurns(routes, ["-c", "4", ...flags], turns);
  const { continuity: on, edge: off } = summarize(samples, "edge");
  figures[name] = { "perSecond off": off?.perSecond, "proxyUs off": off?.proxyUs, ...on };
}
console.log(
  "proxyUs: microseconds of the edge's CPU time per transaction. ratio: to the rate with continuity off.",
);
console.table(figures);
writeResults(values.json, { figures });
