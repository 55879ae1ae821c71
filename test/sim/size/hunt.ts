/**
 * `node test/sim/size/hunt.ts FIRST COUNT`: runs plans for a large database, from the seed `firstSizeSeed + FIRST`. Every fifth
 * run has agents of the previous release. With a COUNT of 1, it prints the story of the run.
 */
import { run } from "../../../src/sim/run.ts";
import { firstSizeSeed, sizePlan } from "../../../src/sim/size/plans.ts";
import { loadRelease, withRelease } from "../mixed-releases.ts";

const [first = 0, count = 1000] = process.argv.slice(2).map(Number);
const release = await loadRelease();
const totals = { runs: 0, withOldAgents: 0, boundedOutages: 0, unprovable: 0, simulatedSeconds: 0 };
const violations: Record<string, number> = {};
for (let index = first; index < first + count; index++) {
  const plan = sizePlan(firstSizeSeed + index, count === 1);
  const isMixed = index % 5 === 4;
  const { violation, sometimes, story, span } = run(isMixed ? withRelease(plan, release) : plan);
  totals.runs++;
  totals.withOldAgents += Number(isMixed);
  totals.boundedOutages += Number(sometimes.has("an outage was as short as possible"));
  totals.unprovable += Number(sometimes.has("stuck: nothing can be proven"));
  totals.simulatedSeconds += Math.round(span / 1e6);
  for (const line of story) console.log(Object.values(line).join(" "));
  if (violation) {
    const kind = violation.invariant;
    violations[kind] = (violations[kind] ?? 0) + 1;
    console.log(`${index}: ${kind}: ${violation.text}`);
    process.exitCode = 1;
  }
  if (totals.runs % 500 === 0 || totals.runs === count)
    console.log(JSON.stringify({ ...totals, violations }));
}
