/** The simulator's liveness mode, which checks that a healthy majority of regions can write while faults last: its random plans, and saved plans that once caused an outage or still do. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { hunt } from "../../src/sim/hunt.ts";
import { excusedRuns } from "../../src/sim/liveness/oracle.ts";
import { livenessPlan } from "../../src/sim/liveness/plans.ts";
import type { Plan } from "../../src/sim/plan.ts";
import { run } from "../../src/sim/run.ts";
import { isThorough } from "../thorough.ts";

test("clients in a healthy majority of regions are served while random faults last", () => {
  const { failures, sometimes, runs } = hunt(
    (index) => livenessPlan(index + 1),
    (done) => done < (isThorough ? 500 : 10),
  );
  assert.deepEqual(
    failures.map(({ seed }) => seed),
    [],
  );
  // The shares allow more excuses than the fast tier has runs, and its seeds need none.
  for (const { outcome, count, atMost } of excusedRuns(sometimes, runs))
    assert.ok(count <= (isThorough ? atMost : 0), outcome);
});

test("the generated plans cover every topology layout, mode approve and lasting disk faults", () => {
  const plans = Array.from({ length: 200 }, (_, seed) => livenessPlan(seed));
  for (const wanted of [
    { survive: "zone", votesAtHome: undefined },
    { votesAtHome: true },
    { replication: "asynchronous", members: 2, strict: false },
    { replication: "asynchronous", strict: true },
    { hasWalCopy: true },
    { mode: "approve" },
  ]) {
    const fields = Object.entries(wanted);
    const matches = ({ world }: Plan) =>
      fields.every(([name, value]) => Reflect.get(world.shape, name) === value);
    assert.ok(plans.some(matches), JSON.stringify(wanted));
  }
  const lasting = plans.flatMap(({ faults, healAt }) =>
    faults.filter(({ at, lasts }) => healAt < at + lasts),
  );
  for (const kind of ["disk-full", "storage-stalled"])
    assert.ok(
      lasting.some((fault) => fault.kind === kind),
      kind,
    );
});

/** `isKnownFailure` marks an outage that is not fixed, although the rules allow it (LIVE-3). Remove the mark with the fix. */
interface KeptPlan {
  readonly name: string;
  readonly isKnownFailure?: true;
  readonly plan: Plan;
}

for (const line of readFileSync(new URL("liveness-plans.jsonl", import.meta.url), "utf8")
  .trim()
  .split("\n")) {
  const { name, isKnownFailure, plan } = JSON.parse(line) as KeptPlan;
  test(isKnownFailure ? `expected failure: no service if ${name}` : `a majority is served if ${name}`, () => {
    const { violation, sometimes } = run(plan);
    assert.equal(violation, null);
    assert.equal(sometimes.has("a majority was served while faults lasted"), !isKnownFailure);
  });
}
