/** The order in which moving sessions log in. This file replaces the timers: @own-process */
import assert from "node:assert/strict";
import { test } from "node:test";
import { MoveQueue } from "../../../src/edge/sql/proxy/move-queue.ts";

test("MOVEQUEUE-1: waiting sessions log in first and few at a time, and parked ones one by one once there is a primary", async (t) => {
  let [now, hasPrimary] = [0, false];
  t.mock.timers.enable({ apis: ["setInterval"] });
  t.mock.method(performance, "now", () => now);
  const tick = (ms: number) => {
    now += ms;
    t.mock.timers.tick(100);
  };
  const queue = new MoveQueue(() => hasPrimary);
  const begun: number[] = [];
  const sessions = Array.from({ length: 2000 }, (_, number) => ({
    isUrgent: 100 <= number,
    takeTurn() {
      if (queue.admit(this, this.isUrgent)) begun.push(number);
    },
  }));
  for (const session of sessions) session.takeTurn();
  Object.assign(sessions[50]!, { isUrgent: true }).takeTurn();
  const window = begun.length;
  assert.ok(window < 1000 && !queue.isAdvancing);

  queue.leave(sessions[100]!);
  queue.urgentMoveCompleted();
  await Promise.resolve();
  assert.deepEqual([begun.length, queue.isAdvancing], [window + 1, true]);

  for (let second = 0; second < 500; second++) tick(1000);
  assert.deepEqual(begun.splice(0), [...[...sessions.keys()].slice(100), 50], "stuck logins block no other");
  hasPrimary = true;
  tick(100);
  assert.deepEqual(begun, [0]);
});
