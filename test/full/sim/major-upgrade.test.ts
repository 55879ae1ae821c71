/** Whole agents on virtual time: after a major upgrade exactly one version serves, with every acknowledged write. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { crashRun } from "../../sim/agents/crash-run.ts";
import { majorUpgrade, primaryLostInUpgrade } from "../../sim/agents/major-upgrade.ts";

for (const variant of ["plain", "standbys-fail"] as const)
  test(`a major upgrade (${variant}) survives the loss of an agent or a region at every step`, async (context) => {
    let runs = 0;
    for (let seed = 1; seed <= 3; seed++)
      for (let killAt = 0, steps = 0; killAt <= steps; killAt++, runs++) {
        const run = await crashRun((stage) => majorUpgrade(stage, variant), seed, killAt);
        assert.equal(run.violation, null, `seed ${seed}, step ${killAt}:\n${run.story.join("\n")}`);
        if (killAt === 0) steps = run.steps;
        assert.ok(steps >= 20, `only ${steps} steps`);
      }
    context.diagnostic(`${runs} runs`);
  });

test("writes resume without an operator if the primary's region is lost at any of an upgrade's first six lease updates", async () => {
  for (let seed = 1; seed <= 3; seed++)
    for (let nth = 1; nth <= 6; nth++) {
      const run = await crashRun((stage) => primaryLostInUpgrade(stage, nth), seed, 0);
      assert.equal(run.violation, null, `seed ${seed}, write ${nth}:\n${run.story.join("\n")}`);
    }
});
