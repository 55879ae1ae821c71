/**
 * `npm run bench -- lease`: how often the primary changes needlessly, with the lease profiles `fitted` and `balanced`, in the same
 * simulated worlds: hosts whose agents wait for a processor, links that lose 5 %, a store that answers late.
 *
 *     npm run bench -- lease --seeds 1000 [--from 1] [--profiles fitted,balanced,fast] [--json FILE [--continue]]
 *
 * The agents start after an hour with no delay above 30 ms: the worst case for a fitted lease. Exits 1 when an invariant was broken,
 * or when the primary changed more often in all than with `balanced`.
 *
 * A seed is one run for each fault and profile. `--json` is written every ten seeds; `--continue` resumes from that file, until it has
 * `--seeds` in all.
 */
import { existsSync, readFileSync } from "node:fs";
import { Random } from "../src/core/model/primitives/random.ts";
import { leaseProfiles, type ProfileName } from "../src/core/model/profile.ts";
import { nothingAblated } from "../src/sim/ablation.ts";
import { type Fault, fault } from "../src/sim/fault.ts";
import { millis, seconds } from "../src/sim/kernel.ts";
import { nothingPromised } from "../src/sim/plan.ts";
import { run } from "../src/sim/run.ts";
import { plainShape } from "../src/sim/shapes.ts";
import { benchFlags, numberFlag, refuse } from "./parts/flags.ts";
import { writeResults } from "./parts/results.ts";

const values = benchFlags(import.meta.url, {
  seeds: { type: "string", default: "300" },
  from: { type: "string", default: "1" },
  profiles: { type: "string", default: "fitted,balanced" },
  json: { type: "string" },
  continue: { type: "boolean", default: false },
});
const seeds = numberFlag("seeds", values.seeds);
const profiles = values.profiles.split(",").map((name) => {
  if (Object.hasOwn(leaseProfiles, name)) return name as ProfileName;
  return refuse(`--profiles takes ${Object.keys(leaseProfiles).join(", ")}, not "${name}"`);
});
const beginsAt = seconds(10);
const healAt = seconds(70);
const regions = [0, 1, 2];

const troubles: Readonly<Record<string, (chance: Random) => readonly Fault[]>> = {
  "busy hosts": (chance) =>
    regions.flatMap((a) => {
      // Of one host some waits are long, and of another none.
      const longestMs = chance.skewed(50, 2000);
      const faults: Fault[] = [];
      for (let at = beginsAt; at < healAt; at += millis(chance.between(50, 1000)))
        faults.push(fault("pause-agent", at, { a, lasts: millis(chance.skewed(1, longestMs)) }));
      return faults;
    }),
  "5 % lost": () =>
    regions.slice(1).map((b) => fault("resend", beginsAt, { b, lasts: healAt - beginsAt, size: 0.05 })),
  "late store": (chance) => [
    fault("store-slow", beginsAt, { lasts: healAt - beginsAt, size: chance.skewed(5, 500) }),
  ],
};

interface Sum {
  readonly from: number;
  seeds: number;
  /** Trouble -> profile -> changes of primary. */
  readonly changes: Record<string, Partial<Record<ProfileName, number>>>;
  readonly profiles: readonly ProfileName[];
  readonly broken: string[];
}

function sumSoFar(): Sum {
  const fresh = { from: numberFlag("from", values.from), seeds: 0, profiles, changes: {}, broken: [] };
  if (!values.continue) return fresh;
  if (values.json === undefined) refuse("--continue goes on from a file: name it with --json");
  if (!existsSync(values.json)) return fresh;
  const kept = JSON.parse(readFileSync(values.json, "utf8")) as Sum;
  if (String(kept.profiles) !== String(profiles) || kept.from !== fresh.from)
    refuse(`${values.json} was not begun with these --profiles and --from: give the same, or another file`);
  return { ...fresh, seeds: kept.seeds, changes: kept.changes, broken: kept.broken };
}

function changesOf(trouble: string, profile: ProfileName, seed: number): number {
  const chance = new Random(seed, trouble);
  // No packet leads to the embedded store.
  const store = chance.chance(0.5) || trouble === "5 % lost" ? "etcd" : "embedded";
  const faults = troubles[trouble]?.(chance) ?? [];
  const shape = { ...plainShape, profile };
  const { changes, violation } = run({
    world: {
      ...{ seed, shape, store, clients: 4, thinkMs: 200 },
      ...{ ablation: nothingAblated, tellStory: false, drift: 0 },
    },
    ...{ faults, healAt, ...nothingPromised },
  });
  if (violation) {
    sum.broken.push(`${violation.invariant} by seed ${seed}, ${trouble}, ${profile}: ${violation.text}`);
    console.error(`BROKEN ${sum.broken.at(-1)}`);
  }
  return changes;
}

const sum = sumSoFar();
while (sum.seeds < seeds) {
  for (const trouble of Object.keys(troubles)) {
    const row = sum.changes[trouble] ?? {};
    for (const profile of profiles)
      row[profile] = (row[profile] ?? 0) + changesOf(trouble, profile, sum.from + sum.seeds);
    sum.changes[trouble] = row;
  }
  if (++sum.seeds % 10 === 0 || sum.seeds === seeds) writeResults(values.json, sum);
}
const rows = Object.values(sum.changes);
console.table(sum.changes);
console.log(
  `changes of primary in ${sum.seeds} worlds each, ${sum.seeds * rows.length * profiles.length} runs in all; ${sum.broken.length} broke an invariant`,
);
const more = rows.reduce((all, { fitted = 0, balanced = fitted }) => all + fitted - balanced, 0);
if (0 < more || 0 < sum.broken.length) process.exitCode = 1;
