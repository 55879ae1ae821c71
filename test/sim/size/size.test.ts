/** A large database fails over as soon as its members' replay allows (SIZE-1, SIZE-2). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { run } from "../../../src/sim/run.ts";
import { firstSizeSeed, sizePlan } from "../../../src/sim/size/plans.ts";
import { isThorough } from "../../thorough.ts";
import { asynchronousOutage, outages } from "./scenarios.ts";

for (const [name, plan] of Object.entries(outages))
  test(`the outage is as short as possible if ${name}`, () => {
    const { violation, sometimes, changes } = run(plan);
    assert.equal(violation, null);
    assert.ok(sometimes.has("an outage was as short as possible"));
    assert.equal(changes, 1);
  });

test("an asynchronous standby fetches the newer writes of a slow one before it takes over", () => {
  const { violation, sometimes } = run(asynchronousOutage);
  assert.equal(violation, null);
  assert.ok(sometimes.has("took over the end of the WAL"));
  assert.ok(!sometimes.has("asynchronous writes were lost"));
});

test("a backlog that appears just before the failure prolongs no outage", () => {
  for (const index of [133, 161, 372, 203_886, 402_555, 501_033, 1_011_756])
    assert.equal(run(sizePlan(firstSizeSeed + index)).violation, null);
});

test("neither the restart of a crashed primary nor its commits wait for standbys that still replay", () => {
  for (const index of [3_012_652, 5_002_567, 5_004_401, 5_005_735])
    assert.equal(run(sizePlan(firstSizeSeed + index)).violation, null, `index ${index}`);
});

test("a standby that is killed during its restart streams again", () => {
  assert.equal(run(sizePlan(firstSizeSeed + 1_004_371)).violation, null);
});

test("random sizes and faults break no rule", () => {
  for (let index = 0; index < (isThorough ? 500 : 10); index++)
    assert.equal(run(sizePlan(firstSizeSeed + index)).violation, null, `seed ${firstSizeSeed + index}`);
});
