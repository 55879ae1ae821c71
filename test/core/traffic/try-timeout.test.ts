/** How long an edge waits for a response, depending on the target's behaviour and the alternatives. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ServiceRules } from "../../../src/core/model/traffic/rules.ts";
import {
  ResponseTracker,
  requestKindOf,
  type TrackedResponse,
} from "../../../src/core/traffic/response-tracker.ts";
import { decideWait, type WaitFacts } from "../../../src/core/traffic/try-timeout.ts";

const rules: ServiceRules = {
  holdMaxMs: 10_000,
  holdMaxCount: 1000,
  tryTimeoutMs: 2000,
  retryBudget: 0.2,
  staleMaxMs: 0,
  ttlMs: 5000,
};
const waited: WaitFacts = {
  quietMs: 2000,
  silentMs: 2000,
  target: "answers",
  mayRetry: true,
  hasOtherTarget: true,
  isPrimaryLost: false,
  isEjected: false,
};

test("an unresponsive target is abandoned after tryTimeout, and a slow response gets up to a minute", () => {
  const cases: readonly (readonly [Partial<WaitFacts>, string])[] = [
    [{ quietMs: 1980, target: "silent" }, "wait"],
    [{ target: "silent" }, "leave"],
    [{ target: "accepts" }, "leave"],
    [{}, "wait"],
    [{ quietMs: 59_900 }, "wait"],
    // A timer may fire slightly early.
    [{ quietMs: 59_999 }, "too-slow"],
    [{ quietMs: 60_000 }, "too-slow"],
    // The write may be lost with the primary, and has to reach the next one.
    [{ isPrimaryLost: true }, "leave"],
    [{ isPrimaryLost: true, mayRetry: false }, "wait"],
    [{ isPrimaryLost: true, failover: { mayBeFrozen: true } }, "wait"],
    [{ isPrimaryLost: true, failover: { mayBeFrozen: true }, target: "accepts" }, "leave"],
    [{ isPrimaryLost: true, failover: { mayBeFrozen: false }, target: "accepts" }, "wait"],
    [{ isPrimaryLost: true, failover: { mayBeFrozen: false }, target: "silent" }, "leave"],
    // A service with one worker responds to no other request meanwhile.
    [{ target: "accepts", hasOtherTarget: false }, "doubt"],
    [{ target: "accepts", mayRetry: false, quietMs: 59_900 }, "doubt"],
    [{ target: "silent", hasOtherTarget: false }, "leave"],
    // EXCHANGE-5: there is no other target, and the network may have been down only briefly.
    [{ target: "silent", mayRetry: false }, "doubt"],
    [{ target: "silent", mayRetry: false, quietMs: 10_000, silentMs: 10_000 }, "leave"],
    [{ target: "silent", mayRetry: false, isEjected: true, quietMs: 12_000, silentMs: 1000 }, "doubt"],
    [{ target: "silent", mayRetry: false, isEjected: true, quietMs: 3999, silentMs: 3999 }, "doubt"],
    [{ target: "silent", mayRetry: false, isEjected: true, quietMs: 4000, silentMs: 4000 }, "leave"],
  ];
  for (const [facts, kind] of cases)
    assert.equal(decideWait(rules, { ...waited, ...facts }).kind, kind, JSON.stringify(facts));
  const blamed = (target: WaitFacts["target"]) =>
    decideWait(rules, { ...waited, isPrimaryLost: true, target });
  assert.deepEqual(blamed("answers"), { kind: "leave", isTargetFault: false });
  assert.deepEqual(blamed("silent"), { kind: "leave", isTargetFault: true });
  assert.deepEqual(decideWait({ ...rules, answerTimeoutMs: 2000 }, waited), {
    kind: "too-slow",
    afterMs: 2000,
  });
  assert.equal(decideWait({ ...rules, tryTimeoutMs: 90_000 }, { ...waited, quietMs: 89_900 }).kind, "wait");
});

test("a slightly early check leaves the target time to respond to a probe", () => {
  for (let quietMs = 1000; quietMs <= 2000; quietMs += 0.25) {
    const patience = decideWait(rules, { ...waited, quietMs, target: "answers" });
    assert.ok(patience.kind === "wait" && 10 < patience.forMs, `${quietMs}: ${JSON.stringify(patience)}`);
  }
});

const inTurn = (since: number, now: number, isPassive = false): TrackedResponse => ({
  since,
  now,
  isSlow: 1000 <= now - since,
  isPassive,
});

test("PACE-1: requests in a moving queue are not long polls", () => {
  const all = new ResponseTracker();
  const orders = new ResponseTracker();
  orders.inFlight = all.inFlight = 100;
  // Each gets its response 5 s after it arrived, in order.
  for (let now = 5000; now < 10_000; now += 50)
    for (const pace of [orders, all]) pace.record(inTurn(now - 5000, now));
  assert.equal(orders.detectLongPoll(9000, all, true), false);
  assert.equal(orders.isLongPoll, false);
});

test("PACE-1, PACE-2: requests are long polls if they are overtaken, or many wait without any response", () => {
  const all = new ResponseTracker();
  const news = new ResponseTracker();
  news.inFlight = 7;
  assert.equal(news.detectLongPoll(1000, all, true), false, "seven may stand in a queue of others");
  all.record(inTurn(1600, 1601));
  assert.equal(news.detectLongPoll(1000, all, true), true, "a later page request got its response");
  assert.equal(news.isLongPoll, false, "one says nothing of the next");
  news.inFlight = 8;
  assert.equal(news.detectLongPoll(1200, all, false), false, "the service may be gone, or just starting");
  assert.equal(news.detectLongPoll(1200, all, true), true);
  assert.equal(news.isLongPoll, true);
  for (let now = 2000; now < 2010; now++) news.record(inTurn(now, now + 1));
  assert.equal(news.isLongPoll, false, "now they get a response at once");
});

test("PACE-3: a fast service that stops responding counts as hung until its next response", () => {
  const all = new ResponseTracker();
  for (let now = 0; now < 100; now++) all.record(inTurn(now, now + 1));
  assert.equal(all.isStuck(100, 8), false, "one has had a response since");
  const pages = new ResponseTracker();
  pages.inFlight = 8;
  assert.equal(all.isStuck(101, 7), false, "others may wait on purpose");
  assert.equal(all.isStuck(101, 8), true);
  assert.equal(pages.detectLongPoll(101, all, true), false);
  assert.equal(all.isStuck(500, 1), true, "the last of them too");
  all.record(inTurn(500, 501));
  assert.equal(all.isStuck(502, 7), false);
});

test("PACE-3: a service that has always responded slowly does not count as hung", () => {
  const all = new ResponseTracker();
  for (let now = 3000; now < 303_000; now += 3000) all.record(inTurn(now - 3000, now));
  assert.equal(all.isStuck(303_000, 8), false);
});

for (const [history, usesNoWorker] of [
  ["rrrrrrrr", false],
  ["rrrl", true],
  [`${"r".repeat(100)}l`, false],
  [`${"r".repeat(100)}lll`, true],
  ["llllllla", true],
  ["lala", false],
] as const)
  test(`PACE-5: ${history.length} requests that end in "${history.slice(-4)}" are ${usesNoWorker ? "long polls" : "work"}`, () => {
    const outcomes = { l: "lasted", r: "responded", a: "abandoned" } as const;
    const kind = new ResponseTracker();
    for (const letter of history) kind.recordWait(outcomes[letter as keyof typeof outcomes]);
    assert.equal(kind.usesNoWorker, usesNoWorker);
  });

test("PACE-4: requests that waited for a service to start count towards the limit again, and long polls do not", () => {
  const answer = (step: number) => {
    const pace = new ResponseTracker();
    pace.inFlight = 1000;
    assert.equal(pace.detectLongPoll(0, new ResponseTracker(), true), true);
    // A thousand requests that arrived within one second get their responses from the third second on.
    for (let one = 0; one < 1000; one++) pace.record(inTurn(one, 3000 + one * step, true));
    return pace.isLongPoll;
  };
  assert.equal(answer(2), false, "one after the other");
  assert.equal(answer(0.1), true, "all at once");
  assert.equal(answer(30), true, "after half a minute, as clients without news");
});

test("requests that differ only in a number or their query are of the same kind", () => {
  for (const path of ["/users/17/events", "/users/4?since=5", "/users/a3f/x"])
    assert.match(requestKindOf("GET", path), /^GET \/users\/\*/);
  assert.equal(requestKindOf("GET", "/users/1/events?a=1"), requestKindOf("GET", "/users/22/events"));
  assert.notEqual(requestKindOf("POST", "/users"), requestKindOf("GET", "/users"));
});
