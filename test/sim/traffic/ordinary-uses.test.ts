/** Overload protection must not harm ordinary clients. This file replaces the timers: @own-process */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ConcurrencyLimit } from "../../../src/core/traffic/admission/concurrency.ts";
import { type Result, Stage } from "./overload/stage.ts";

const failuresSince = (results: readonly Result[], ms: number) =>
  results.filter(({ sentAt, status }) => ms <= sentAt && status !== 200).length;

test("the slower try of a hedged pair is no client that gave up", async (t) => {
  const gaveUp = t.mock.method(ConcurrencyLimit.prototype, "gaveUp");
  using stage = new Stage({ instances: 2, server: "unbounded" }, { traffic: { hedge: { after: 0.9 } } });
  const results = stage.users(50, 0, 80_000, () => ({
    patienceMs: 30_000,
    workMs: (stage.time.now < 40_000 ? 100 : 1500) * -Math.log(1 - stage.random.fraction()),
  }));
  await stage.runUntil(80_000);
  assert.deepEqual([gaveUp.mock.callCount(), failuresSince(results, 0)], [0, 0]);
});

for (const [name, userOf] of Object.entries({
  "15 % of its clients leave after a second": (stage: Stage) => ({
    patienceMs: stage.random.chance(0.15) ? 1000 : 30_000,
    workMs: stage.time.now < 30_000 ? 10 : 1000 + 1000 * stage.random.fraction(),
  }),
  "some responses miss their deadline": (stage: Stage) => ({
    deadlineMs: 1000,
    workMs: stage.time.now < 30_000 ? 30 : 540 + 540 * stage.random.fraction(),
  }),
}))
  test(`a service that becomes much slower without a queue has no request refused: ${name}`, async () => {
    using stage = new Stage({ server: "unbounded" });
    const results = stage.users(40, 0, 90_000, () => userOf(stage));
    await stage.runUntil(95_000);
    assert.equal(results.filter(({ status }) => status === 503).length, 0);
  });

test("OVERLOAD-5: if chance makes a slower service look like a queue, the refusals end within seconds", async () => {
  using stage = new Stage({ server: "unbounded" });
  const results = stage.users(40, 0, 90_000, () => ({
    patienceMs: stage.random.chance(0.3) ? 1000 : 30_000,
    workMs: stage.time.now < 30_000 ? 10 : 1000 + 1000 * stage.random.fraction(),
  }));
  await stage.runUntil(95_000);
  assert.ok(results.every(({ status, sentAt }) => status !== 503 || sentAt < 42_000));
});

test("a service whose latency creeps up to 5 s without a queue is soon no longer delayed", async () => {
  using stage = new Stage({ server: "unbounded" });
  const results = stage.users(60, 0, 100_000, () => ({
    patienceMs: 30_000,
    workMs:
      (0.8 + 0.4 * stage.random.fraction()) * Math.min(5000, 50 + Math.max(0, stage.time.now - 30_000) / 5),
  }));
  await stage.runUntil(110_000);
  assert.equal(failuresSince(results, 0), 0);
  assert.ok(results.every(({ sentAt, tookMs }) => sentAt < 80_000 || tookMs < 6100));
});

test("an edge that starts under load refuses no slow page because keystrokes are abandoned before the first response", async () => {
  using stage = new Stage({ server: "unbounded" });
  const pages = stage.users(90, 0, 30_000, () => ({
    patienceMs: 10_000,
    workMs: 1200 + 1600 * stage.random.fraction(),
  }));
  stage.users(25, 0, 30_000, () => ({ path: "/search", patienceMs: 250, workMs: 2000 }));
  await stage.runUntil(35_000);
  assert.equal(failuresSince(pages, 0), 0);
});

test("turning the protection off during an overload ends the refusals", async () => {
  using stage = new Stage();
  stage.users(20, 0, 10_000);
  const results = stage.users(60, 10_000, 40_000);
  const refused = () => results.filter(({ status }) => status === 503).length;
  await stage.runUntil(30_000);
  const before = refused();
  stage.apply({ traffic: { allowsOverload: true } });
  await stage.runUntil(40_000);
  assert.ok(0 < before);
  assert.equal(refused(), before);
});

test("every timeout of a route that has always hung is an error of the callee", async () => {
  using stage = new Stage({ server: "unbounded" });
  stage.users(20, 0, 30_000, () => ({ workMs: 30, deadlineMs: 1000 }));
  const hung = stage.users(1, 5000, 25_000, () => ({ path: "/new", workMs: 30_000, deadlineMs: 1000 }));
  await stage.runUntil(30_000);
  const errors = /code="HOLDFAST_DEADLINE"\} (\d+)/.exec(stage.edge.metrics.text())?.[1];
  assert.equal(Number(errors), hung.length);
});

test("long polls that their clients mostly end take no places from pages after a spike", async () => {
  using stage = new Stage();
  const pages = stage.users(16, 0, 160_000);
  stage.users(60, 60_000, 63_000);
  stage.loops(200, 0, 110_000, () => ({
    kind: "long-poll",
    path: "/events",
    workMs: -60_000 * Math.log(stage.random.fraction()),
    patienceMs: 25_000,
  }));
  await stage.runUntil(110_000);
  assert.equal(failuresSince(pages, 70_000), 0);
});

test("OVERLOAD-4: a batch job is refused no longer once the impatient clients have gone", async () => {
  using stage = new Stage();
  stage.users(10, 0, 20_000);
  const batch = stage.loops(100, 20_000, 110_000, () => ({ patienceMs: 60_000 }));
  stage.users(30, 40_000, 45_000);
  await stage.runUntil(110_000);
  assert.ok(0 < failuresSince(batch, 40_000));
  assert.equal(failuresSince(batch, 80_000), 0);
});
