/** The gate's rules, without sockets. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  applyCommand,
  closedGate,
  forwardingModeAt,
  type GateState,
  mayLogIn,
  observeEpoch,
  startDrain,
} from "../../../src/core/sql/gate.ts";

const open: GateState = { epoch: 3, mode: "open", draining: false, holdAt: 100, cutAt: 200 };

function reportOf(state: GateState, command: Parameters<typeof applyCommand>[1]): GateState {
  const outcome = applyCommand(state, command);
  assert.equal(outcome.kind, "obeyed");
  return outcome.kind === "obeyed" ? outcome.state : state;
}

test("deadlines override every order (GATE-1)", () => {
  const rows = [
    [open, 99.999, "pass"],
    [open, 100, "hold"],
    [open, 200, "cut"],
    [startDrain(open), 99, "finish"],
    [startDrain(open), 100, "hold"],
    [startDrain(open), 200, "cut"],
    [{ ...open, mode: "hold" }, 0, "hold"],
    [{ ...open, mode: "login" }, 0, "hold"],
    [{ ...open, mode: "login" }, 200, "cut"],
    [{ ...open, mode: "closed" }, 0, "cut"],
    [closedGate, 0, "cut"],
  ] as const;
  for (const [state, now, expected] of rows)
    assert.equal(forwardingModeAt(state as GateState, now), expected);
});

test("clients may log in until the deadline at an open gate, or one that awaits its commit (GATE-5)", () => {
  const rows = [
    [open, 99.999, true],
    [open, 100, false],
    [{ ...open, mode: "login" }, 99.999, true],
    [{ ...open, mode: "login" }, 100, false],
    [{ ...open, mode: "login", cutAt: 50 }, 50, false],
    [{ ...open, mode: "hold" }, 0, false],
    [closedGate, -1, false],
  ] as const;
  for (const [state, now, expected] of rows) assert.equal(mayLogIn(state as GateState, now), expected);
});

test("a lower epoch is refused, and a higher one closes the sessions of the lower (GATE-2)", () => {
  const order = { epoch: 3, mode: "open", holdAt: 300, cutAt: 400 } as const;
  assert.equal(applyCommand(open, { ...order, epoch: 2 }).kind, "refused");
  const same = applyCommand(open, order);
  assert.ok(same.kind === "obeyed" && !same.closesSessions);
  const higher = applyCommand(open, { ...order, epoch: 4 });
  assert.ok(higher.kind === "obeyed" && higher.closesSessions);
  assert.equal(forwardingModeAt(observeEpoch(open, 4), 0), "cut");
  assert.equal(observeEpoch(open, 3), open);
  assert.equal(applyCommand(observeEpoch(open, 4), order).kind, "refused");
});

test("a drain survives the holder's renewals, and ends with open, closed or a new epoch (GATE-4)", () => {
  const draining = startDrain(open);
  const renewed = reportOf(draining, { epoch: 3, mode: "hold", holdAt: 300, cutAt: 400 });
  assert.equal(forwardingModeAt(renewed, 150), "finish");
  assert.equal(reportOf(renewed, { epoch: 3, mode: "open", holdAt: 300, cutAt: 400 }).draining, false);
  assert.equal(reportOf(renewed, { epoch: 4, mode: "hold", holdAt: 300, cutAt: 400 }).draining, false);
  assert.equal(forwardingModeAt(startDrain(closedGate), 0), "cut");
});

test("after any sequence of orders, the gate keeps the highest epoch, and forwards nothing after a deadline", async () => {
  const command = fc.record({
    epoch: fc.integer({ min: 0, max: 3 }),
    mode: fc.constantFrom("open" as const, "login" as const, "hold" as const, "closed" as const),
    holdAt: fc.integer({ min: 0, max: 20 }),
    cutAt: fc.integer({ min: 0, max: 20 }),
  });
  const event = fc.oneof(
    command.map((order) => ({ kind: "order" as const, order })),
    fc.integer({ min: 0, max: 3 }).map((epoch) => ({ kind: "epoch" as const, epoch })),
    fc.constant({ kind: "drain" as const }),
  );
  await fc.assert(
    fc.property(fc.array(event), fc.integer({ min: 0, max: 20 }), (events, now) => {
      let state = closedGate;
      let highest = 0;
      for (const each of events) {
        if (each.kind === "order") {
          const outcome = applyCommand(state, each.order);
          if (outcome.kind === "obeyed") state = outcome.state;
          highest = Math.max(highest, each.order.epoch);
        } else if (each.kind === "epoch") {
          state = observeEpoch(state, each.epoch);
          highest = Math.max(highest, each.epoch);
        } else state = startDrain(state);
        assert.equal(state.epoch, highest);
        const verdict = forwardingModeAt(state, now);
        if (state.mode !== "open" && !state.draining) assert.ok(verdict === "hold" || verdict === "cut");
        if (state.holdAt <= now) assert.ok(verdict === "hold" || verdict === "cut");
        if (state.cutAt <= now) assert.equal(verdict, "cut");
      }
    }),
  );
});
