/** Whole agents on virtual time: each feature survives the death of its agent at every step, under random faults. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { alerting } from "../../sim/agents/alerts.ts";
import { archiving } from "../../sim/agents/archiving.ts";
import { crashRun, type Stage } from "../../sim/agents/crash-run.ts";
import { majorUpgrade } from "../../sim/agents/major-upgrade.ts";
import { maintenance, planRun, restoreInPlace, rollout } from "../../sim/agents/scenarios.ts";
import { secretRotation } from "../../sim/agents/secrets.ts";
import { isThorough } from "../../thorough.ts";

const scenarios = {
  "a restore in place": restoreInPlace,
  "a plan run": planRun,
  maintenance,
  ...(isThorough && { archiving }),
  "a secret rotation": secretRotation,
  "a notification": alerting,
  "a rollout": (stage: Stage) => rollout(stage, false),
  "the rollback of a broken topology": (stage: Stage) => rollout(stage, true),
};

for (const [name, scenario] of Object.entries(scenarios))
  test(`${name} finishes correctly, whichever step its agent is killed at`, async (context) => {
    let runs = 0;
    for (let seed = 1; seed <= (isThorough ? 3 : 1); seed++)
      for (let killAt = 0, steps = 0; killAt <= steps; killAt++) {
        // The scenario of a plan run covers every step of the runner.
        if (!isThorough && scenario === maintenance && killAt > 0 && killAt % 7 !== 1) continue;
        runs++;
        const run = await crashRun(scenario, seed, killAt);
        assert.equal(run.violation, null, `seed ${seed}, step ${killAt}:\n${run.story.join("\n")}`);
        if (killAt === 0) steps = run.steps;
        assert.ok(steps >= 3, `only ${steps} steps`);
      }
    context.diagnostic(`${runs} runs`);
  });

// `test/full/sim/major-upgrade.test.ts` kills agents at each of its steps.
test("a major upgrade succeeds, or returns to the old version if the standbys do not start", async () => {
  for (const variant of ["plain", "standbys-fail"] as const) {
    const run = await crashRun((stage) => majorUpgrade(stage, variant), 1, 0);
    assert.equal(run.violation, null, run.story.join("\n"));
  }
});

test("a seed gives the same run of whole agents each time", async () => {
  assert.deepEqual(await crashRun(restoreInPlace, 2, 2), await crashRun(restoreInPlace, 2, 2));
});
