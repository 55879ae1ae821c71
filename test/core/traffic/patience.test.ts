/** How long an answer is waited for: by what the target does, and by what else could be done. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ServiceRules } from "../../../src/core/model/traffic/rules.ts";
import { kindOf, Pace, type Paced } from "../../../src/core/traffic/pace.ts";
import { afterLook, type Waited } from "../../../src/core/traffic/patience.ts";

const rules: ServiceRules = {
  holdMaxMs: 10_000,
  holdMaxCount: 1000,
  tryTimeoutMs: 2000,
  retryBudget: 0.2,
  staleMaxMs: 0,
  ttlMs: 5000,
};
const waited: Waited = {
  quietMs: 2000,
  silentMs: 2000,
  target: "answers",
  mayRepeat: true,
  isElsewhere: true,
  isWriterGone: false,
  isEjected: false,
};

test("a silent target is left after tryTimeout, a slow answer is waited for up to a minute", () => {
  const cases: readonly (readonly [Partial<Waited>, string])[] = [
    [{ quietMs: 1980, target: "silent" }, "wait"],
    [{ target: "silent" }, "leave"],
    [{ target: "accepts" }, "leave"],
    [{}, "wait"],
    [{ quietMs: 59_999 }, "wait"],
    [{ quietMs: 60_000 }, "too-slow"],
    // The write may be lost with the primary, and has to reach the next one.
    [{ isWriterGone: true }, "leave"],
    [{ isWriterGone: true, mayRepeat: false }, "wait"],
    [{ isWriterGone: true, failover: { isBesidePrimary: true } }, "wait"],
    [{ isWriterGone: true, failover: { isBesidePrimary: true }, target: "accepts" }, "leave"],
    [{ isWriterGone: true, failover: { isBesidePrimary: false }, target: "accepts" }, "wait"],
    [{ isWriterGone: true, failover: { isBesidePrimary: false }, target: "silent" }, "leave"],
    // Who has one worker answers nobody else meanwhile.
    [{ target: "accepts", isElsewhere: false }, "doubt"],
    [{ target: "accepts", mayRepeat: false, quietMs: 59_999 }, "doubt"],
    [{ target: "silent", isElsewhere: false }, "leave"],
    // EXCHANGE-5: nobody else could answer, and perhaps the network was away for a moment.
    [{ target: "silent", mayRepeat: false }, "doubt"],
    [{ target: "silent", mayRepeat: false, quietMs: 10_000, silentMs: 10_000 }, "leave"],
    [{ target: "silent", mayRepeat: false, isEjected: true, quietMs: 12_000, silentMs: 1000 }, "doubt"],
    [{ target: "silent", mayRepeat: false, isEjected: true, quietMs: 3999, silentMs: 3999 }, "doubt"],
    [{ target: "silent", mayRepeat: false, isEjected: true, quietMs: 4000, silentMs: 4000 }, "leave"],
  ];
  for (const [facts, kind] of cases)
    assert.equal(afterLook(rules, { ...waited, ...facts }).kind, kind, JSON.stringify(facts));
  const blamed = (target: Waited["target"]) => afterLook(rules, { ...waited, isWriterGone: true, target });
  assert.deepEqual(blamed("answers"), { kind: "leave", isTargets: false });
  assert.deepEqual(blamed("silent"), { kind: "leave", isTargets: true });
  assert.deepEqual(afterLook({ ...rules, answerTimeoutMs: 2000 }, waited), {
    kind: "too-slow",
    afterMs: 2000,
  });
  assert.equal(afterLook({ ...rules, tryTimeoutMs: 90_000 }, { ...waited, quietMs: 89_999 }).kind, "wait");
});

test("a look that comes a little early leaves the target time for a sign of life", () => {
  for (let quietMs = 1000; quietMs <= 2000; quietMs += 0.25) {
    const patience = afterLook(rules, { ...waited, quietMs, target: "answers" });
    assert.ok(patience.kind === "wait" && 10 < patience.forMs, `${quietMs}: ${JSON.stringify(patience)}`);
  }
});

const inTurn = (since: number, now: number, isAside = false): Paced => ({
  since,
  now,
  isSlow: 1000 <= now - since,
  isAside,
});

test("PACE-1: who waits in a queue that moves does not wait on purpose", () => {
  const all = new Pace();
  const orders = new Pace();
  orders.underWay = all.underWay = 100;
  // Each is answered 5 s after it came, in order.
  for (let now = 5000; now < 10_000; now += 50)
    for (const pace of [orders, all]) pace.answered(inTurn(now - 5000, now));
  assert.equal(orders.isOnPurpose(9000, all, true), false);
  assert.equal(orders.isLeisurely, false);
});

test("PACE-1, PACE-2: who is overtaken, or waits in a crowd of which nobody is answered, waits on purpose", () => {
  const all = new Pace();
  const news = new Pace();
  news.underWay = 7;
  assert.equal(news.isOnPurpose(1000, all, true), false, "seven may stand in a queue of others");
  all.answered(inTurn(1600, 1601));
  assert.equal(news.isOnPurpose(1000, all, true), true, "a page that came later was answered");
  assert.equal(news.isLeisurely, false, "one says nothing of the next");
  news.underWay = 8;
  assert.equal(news.isOnPurpose(1200, all, false), false, "the service may be gone, or just starting");
  assert.equal(news.isOnPurpose(1200, all, true), true);
  assert.equal(news.isLeisurely, true);
  for (let now = 2000; now < 2010; now++) news.answered(inTurn(now, now + 1));
  assert.equal(news.isLeisurely, false, "now they are answered at once");
});

test("PACE-3: a service that always answered at once and now answers nobody hangs, until its next answer", () => {
  const all = new Pace();
  for (let now = 0; now < 100; now++) all.answered(inTurn(now, now + 1));
  assert.equal(all.isStuck(100, 8), false, "one was answered since");
  const pages = new Pace();
  pages.underWay = 8;
  assert.equal(all.isStuck(101, 7), false, "others may wait on purpose");
  assert.equal(all.isStuck(101, 8), true);
  assert.equal(pages.isOnPurpose(101, all, true), false);
  assert.equal(all.isStuck(500, 1), true, "the last of them too");
  all.answered(inTurn(500, 501));
  assert.equal(all.isStuck(502, 7), false);
});

test("PACE-3: a service whose answers have always taken their time does not hang", () => {
  const all = new Pace();
  for (let now = 3000; now < 303_000; now += 3000) all.answered(inTurn(now - 3000, now));
  assert.equal(all.isStuck(303_000, 8), false);
});

test("PACE-4: a crowd that waited for a service to start takes places again, one that waits for news does not", () => {
  const answer = (step: number) => {
    const pace = new Pace();
    pace.underWay = 1000;
    assert.equal(pace.isOnPurpose(0, new Pace(), true), true);
    // A thousand that came within a second are answered from the third one on.
    for (let one = 0; one < 1000; one++) pace.answered(inTurn(one, 3000 + one * step, true));
    return pace.isLeisurely;
  };
  assert.equal(answer(2), false, "one after the other");
  assert.equal(answer(0.1), true, "all at once");
  assert.equal(answer(30), true, "after half a minute, as clients without news");
});

test("requests that differ in a number or in their query alone are of one kind", () => {
  for (const path of ["/users/17/events", "/users/4?since=5", "/users/a3f/x"])
    assert.match(kindOf("GET", path), /^GET \/users\/\*/);
  assert.equal(kindOf("GET", "/users/1/events?a=1"), kindOf("GET", "/users/22/events"));
  assert.notEqual(kindOf("POST", "/users"), kindOf("GET", "/users"));
});
