/**
 * `npm run bench -- stalling-hosts`: needless failovers of the profile `fitted`, beside those of the previous release, on simulated hosts that stall.
 *
 * Three regions are 70 ms apart. All versions get the same stalls at the primary's host, and every failover is needless, because
 * each stall ends by itself. Agents have run for an hour without a stall, unless the scenario says "new". Exits 1 if this version fails
 * over in a world with only stalls that it promises to sit out: those of processes for up to 3 s, and silences of up to 1 s. A longer
 * silence may cause a failover, so those are only counted. `--only` selects scenarios by a part of their name. Needs the Git history.
 */
import { loadRelease } from "../../test/sim/mixed-releases.ts";
import { borderlineStalls, harmlessStalls, randomStalls, runStalls } from "../../test/sim/stalls.ts";
import { benchFlags, numberFlag } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";

const values = benchFlags(import.meta.url, {
  worlds: { type: "string", default: "100" },
  only: { type: "string", default: "" },
  json: { type: "string" },
});
const seeds = Array.from({ length: numberFlag("worlds", values.worlds) }, (_, index) => index + 1);
const release = await loadRelease();

function compare(scenarios: typeof randomStalls, isNew = false) {
  return Object.entries(scenarios).flatMap(([name, faultsOf]) => {
    const scenario = isNew ? `${name}, new` : name;
    if (!scenario.includes(values.only)) return [];
    const failovers = (options: Parameters<typeof runStalls>[2]) =>
      seeds
        .map((seed) => runStalls(seed, faultsOf, { ...options, isNew }))
        .filter((one) => one.hasFailedOver);
    const now = failovers({});
    const row = {
      scenario,
      previous: failovers({ release }).length,
      now: now.length,
      forbidden: now.filter(({ areAllHarmless }) => areAllHarmless).length,
    };
    console.error(JSON.stringify(row));
    return row;
  });
}

const random = compare(randomStalls);
const harmless = [...compare(harmlessStalls), ...compare(harmlessStalls, true)];
const rows = [...random, ...harmless, ...compare(borderlineStalls), ...compare(borderlineStalls, true)];
console.table(rows);
writeResults(values.json, { worlds: seeds.length, rows });
process.exitCode = rows.some(({ forbidden }) => forbidden > 0) ? 1 : 0;
