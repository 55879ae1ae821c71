/**
 * `npm run bench -- traffic-worlds`: traffic failover in random simulated worlds, against doing nothing and the best fixed split.
 *
 *     npm run bench -- traffic-worlds [--worlds 10000] [--from 1] [--json FILE]
 *
 * With `--worlds 1` it prints the world and every order. Exits 1 if, after settling, a service fails over one percentage point more of its
 * requests than without failover, or if one is evacuated without a fault.
 */
import { isNearBest, isWorseThanNothing, simulate } from "../../test/sim/traffic/simulation.ts";
import { worldOf } from "../../test/sim/traffic/world.ts";
import { benchFlags, refuse } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";

const values = benchFlags(import.meta.url, {
  worlds: { type: "string", default: "10000" },
  from: { type: "string", default: "1" },
  json: { type: "string" },
});
const [worlds, from] = [Number(values.worlds), Number(values.from)];
if (!(Number.isInteger(from) && 1 <= worlds)) refuse("--from is a whole number, and --worlds at least 1");

const seeds = { worse: [] as number[], needless: [] as number[], farFromBest: [] as number[] };
const sums = { services: 0, failed: 0, doingNothing: 0, atBest: 0 };
let worstExcess = 0;
for (let seed = from; seed < from + worlds; seed++) {
  const world = worldOf(seed);
  const { results, log } = simulate(world);
  if (worlds === 1) console.log([JSON.stringify(world), ...log].join("\n"));
  if (results.some(isWorseThanNothing)) seeds.worse.push(seed);
  if (results.some(({ isEvacuatedWithoutFault }) => isEvacuatedWithoutFault)) seeds.needless.push(seed);
  if (!results.every(isNearBest)) seeds.farFromBest.push(seed);
  for (const { failed, doingNothing, atBest } of results) {
    sums.services++;
    sums.failed += failed;
    sums.doingNothing += doingNothing;
    sums.atBest += atBest;
    worstExcess = Math.max(worstExcess, failed - doingNothing);
  }
}

const percent = (share: number) => (100 * share).toFixed(1);
const mean = (sum: number) => `${percent(sum / sums.services)} %`;
const listed = (some: readonly number[]) => `${some.length} of ${worlds} [${some.slice(0, 20).join(" ")}]`;
console.log(
  `over one point worse than doing nothing: ${listed(seeds.worse)}; at worst ${percent(worstExcess)} points`,
);
console.log(`evacuated without a fault: ${listed(seeds.needless)}`);
console.log(`over two points from the best split: ${listed(seeds.farFromBest)}`);
console.log(
  `failed requests: ${mean(sums.failed)}; doing nothing ${mean(sums.doingNothing)}; best split ${mean(sums.atBest)}`,
);
writeResults(values.json, { worlds, from, seeds, sums, worstExcess });
process.exitCode = seeds.worse.length + seeds.needless.length === 0 ? 0 : 1;
