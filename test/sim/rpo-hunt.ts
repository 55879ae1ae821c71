/**
 * `node test/sim/rpo-hunt.ts FIRST COUNT`: runs plans for data stores with an RPO, from the seed `firstRpoSeed + FIRST`. Every
 * third run has agents of the previous release. With a COUNT of 1, it prints the story of the run.
 */
import { firstRpoSeed, rpoPlan } from "../../src/sim/rpo/plans.ts";
import { run } from "../../src/sim/run.ts";
import { loadRelease, withRelease } from "./mixed-releases.ts";

const [first = 0, count = 1000] = process.argv.slice(2).map(Number);
const release = await loadRelease();
const totals = { runs: 0, withOldAgents: 0, changesOfPrimary: 0, withLossWithinRpo: 0, violations: 0 };
for (let index = first; index < first + count; index++) {
  const plan = rpoPlan(firstRpoSeed + index, count === 1);
  const isMixed = index % 3 === 2;
  const { violation, changes, sometimes, story } = run(isMixed ? withRelease(plan, release) : plan);
  totals.runs++;
  totals.withOldAgents += Number(isMixed);
  totals.changesOfPrimary += changes;
  totals.withLossWithinRpo += Number(sometimes.has("asynchronous writes were lost"));
  totals.violations += Number(violation !== null);
  for (const line of story) console.log(Object.values(line).join(" "));
  if (violation) console.log(`${index}: ${violation.invariant}: ${violation.text}`);
  if (totals.runs % 500 === 0 || totals.runs === count) console.log(JSON.stringify(totals));
}
process.exitCode = totals.violations === 0 ? 0 : 1;
