/** Table and property tests of the fencer's deadline rules, FENCER-1 to FENCER-5. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  confirmKill,
  type DeadlineState,
  disarm,
  fire,
  isExpired,
  keepAlive,
  neverArmed,
  whyNoSingleton,
} from "../../src/fencer/deadline.ts";

const armed: DeadlineState = { ...neverArmed, kind: "armed", epoch: 7, deadline: 1000 };
const fired = confirmKill(fire(armed));

function check(
  state: DeadlineState,
  epoch: number,
  deadline: number,
  now: number,
  expected: "accepted" | RegExp,
): void {
  const outcome = keepAlive(state, { epoch, deadline }, now, 15_000);
  if (expected === "accepted") assert.equal(outcome.kind, "accepted", JSON.stringify(outcome));
  else {
    assert.equal(outcome.kind, "refused");
    assert.match((outcome as { because: string }).because, expected);
  }
}

test("a keepalive is accepted only if it is newer, in time, and for an allowed epoch", () => {
  check(neverArmed, 1, 1000, 0, "accepted");
  check(neverArmed, 0, 1000, 0, /start at 1/);
  check(armed, 7, 1400, 500, "accepted");
  check(armed, 7, 1000, 500, "accepted");
  check(armed, 8, 900, 500, "accepted");
  check(armed, 7, 999, 500, /earlier than/);
  check(armed, 6, 1400, 500, /epoch 7/);
  check(armed, 7, 5000, 1000, "accepted");
  check(armed, 7, 5000, 1000.001, /has passed/);
  check(armed, 8, 5000, 1001, /has passed/);
  check(neverArmed, 1, 1000, 1000, /after its own deadline/);
  check(neverArmed, 1, 1_790_000_000_000, 1000, /monotonic clock/);
  check(fire(armed), 8, 2000, 1001, /being killed/);
  check(fired, 7, 2000, 1001, /fired in epoch 7/);
  check(fired, 6, 2000, 1001, /fired in epoch 7/);
  check(fired, 8, 2000, 1001, "accepted");
});

test("FENCER-6: singletons wait for the previous primary", () => {
  const mayStartAt = (now: number, ...waits: (number | undefined)[]) => {
    let state = neverArmed;
    for (const [index, singletonsAfter] of waits.entries()) {
      const outcome = keepAlive(
        state,
        { epoch: 1, deadline: 3000 + 1000 * index, singletonsAfter },
        10,
        15_000,
      );
      assert.ok(outcome.kind === "accepted");
      state = outcome.state;
    }
    return whyNoSingleton(state, 1, now) === "";
  };
  assert.deepEqual(
    [mayStartAt(20, 0), mayStartAt(20, 0, undefined), mayStartAt(3001, 0)],
    [true, true, false],
  );
  assert.deepEqual([mayStartAt(2000, 2000, undefined), mayStartAt(2001, 2000, undefined)], [false, true]);
});

test("disarming a fencer that has fired is accepted, but keepalives for the fired epoch are still refused", () => {
  const outcome = disarm(fired, { epoch: 7 });
  assert.equal(outcome.kind, "accepted");
  if (outcome.kind === "accepted") check(outcome.state, 7, 2000, 1001, /fired in epoch 7/);
  assert.equal(disarm(armed, { epoch: 6 }).kind, "refused");
  assert.equal(disarm(fire(armed), { epoch: 7 }).kind, "refused");
});

test("a disarmed fencer lets a member start in any epoch, because a restored control store may be behind", () => {
  const outcome = disarm(armed, { epoch: 7 });
  assert.ok(outcome.kind === "accepted");
  assert.deepEqual(disarm(outcome.state, { epoch: 3 }), outcome);
  check(outcome.state, 6, 2000, 1001, /already seen the later epoch 7/);
});

test("in any order of requests, epochs and deadlines never decrease, and a fired epoch is never armed again", async () => {
  // Small numbers, so that equal ones are common.
  const small = fc.integer({ min: 0, max: 6 });
  const step = fc.record({
    do: fc.constantFrom("keepalive", "disarm", "gone"),
    epoch: small,
    ahead: small,
    pass: small,
  });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 40 }), (steps) => {
      let state = neverArmed;
      let now = 0;
      for (const { do: what, epoch, ahead, pass } of steps) {
        now += pass;
        if (isExpired(state, now)) state = fire(state);
        const before = state;
        if (what === "gone" && state.kind === "fired") state = confirmKill(state);
        const outcome =
          what === "keepalive"
            ? keepAlive(state, { epoch, deadline: now + ahead }, now, 15_000)
            : disarm(state, { epoch });
        if (what !== "gone" && outcome.kind === "accepted") state = outcome.state;
        assert.ok(before.epoch <= state.epoch);
        assert.ok(before.firedEpoch <= state.firedEpoch);
        if (state.kind === "armed") {
          assert.ok(state.firedEpoch < state.epoch, "armed in a fired epoch");
          assert.ok(now <= state.deadline);
          if (before.kind === "armed" && before.epoch === state.epoch) {
            assert.ok(before.deadline <= state.deadline);
          }
          if (before.kind === "fired") assert.ok(before.isKillConfirmed, "armed before it was seen gone");
        }
      }
    }),
  );
});
