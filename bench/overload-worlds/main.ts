/**
 * `npm run bench -- overload-worlds`: edges against a balancer without a limit, in random simulated worlds with an overload.
 *
 *     npm run bench -- overload-worlds [--worlds 10000] [--from 1] [--exact] [--json FILE]
 *
 * Prints each world that stays collapsed, or is served worse than without a limit, and exits 1 if the rates miss their goals.
 * `--exact` replaces the edges with a reference: one balancer that knows the number of workers, and all unfinished work.
 */
import { startExactLimit } from "../../test/sim/traffic/overload/exact-limit.ts";
import { judgeWorld, type WorldResult } from "../../test/sim/traffic/overload/simulation.ts";
import { overloadWorldOf } from "../../test/sim/traffic/overload/world.ts";
import { benchFlags, numberFlag } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";

/** Even the exact limit loses some worlds, so the goals are rates. */
const goals = { meanShare: 0.96, collapsedShare: 0.002, worseShare: 0.01 };

const values = benchFlags(import.meta.url, {
  worlds: { type: "string", default: "10000" },
  from: { type: "string", default: "1" },
  exact: { type: "boolean", default: false },
  json: { type: "string" },
});
const worlds = numberFlag("worlds", values.worlds);
const from = numberFlag("from", values.from);

const results: (WorldResult & { readonly seed: number; readonly hasEnd: boolean })[] = [];
for (let seed = from; seed < from + worlds; seed++) {
  const world = overloadWorldOf(seed);
  const result = await judgeWorld(world, values.exact ? startExactLimit : undefined);
  results.push({ ...result, seed, hasEnd: world.event === "stall" || world.event === "spike" });
  if (result.isCollapsed || result.isWorse) console.log(JSON.stringify({ ...result, ...world }));
}
const count = (holds: (result: (typeof results)[number]) => boolean) => results.filter(holds).length;
const mean = (shareOf: (result: WorldResult) => number) =>
  results.reduce((sum, one) => sum + shareOf(one), 0) / worlds;
const [worst] = results.toSorted((a, b) => a.share - a.shareWithoutLimit - (b.share - b.shareWithoutLimit));
const summary = {
  worlds,
  from,
  meanShare: mean(({ share }) => share),
  meanShareWithoutLimit: mean(({ shareWithoutLimit }) => shareWithoutLimit),
  collapsed: count(({ isCollapsed }) => isCollapsed),
  collapsedWithoutLimit: count(({ lastShareWithoutLimit }) => lastShareWithoutLimit < 0.5),
  worse: count(({ isWorse }) => isWorse),
  atLeast90Percent: count(({ share }) => 0.9 <= share),
  stallsAndSpikes: count(({ hasEnd }) => hasEnd),
  normalWithin10s: count(({ hasEnd, recoveredShare }) => hasEnd && 0.9 <= recoveredShare),
  worst,
};
console.log(summary);
writeResults(values.json, summary);
const meetsGoals =
  goals.meanShare <= summary.meanShare &&
  summary.collapsed <= goals.collapsedShare * worlds &&
  summary.worse <= goals.worseShare * worlds;
process.exitCode = meetsGoals ? 0 : 1;
