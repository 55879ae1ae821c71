/** Tests the simulator itself: it must detect every deliberately broken machine. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { run } from "../../../src/sim/run.ts";
import { mutants } from "../../sim/mutants.ts";
import { hunt, whyStale, withMutant } from "../../sim/mutate.ts";

const known = JSON.parse(
  readFileSync(new URL("../../sim/mutants.seeds.json", import.meta.url), "utf8"),
) as Readonly<Record<string, number>>;
/** The seeds that a mutant may use if its known seed no longer finds it. The scan follows. */
const budget = 3000;

test("there are at least 40 uniquely named mutants, with exactly one for each of the oracle's ten numbered traps", () => {
  assert.ok(mutants.length >= 40, `${mutants.length} mutants`);
  const traps = mutants.map(({ trap }) => trap).filter((trap) => trap > 0);
  assert.deepEqual(
    traps.sort((a, b) => a - b),
    [1, 2, 3, 4, 5, 6, 7, 8, 9, 10],
  );
  assert.equal(new Set(mutants.map(({ name }) => name)).size, mutants.length);
});

for (const mutant of mutants) {
  test(`the simulator detects the mutant: ${mutant.name}`, async (context) => {
    assert.equal(whyStale(mutant), "");
    const verdict = await hunt(mutant, budget, known[mutant.name]);
    assert.ok(verdict.caught, `it survived ${budget} seeds and the scan`);
    const { invariant, text, seed: found } = verdict.caught;
    const isKept = found === known[mutant.name];
    const advice = isKept ? "" : `, after ${verdict.seeds} in vain: npm run sim:mutants -- --keep`;
    context.diagnostic(`${invariant} by seed ${found}${advice}: ${text.slice(0, 200)}`);
  });
}

test("a mutant's failure shrinks to a trace of at most 40 lines, which the real machine passes", async () => {
  for (const name of ["the lease is given up without a fence", "one copy fewer is proof enough"]) {
    const mutant = mutants.find((candidate) => candidate.name === name);
    const seed = known[name];
    assert.ok(mutant && seed !== undefined, name);
    const { plan, story } = await withMutant(mutant, (sim) => {
      const first = sim.planOf(seed);
      const { violation } = sim.run(first);
      assert.ok(violation, name);
      const { plan } = sim.shrink(first, violation.invariant);
      return { plan, story: sim.run({ ...plan, world: { ...plan.world, tellStory: true } }).story };
    });
    assert.ok(story.length <= 40, `${name}: ${story.length} lines`);
    assert.equal(run(plan).violation, null, name);
  }
});
