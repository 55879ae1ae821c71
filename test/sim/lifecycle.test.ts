/** Whole agents on virtual time stay protected while operations overlap one another and faults. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { isThorough } from "../thorough.ts";
import { crashRun } from "./agents/crash-run.ts";
import { lifecycle } from "./agents/lifecycle.ts";

const seeds = isThorough ? Array.from({ length: 30 }, (_, index) => index + 1) : [2];

test("random operations and faults lose no write, and leave no protection switched off", async () => {
  const completed = new Set<string>();
  for (const seed of seeds) {
    const run = await crashRun((stage) => lifecycle(stage, seed, completed), seed, 0);
    assert.equal(run.violation, null, `seed ${seed}:\n${run.story.join("\n")}`);
  }
  const kinds = ["failback", "maintenance", "major upgrade", "restart", "restore", "rollout", "switchover"];
  if (isThorough) assert.deepEqual([...completed].sort(), kinds);
  else assert.ok(2 <= completed.size, `only ${[...completed]} succeeded`);
});
