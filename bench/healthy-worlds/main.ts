/**
 * `npm run bench -- healthy-worlds`: edges against a plain load balancer, in random simulated worlds without a fault.
 *
 *     npm run bench -- healthy-worlds [--worlds 10000] [--from 1] [--verbose] [--json FILE]
 *
 * Exits 1 if a world has more failures, repeated executions or logouts than with the plain balancer, beyond the expected failures
 * of `knownWorse`. `--verbose` prints all worse worlds.
 */
import { compareBalancers, harms, knownWorse } from "../../test/sim/traffic/healthy/simulation.ts";
import { healthyWorldOf } from "../../test/sim/traffic/healthy/world.ts";
import { benchFlags, numberFlag } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";

const values = benchFlags(import.meta.url, {
  worlds: { type: "string", default: "10000" },
  from: { type: "string", default: "1" },
  verbose: { type: "boolean" },
  json: { type: "string" },
});
const worlds = numberFlag("worlds", values.worlds);
const from = numberFlag("from", values.from);

const rows = harms.map((harm) => ({ harm, edges: 0, plain: 0, worseWorlds: 0, betterWorlds: 0 }));
const latency = { requests: 0, nearBest: 0, nearLocal: 0, withQueries: 0, nearBestWithQueries: 0 };
let hasUnexpectedHarm = false;
for (let seed = from; seed < from + worlds; seed++) {
  const world = healthyWorldOf(seed);
  const { edges, local, forward } = await compareBalancers(world);
  for (const row of rows) {
    row.edges += edges[row.harm];
    row.plain += local[row.harm];
    row.worseWorlds += Number(local[row.harm] < edges[row.harm]);
    hasUnexpectedHarm ||= local[row.harm] + Number(knownWorse.get(seed) === row.harm) < edges[row.harm];
    row.betterWorlds += Number(edges[row.harm] < local[row.harm]);
  }
  const isNearBest = edges.p90Ms <= 1.2 * Math.min(local.p90Ms, forward.p90Ms);
  latency.requests += edges.requests;
  latency.nearBest += Number(isNearBest);
  latency.nearLocal += Number(edges.p90Ms <= 1.2 * local.p90Ms);
  latency.withQueries += Number(0 < world.page.queries);
  latency.nearBestWithQueries += Number(0 < world.page.queries && isNearBest);
  if (values.verbose && harms.some((harm) => local[harm] < edges[harm]))
    console.log(JSON.stringify({ ...world, visits: world.visits.length, edges, local }));
}
console.table(rows);
console.log(`${latency.requests} requests in ${worlds} worlds. Worlds with a p90 at most 20 % above that of`);
console.log(`  the local balancer: ${latency.nearLocal}`);
console.log(
  `  the better balancer: ${latency.nearBest}; ${latency.nearBestWithQueries} of the ${latency.withQueries} whose pages query the database`,
);
writeResults(values.json, { worlds, from, rows, latency });
process.exitCode = hasUnexpectedHarm ? 1 : 0;
