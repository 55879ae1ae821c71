/** The successor that the status predicts is the one that takes over in a simulated failover. `npm run bench -- predictions` runs many more seeds. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { compare } from "../../bench/predictions/compare.ts";
import { isThorough } from "../thorough.ts";

/** Seeds whose prediction was once wrong. */
const regressions = [
  36, // A published standby that was not yet reported as streaming took over.
  5714, // The named region took over, but both regions with an edge were lost.
];

test("a region that status names, or its stated alternative, takes over when the primary's region fails", () => {
  const outcomes = [
    ...Array.from({ length: isThorough ? 15 : 4 }, (_, index) => index + 1),
    ...regressions,
  ].map((seed) => compare(seed).outcome);
  assert.deepEqual(
    outcomes.filter((outcome) => outcome.startsWith("WRONG")),
    [],
  );
  assert.ok(outcomes.includes("the named region took over"));
});
