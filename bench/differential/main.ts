/**
 * `npm run bench -- differential`: whether random SQL sessions get the same results through an edge as directly, across failovers.
 *
 *     npm run bench -- differential --minutes 20 --json FILE
 *     npm run bench -- differential --seed 7 --batches 1 --major 15 --shrink 0
 *
 * Needs Linux and PostgreSQL. A batch has 60 sessions and one fault, and its seed selects both. The first failure of each kind is shrunk
 * for at most `--shrink` rounds. Two batches in six also run 20 pairs of sessions that depend on each other.
 * Exits 1 if a session got a wrong result.
 */
import { hearLog } from "../../test/edge/parts/hear-log.ts";
import { batchSize, Differential, describeFailure } from "../../test/edge/sql/differential/differential.ts";
import { generateScripts } from "../../test/edge/sql/differential/script.ts";
import { generateTeams } from "../../test/edge/sql/differential/teams.ts";
import { benchFlags, numberFlag } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";

const values = benchFlags(import.meta.url, {
  minutes: { type: "string", default: "20" },
  batches: { type: "string", default: "100000" },
  seed: { type: "string", default: "1" },
  shrink: { type: "string", default: "15" },
  major: { type: "string" },
  json: { type: "string" },
});
const faults = ["none", "failover", "switchover", "failover", "two-failovers", "failover"] as const;
/** Dropped schemas bloat the catalog, which every new standby copies. */
const batchesPerServer = 12;
const teamsInBatch = 20;
const endsAt = performance.now() + numberFlag("minutes", values.minutes) * 60_000;
let seed = numberFlag("seed", values.seed);
const endSeed = seed + numberFlag("batches", values.batches);
const isRunning = () => seed < endSeed && performance.now() < endsAt;

const outcomes: Record<string, Record<string, number>> = {};
const violations: Record<string, number> = {};
hearLog();
while (isRunning()) {
  await using differential = new Differential();
  await differential.start(values.major === undefined ? undefined : numberFlag("major", values.major));
  for (let batch = 0; batch < batchesPerServer && isRunning(); batch++, seed++) await runBatch(differential);
}
console.table(outcomes);
console.log("Wrong results:", violations);
writeResults(values.json, { outcomes, violations });
if (Object.keys(violations).length > 0) process.exitCode = 1;

async function runBatch(differential: Differential): Promise<void> {
  const fault = faults[seed % faults.length] ?? "none";
  console.error(`seed ${seed}: ${fault}`);
  if (fault !== "none" && seed % faults.length < 3)
    for (const { code, because } of await differential.runTeams(
      await generateTeams(seed, teamsInBatch),
      fault,
    )) {
      violations[code] = (violations[code] ?? 0) + 1;
      console.log(`seed ${seed}, ${code}: ${because}\n`);
    }
  for (const result of await differential.run(await generateScripts(seed, batchSize), fault)) {
    const { outcome, violation } = result;
    outcomes[fault] = { ...outcomes[fault], [outcome]: (outcomes[fault]?.[outcome] ?? 0) + 1 };
    if (violation === null) continue;
    const earlier = violations[violation.code] ?? 0;
    violations[violation.code] = earlier + 1;
    const rounds = earlier === 0 ? numberFlag("shrink", values.shrink, 0) : 0;
    console.log(`seed ${seed}, ${describeFailure(await differential.shrink(result, rounds))}\n`);
  }
}
