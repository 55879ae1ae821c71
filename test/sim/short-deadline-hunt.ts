/**
 * `node test/sim/short-deadline-hunt.ts FIRST COUNT`: runs plans with a short deadline, from the seed `firstShortDeadlineSeed +
 * FIRST`. Every tenth is a plan of the general swarm, and every tenth one of an ordinary bad day. Every third may start agents and gates of the previous release. With a COUNT of 1, it prints the
 * story of the run.
 */
import type { Release } from "../../src/sim/agent.ts";
import { noTimingGuarantees, type Plan } from "../../src/sim/plan.ts";
import { run } from "../../src/sim/run.ts";
import { firstShortDeadlineSeed } from "../../src/sim/short-deadline/plans.ts";
import { planFor } from "../../src/sim/swarm.ts";
import { firstTroubleSeed } from "../../src/sim/troubles/plans.ts";
import { loadRelease, withRelease } from "./mixed-releases.ts";

const [first = 0, count = 1000] = process.argv.slice(2).map(Number);
const earlier = await loadRelease();
let oldStarts = 0;
const release: Release = {
  ...earlier,
  initialState(options) {
    oldStarts++;
    return earlier.initialState(options);
  },
};

function planAt(index: number): Plan {
  if (index % 10 === 5) return planFor(firstTroubleSeed + index, count === 1);
  if (index % 10 !== 0) return planFor(firstShortDeadlineSeed + index, count === 1);
  const { world, faults, healAt } = planFor(firstShortDeadlineSeed - 1 - index / 10, count === 1, "fitted");
  return { world, faults, healAt, ...noTimingGuarantees };
}

const totals = {
  runs: 0,
  withOldAgents: 0,
  withNewVoters: 0,
  changesOfPrimary: 0,
  withEarlyClaim: 0,
  withLockWait: 0,
  violations: 0,
};
for (let index = first; index < first + count; index++) {
  const plan = planAt(index);
  oldStarts = 0;
  const isMixed = index % 3 === 2 && index % 10 !== 5;
  // One old agent disables the deadline, so most starts are of this version.
  const { violation, changes, sometimes, story } = run(isMixed ? withRelease(plan, release, 0.25) : plan);
  totals.runs++;
  totals.withOldAgents += Number(oldStarts > 0);
  totals.withNewVoters += Number(plan.world.shape.newcomers !== undefined);
  totals.changesOfPrimary += changes;
  totals.withEarlyClaim += Number(sometimes.has("an epoch was claimed while the old primary ran"));
  totals.withLockWait += Number(sometimes.has("locks waited for the old lease"));
  totals.violations += Number(violation !== null);
  for (const line of story) console.log(Object.values(line).join(" "));
  if (violation) console.log(`${index}: ${violation.invariant}: ${violation.text}`);
  if (totals.runs % 500 === 0 || totals.runs === count) console.log(JSON.stringify(totals));
}
process.exitCode = totals.violations === 0 ? 0 : 1;
