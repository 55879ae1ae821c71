/**
 * A bounded seed search for every change, and a larger one with `npm run test:full`; `npm run sim` runs the
 * long ones.
 */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { fault, faultKinds } from "../../../src/sim/fault.ts";
import { hunt } from "../../../src/sim/hunt.ts";
import { seconds } from "../../../src/sim/kernel.ts";
import { livenessPlan } from "../../../src/sim/liveness/plans.ts";
import type { Plan } from "../../../src/sim/plan.ts";
import { run } from "../../../src/sim/run.ts";
import { scanPlan, scanSize } from "../../../src/sim/scan.ts";
import { firstShortDeadlineSeed } from "../../../src/sim/short-deadline/plans.ts";
import { firstSizeSeed } from "../../../src/sim/size/plans.ts";
import { sometimes } from "../../../src/sim/sometimes.ts";
import { planFor } from "../../../src/sim/swarm.ts";
import { firstTroubleSeed } from "../../../src/sim/troubles/plans.ts";
import { isThorough } from "../../thorough.ts";

const seeds = isThorough ? 1500 : 100;
/** Runs one in this many pairs. */
const pairsEvery = isThorough ? 10 : 150;

/** No random plan has this fault, because it must last for over a minute before the primary is replaced. */
const spinningPrimary: Plan = {
  world: planFor(firstTroubleSeed).world,
  faults: [fault("spinning", seconds(12), { lasts: seconds(90) })],
  healAt: seconds(102),
  broken: null,
  changesMax: 1,
  resumesWithin: { after: seconds(12), span: seconds(80) },
};

/** The first seeds. In the full tier, also the first seed with each fault that they lack. */
function plansToRun(): readonly Plan[] {
  const plans = [spinningPrimary];
  const missing = new Set(isThorough ? Object.keys(faultKinds) : []);
  missing.delete("spinning");
  for (let seed = 1; seed <= seeds || (missing.size > 0 && seed <= 10 * seeds); seed++) {
    const plan = planFor(seed);
    const added = plan.faults.filter(({ kind }) => missing.delete(kind));
    if (seed <= seeds || added.length > 0) plans.push(plan);
  }
  // Only liveness plans block single ports, only those of a large database have a batch job, only those with a short
  // deadline force a failover, and only troubles saturate a primary.
  for (let seed = 1; missing.size > 0 && seed <= seeds; seed++)
    for (const plan of [
      livenessPlan(seed),
      planFor(firstSizeSeed + seed),
      planFor(firstShortDeadlineSeed + seed),
      planFor(firstTroubleSeed + seed),
    ])
      if (plan.faults.filter(({ kind }) => missing.delete(kind)).length > 0) plans.push(plan);
  return plans;
}

test(`${seeds} seeds break no invariant, and reach their coverage targets`, (context) => {
  const plans = plansToRun();
  const report = hunt(
    (index) => plans[index] ?? assert.fail(),
    (runs) => runs < plans.length,
  );
  const broken = report.failures.map(
    ({ seed, violation }) => `seed ${seed}: ${violation?.invariant}: ${violation?.text}`,
  );
  assert.deepEqual(broken, []);
  // Fewer seeds cover fewer situations.
  if (!isThorough) return;
  const { reached, declared, missing } = report.coverage.summary();
  context.diagnostic(
    `${reached} of ${declared} states and transitions; not reached: ${missing.join(", ") || "none"}`,
  );
  assert.ok(reached / declared >= 0.95, `${reached} of ${declared}: ${missing.join(", ")}`);
  const never = Object.keys(faultKinds).filter((kind) => !report.inflicted.has(kind));
  assert.deepEqual(never, [], "faults that were never inflicted");
  const hit = sometimes.filter((name) => report.sometimes.has(name)).length;
  assert.ok(hit / sometimes.length >= 0.9, `${hit} of ${sometimes.length} of what must happen sometimes`);
  assert.ok(report.acknowledged > 100_000, "too little traffic proves nothing");
});

test(`one in ${pairsEvery} pairs of faults around a failover breaks no invariant`, () => {
  const report = hunt(
    (index) => scanPlan(index * pairsEvery),
    (runs) => runs * pairsEvery < scanSize,
  );
  assert.deepEqual(
    report.failures.map(({ seed, violation }) => `pair ${seed}: ${violation?.invariant}: ${violation?.text}`),
    [],
  );
});

const kept = new URL("../../sim/seeds/", import.meta.url);
for (const file of readdirSync(kept).filter((name) => name.endsWith(".json"))) {
  test(`the regression seed ${file} breaks no invariant`, () => {
    const { plan } = JSON.parse(readFileSync(new URL(file, kept), "utf8")) as { readonly plan: Plan };
    const { violation } = run(plan);
    assert.equal(violation, null);
  });
}
