/** Time limits of operations on a member. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { withDeadline } from "../../../src/agent/loop/member-op.ts";
import type { MemberOp } from "../../../src/core/machine/command.ts";

/** When an operation that never ends is given up, if the member makes progress for two minutes. */
async function givenUpAt(t: TestContext, op: MemberOp): Promise<number> {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  let now = 0;
  let endedAt = 0;
  const { signal: never } = new AbortController();
  const progress = () => String(Math.min(now, 120_000));
  const limits = { timeoutMs: 15_000, superseded: never, stopping: never, progress };
  void withDeadline({ ...systemClock, now: () => now }, op, limits, () => new Promise(() => undefined)).then(
    ({ kind }) => {
      if (kind === "unknown") endedAt = now;
    },
  );
  for (now = 500; now < 200_000; now += 500) {
    t.mock.timers.tick(500);
    await Promise.resolve();
  }
  return endedAt;
}

const growing: readonly MemberOp[] = [
  { kind: "stop-in-order" },
  { kind: "start-sealed", basis: 1 },
  { kind: "promote", epoch: 2, acknowledgements: 0, standbys: [] },
];
for (const op of growing)
  test(`the time limit of ${op.kind} counts from the last progress`, async (t) => {
    assert.equal(await givenUpAt(t, op), 136_000);
  });

for (const kind of ["end", "freeze"] as const)
  test(`progress does not extend the time limit of ${kind}`, async (t) => {
    assert.equal(await givenUpAt(t, { kind }), 16_000);
  });
