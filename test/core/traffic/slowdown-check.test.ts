/** What an edge takes for a service that has become slower, and what for a queue. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Random } from "../../../src/core/model/primitives/random.ts";
import { BenefitCheck } from "../../../src/core/traffic/admission/benefit-check.ts";
import { SlowdownCheck } from "../../../src/core/traffic/admission/slowdown-check.ts";

/** Ten requests a second take about 100 ms until time 0, and then about `laterMs`. Null is a request whose client gives up. */
function service(laterMs: (sentAt: number) => number | null) {
  const random = new Random(1, "latencies");
  const check = new SlowdownCheck({ hasRisen: () => false });
  const responses = Array.from({ length: 2000 }, (_, index) => 100 * index - 10_000)
    .map((sentAt) => ({ sentAt, ms: (sentAt < 0 ? 100 : laterMs(sentAt)) ?? 0 }))
    .map(({ sentAt, ms }) => ({ sentAt, tookMs: ms * (0.8 + 0.4 * random.fraction()) }))
    .filter(({ tookMs }) => 0 < tookMs)
    .sort((a, b) => b.sentAt + b.tookMs - a.sentAt - a.tookMs);
  const verdictAt = (now: number) => {
    for (let next = responses.at(-1); next && next.sentAt + next.tookMs <= now; next = responses.at(-1)) {
      check.responded(next.tookMs, next.sentAt + next.tookMs);
      responses.pop();
    }
    return check.verdict(now);
  };
  return { check, verdictAt };
}

test("SLOW-1: a step is a slowdown, also if only every third client is served", () => {
  assert.equal(service(() => 100).verdictAt(10_000), "none");
  assert.equal(service(() => 1500).verdictAt(12_000), "proven");
  assert.equal(service((at) => (at % 300 === 0 ? 1500 : null)).verdictAt(30_000), "proven");
});

for (const [name, laterMs] of Object.entries({
  "a latency that grows": (at: number) => 1000 + at / 4,
  "responses that become rarer": (at: number) => (at < 3000 || at % 1000 === 0 ? 1500 : null),
  "responses that stop": (at: number) => (at < 6000 ? 1500 : null),
  "a backlog that clears": (at: number) => Math.max(100, 4000 - at / 4),
}))
  test(`STEP-1: ${name} shows no slowdown`, () => {
    assert.equal(service(laterMs).verdictAt(10_000), "none");
  });

test("SLOW-2: a latency that a limit keeps steady shows no slowdown", () => {
  const { check, verdictAt } = service(() => 1500);
  for (let now = 0; now <= 20_000; now += 1000) {
    assert.equal(verdictAt(now), "none");
    check.limited(now);
  }
});

for (const [name, laterMs] of Object.entries({
  "the latency doubles": () => 3000,
  "two thirds of the responses are lost": (at: number) => (at % 300 === 0 ? 1500 : null),
  "the service recovers": () => 100,
}))
  test(`SLOW-3: a slowdown outlasts the record of its step, and ends when ${name}`, () => {
    const { verdictAt } = service((at) => (at < 120_000 ? 1500 : laterMs(at)));
    assert.deepEqual([12_000, 120_000, 140_000].map(verdictAt), ["proven", "proven", "none"]);
  });

for (const [name, laterMs] of Object.entries({
  "the newest responses are slower": (at: number) => 500 + (at - 20_000) / 2,
  "the responses stop": () => null,
}))
  for (const [age, askedAt] of Object.entries({ "first examined": [], lasting: [15_000] }))
    test(`SLOW-4: a ${age} step does not hide a later queue: ${name}`, () => {
      const { verdictAt } = service((at) => (at < 20_000 ? 500 : laterMs(at)));
      for (const at of askedAt) assert.equal(verdictAt(at), "proven");
      assert.equal(verdictAt(22_500), "none");
    });

test("OVERLOAD-5: a limit ends if its few clients keep giving up, but not for a stall or a lower capacity", () => {
  const endsOverload = (outcomeAt: (now: number) => "served" | "left" | "refused") => {
    const check = new BenefitCheck(0);
    return Array.from({ length: 1000 }, (_, index) => 100 * index).some((now) => {
      const outcome = now < 2000 ? "served" : outcomeAt(now);
      if (outcome === "left") check.gaveUp();
      return outcome === "served" && check.responded(now < 2000 ? 1500 : 700, 2000, now) !== null;
    });
  };
  const outcomes = {
    futile: endsOverload((now) => (now % 2000 === 0 ? "served" : "left")),
    stall: endsOverload((now) => (now < 40_000 || 70_000 < now ? "served" : "left")),
    lowerCapacity: endsOverload((now) => (now % 2000 === 0 ? "served" : "refused")),
  };
  assert.deepEqual(outcomes, { futile: true, stall: false, lowerCapacity: false });
});
