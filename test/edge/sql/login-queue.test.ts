/** The order in which sessions connect to PostgreSQL when its gate has just opened. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { LoginQueue, type QueuedLogin } from "../../../src/edge/sql/gate/login-queue.ts";
import { concurrentLogins } from "../../../src/edge/sql/handover/pre-promotion-login.ts";

/** A gate that opens at 0, and clients that log in as soon as they are released. `inside` lists those that may connect. The first `early` ones logged in before the promotion. */
function crowd(t: TestContext, size: number, near: readonly number[] = [], early = 0) {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const entry = new LoginQueue();
  entry.open();
  const clock = { now: 0 };
  const inside: number[] = [];
  const ask = (n: number) => {
    if (entry.tryAcquireLoginPermit(entrants[n]!, clock.now)) inside.push(n);
  };
  const entrants: QueuedLogin[] = Array.from({ length: size }, (_, n) => ({
    isLocal: near.includes(n),
    isPrePromotion: n < early,
    resumeForwarding: () => ask(n),
  }));
  const pass = (ms: number) => {
    clock.now += ms;
    t.mock.timers.tick(ms);
  };
  for (let n = 0; n < size; n++) ask(n);
  return { entry, entrants, inside, clock, ask, pass };
}

test("sessions connect one at a time, in order of arrival", (t) => {
  const { entry, entrants, inside } = crowd(t, 3);
  assert.deepEqual(inside, [0]);
  entry.remove(entrants[0]!);
  assert.deepEqual(inside, [0, 1]);
  entry.remove(entrants[1]!);
  assert.deepEqual(inside, [0, 1, 2]);
});

test("a slow session delays the next by only one time slot, and finishing its login does not cut the next one's slot short", (t) => {
  const { entry, entrants, inside, pass } = crowd(t, 3);
  pass(100);
  assert.deepEqual(inside, [0, 1]);
  entry.remove(entrants[0]!);
  assert.deepEqual(inside, [0, 1]);
});

test("the next session connects while PostgreSQL waits for a remote client", (t) => {
  const { entry, entrants, inside, clock, pass } = crowd(t, 3);
  entry.awaitsClient(entrants[0]!);
  pass(4);
  entry.awaitsServer(entrants[0]!, clock.now);
  pass(95);
  assert.deepEqual(inside, [0]);
  pass(1);
  assert.deepEqual(inside, [0, 1], "its own responses make no turn longer");
  entry.awaitsClient(entrants[1]!);
  pass(5);
  assert.deepEqual(inside, [0, 1, 2]);
});

test("local clients go first, and have more time to respond", (t) => {
  const { entry, entrants, inside, pass } = crowd(t, 5, [2, 4]);
  assert.deepEqual(inside, [0]);
  entry.remove(entrants[0]!);
  assert.deepEqual(inside, [0, 2]);
  entry.awaitsClient(entrants[2]!);
  pass(19);
  assert.deepEqual(inside, [0, 2]);
  pass(1);
  assert.deepEqual(inside, [0, 2, 4]);
  entry.remove(entrants[4]!);
  assert.deepEqual(inside, [0, 2, 4, 1]);
});

test("a session that closes or stops waiting blocks no other", (t) => {
  const { entry, entrants, inside } = crowd(t, 4);
  entry.remove(entrants[1]!);
  entrants[2]!.resumeForwarding = () => {};
  entry.remove(entrants[0]!);
  assert.deepEqual(inside, [0, 3]);
});

test("half a second after the gate opens, all sessions may connect", (t) => {
  const { entry, entrants, inside, ask, pass } = crowd(t, 40);
  pass(99);
  assert.equal(inside.length, 1);
  pass(401);
  assert.equal(inside.length, 40);
  ask(0);
  entry.remove(entrants[0]!);
  assert.equal(inside.length, 41);
});

test("LOGINQUEUE-2: a new login does not wait for all pre-promotion logins, nor they for all new ones", (t) => {
  const { entry, entrants, inside } = crowd(t, 103, [], 100);
  while (inside.length < 8) entry.remove(entrants[inside.at(-1)!]!);
  assert.deepEqual(inside, [0, 100, 1, 101, 2, 102, 3, 4]);
});

test("LOGINQUEUE-3: after half a second, pre-promotion logins resume a few at a time, and new logins at once", (t) => {
  const { entry, entrants, inside, pass } = crowd(t, 1020, [], 1000);
  for (let ms = 0; ms < 500; ms += 50) pass(50);
  const resumed = () => inside.filter((n) => n < 1000);
  assert.equal(inside.length - resumed().length, 20);
  const before = resumed().length;
  assert.ok(before <= 3 + concurrentLogins, `${before} resumed`);
  entry.remove(entrants[resumed().at(-1)!]!);
  assert.equal(resumed().length, before + 1);
  for (let turn = 0; turn < 250; turn++) pass(100);
  assert.deepEqual(
    resumed(),
    Array.from({ length: 1000 }, (_, n) => n),
  );
});
