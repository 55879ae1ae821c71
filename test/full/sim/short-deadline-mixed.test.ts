/** The short deadline beside agents of 0.9.0, whose code comes from the Git history. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { nothingAblated } from "../../../src/sim/ablation.ts";
import { Agent } from "../../../src/sim/agent.ts";
import { fault } from "../../../src/sim/fault.ts";
import { millis, seconds } from "../../../src/sim/kernel.ts";
import { run } from "../../../src/sim/run.ts";
import { firstShortDeadlineSeed } from "../../../src/sim/short-deadline/plans.ts";
import { planFor } from "../../../src/sim/swarm.ts";
import type { WorldOptions } from "../../../src/sim/world.ts";
import { loadRelease, withRelease } from "../../sim/mixed-releases.ts";

test("EARLY-5: without the gate, a sealed standby's downgrade to 0.9.0 loses no write", async () => {
  const release = await loadRelease();
  for (const index of [109_163, 115_409]) {
    const plan = planFor(firstShortDeadlineSeed + index);
    assert.ok(plan.world.ablation.gate);
    assert.equal(run(withRelease(plan, release, 0.25)).violation, null, `index ${index}`);
  }
  // In this plan, a voter restarts between its seal and the claim.
  const plan = planFor(firstShortDeadlineSeed);
  const createAgent: WorldOptions["createAgent"] = (options) =>
    new Agent({ ...options, releaseIn: (life) => (life > 1 ? release : undefined) });
  for (const gate of [false, true]) {
    const world: WorldOptions = { ...plan.world, createAgent, ablation: { ...nothingAblated, gate } };
    assert.equal(run({ ...plan, world }).violation, null);
  }
});

test("FENCER-6: the new primary's singletons wait, although its agent is downgraded to 0.9.0", async () => {
  const release = await loadRelease();
  const plan = planFor(firstShortDeadlineSeed);
  const createAgent: WorldOptions["createAgent"] = (options) =>
    new Agent({ ...options, releaseIn: (life) => (life > 1 ? release : undefined) });
  const world: WorldOptions = { ...plan.world, createAgent, ablation: nothingAblated };
  for (const moment of ["claimed", "promoted", "committed"] as const) {
    const faults = [
      fault("isolate", seconds(6), { lasts: seconds(8) }),
      fault("crash-agent", millis(50), { after: { moment, count: 2 }, a: -1, lasts: millis(50) }),
    ];
    const { violation, sometimes } = run({ ...plan, world, faults, healAt: seconds(15) });
    assert.ok(sometimes.has("an epoch was claimed while the old primary ran"), moment);
    assert.equal(violation, null, moment);
  }
});

test("PROMISE-2: a restarted agent keeps its forgotten promise, although the stored lease is shorter than its holder knows", async () => {
  const release = await loadRelease();
  assert.equal(run(withRelease(planFor(firstShortDeadlineSeed + 238778), release, 0.25)).violation, null);
});
