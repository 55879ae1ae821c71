/** The recovery command, killed at every step, and the return of the old majority. */
import { test } from "node:test";
import { plainShape, type Shape } from "../../../src/sim/shapes.ts";
import { recoveryRun } from "../../sim/recovery/recovery-run.ts";

const shapes: Readonly<Record<string, Shape>> = {
  "three members": { ...plainShape, edges: 3 },
  "two members and a witness": { ...plainShape, members: 2, witnesses: 1, hasWalCopy: true },
  "strict replication": { ...plainShape, strict: true },
  "asynchronous replication": {
    ...plainShape,
    replication: "asynchronous",
    acknowledgements: 0,
    rpoMs: 5000,
  },
};

for (const [name, shape] of Object.entries(shapes))
  for (const kind of ["together", "later-epochs", "partitioned", "store-only"] as const)
    for (const [at, role] of ["primary", "standby"].entries())
      test(`${name}, ${kind}: a recovery on the ${role}'s host may be killed at every step`, async () => {
        const disaster = { shape, at, kind, isFalselyConfirmed: kind === "partitioned" };
        const steps = await recoveryRun(disaster, 0, 0);
        for (let step = 1; step <= steps; step++) await recoveryRun(disaster, step, step);
      });

test("RECOVERY-5: commits that only a surviving witness has are kept, even if its agent is slow", async () => {
  const shape = shapes["two members and a witness"] as Shape;
  for (const seed of [0, 1, 2, 3]) await recoveryRun({ shape, at: 1, kind: "store-and-primary" }, seed, 0);
});
