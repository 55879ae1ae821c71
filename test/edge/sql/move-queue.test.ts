/** The order in which moving sessions log in. This file replaces the timers: @own-process */
import assert from "node:assert/strict";
import { test } from "node:test";
import { concurrentLogins } from "../../../src/edge/sql/handover/pre-promotion-login.ts";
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
    waitingSince: number === 50 ? 2000 : number,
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

test("MOVEQUEUE-1: the sessions that tried a distant primary do not all log in at once at a nearby one, and keep their order", async (t) => {
  t.mock.timers.enable({ apis: ["setInterval"] });
  const queue = new MoveQueue(() => true);
  const begun: number[] = [];
  const sessions = Array.from({ length: 1000 }, (_, number) => ({
    waitingSince: number,
    takeTurn() {
      if (queue.admit(this, true)) begun.push(number);
    },
  }));
  queue.primaryChanged(false);
  for (const session of sessions) session.takeTurn();
  assert.ok(48 <= begun.splice(0).length);

  queue.primaryChanged(true);
  for (const session of sessions.toReversed()) session.takeTurn();
  assert.equal(begun.splice(0).length, concurrentLogins);
  queue.leave(sessions[0]!);
  await Promise.resolve();
  assert.deepEqual(begun.splice(0), [concurrentLogins]);

  sessions[0]!.takeTurn();
  queue.leave(sessions[1]!);
  await Promise.resolve();
  assert.deepEqual(begun, [0], "a session whose attempt has failed keeps its place");
});
