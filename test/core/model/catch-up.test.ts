/** What counts as progress while the holder waits for a standby's replay (TIMELIMIT-1). */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type CatchUp, observeCatchUp } from "../../../src/core/model/database/catch-up.ts";

/** The second at which a wait with a limit of 30 s times out, or null if it lasts for ten minutes. */
function timesOutAt(backlogAt: (second: number) => number): number | null {
  let catchUp: CatchUp | undefined;
  for (let second = 0; second < 600; second++) {
    catchUp = observeCatchUp(catchUp, backlogAt(second), second * 1000);
    if (catchUp.progressAt + 30_000 <= second * 1000) return second;
  }
  return null;
}

test("a backlog that shrinks from a later peak is progress, whether or not that peak is the highest", () => {
  for (const first of [200, 9000])
    assert.equal(
      timesOutAt((second) => (second < 10 ? first / (1 + second) : 5000 - second)),
      null,
    );
});

test("replay that keeps pace or falls behind times out, also if its backlog fluctuates", () => {
  assert.equal(
    timesOutAt(() => 1000),
    30,
  );
  assert.equal(
    timesOutAt((second) => 1000 + second),
    30,
  );
  for (const growth of [0, 1])
    for (const period of [2, 7, 20]) {
      const at = timesOutAt((second) => 1000 + growth * second - 10 * (second % period));
      assert.ok(at !== null && at < 120, `growth ${growth}, period ${period}: ${at}`);
    }
});
