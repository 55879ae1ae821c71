/**
 * `npm run bench -- predictions`: how often "if it fails now, X takes over" in `holdfast status` comes true in the simulator.
 *
 *     npm run bench -- predictions [--runs 10000] [--from 1] [--json FILE]
 *
 * Prints each wrong prediction with its seed, and the number of runs for each outcome. Exits 1 if a prediction was wrong.
 */
import { benchFlags, numberFlag } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";
import { compare, type Outcome } from "./compare.ts";

const values = benchFlags(import.meta.url, {
  runs: { type: "string", default: "10000" },
  from: { type: "string", default: "1" },
  json: { type: "string" },
});
const from = numberFlag("from", values.from);
const until = from + numberFlag("runs", values.runs);
const counts = new Map<Outcome, number>();
for (let seed = from; seed < until; seed++) {
  const { outcome, prediction } = compare(seed);
  counts.set(outcome, (counts.get(outcome) ?? 0) + 1);
  if (!outcome.startsWith("WRONG")) continue;
  console.log(`seed ${seed}: ${outcome}; status said: ${prediction}`);
  process.exitCode = 1;
}
for (const [outcome, count] of [...counts].sort((a, b) => b[1] - a[1]))
  console.log(`${String(count).padStart(6)}  ${outcome}`);
writeResults(values.json, Object.fromEntries(counts));
