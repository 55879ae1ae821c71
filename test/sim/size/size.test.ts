/** A large database fails over as soon as its members' replay allows (SIZE-1, SIZE-2). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Agent, type AgentOptions } from "../../../src/sim/agent.ts";
import { run } from "../../../src/sim/run.ts";
import { firstSizeSeed, sizePlan } from "../../../src/sim/size/plans.ts";
import { isThorough, thoroughTest } from "../../thorough.ts";
import { loadRelease, version070 } from "../mixed-releases.ts";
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

thoroughTest("the oracle finds each of these outages in the rules of version 0.7.0", {}, async (t) => {
  const release = await loadRelease(version070);
  const createAgent = (options: AgentOptions) => new Agent({ ...options, releaseIn: () => release });
  for (const [name, plan] of Object.entries(outages)) {
    const { violation } = run({ ...plan, world: { ...plan.world, createAgent } });
    t.diagnostic(`${name}: ${violation?.text}`);
    assert.match(violation?.invariant ?? "", /^SIZE-/, name);
  }
});
