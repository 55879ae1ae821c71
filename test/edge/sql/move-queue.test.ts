/** The order in which moving sessions log in. This file replaces the timers: @own-process */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MoveQueue } from "../../../src/edge/sql/proxy/move-queue.ts";

test("MOVEQUEUE-1: waiting sessions log in first and in a growing window, and parked ones one by one once there is a primary", async (t) => {
  let [now, hasPrimary] = [0, false];
  t.mock.timers.enable({ apis: ["setInterval"] });
  t.mock.method(performance, "now", () => now);
  const tick = (ms: number) => {
    now += ms;
    t.mock.timers.tick(100);
  };
  const queue = new MoveQueue(() => hasPrimary);
  const begun: number[] = [];
  const sessions = Array.from({ length: 112 }, (_, number) => ({
    isUrgent: 100 <= number,
    takeTurn() {
      if (queue.admit(this, this.isUrgent)) begun.push(number);
    },
  }));
  for (const session of sessions) session.takeTurn();
  Object.assign(sessions[50]!, { isUrgent: true }).takeTurn();
  assert.deepEqual([begun.splice(0), queue.isAdvancing], [[100, 101, 102, 103, 104, 105, 106, 107], false]);

  queue.leave(sessions[100]!);
  queue.urgentMoveCompleted();
  await Promise.resolve();
  assert.deepEqual([begun.splice(0), queue.isAdvancing], [[108, 109], true]);

  tick(4000);
  assert.deepEqual(
    [begun.splice(0), queue.isAdvancing],
    [[110, 111, 50], false],
    "stuck logins block no other",
  );
  hasPrimary = true;
  tick(100);
  assert.deepEqual(begun, [0]);
});
