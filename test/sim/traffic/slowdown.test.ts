/** A service without a queue becomes about as slow as its users' timeout of 2 s. This file replaces the timers: @own-process */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Result, Stage } from "./overload/stage.ts";

const slowFromMs = 30_000;
const untilMs = slowFromMs + 600_000;

interface Slowdown {
  readonly perSecond: number;
  readonly medianMs: number;
  /** The standard deviation of the latency's logarithm. */
  readonly spread: number;
}

/** Returns the last result of each user whose request can be served in time. A user tries three times, and each try needs the same work. */
async function play({ perSecond, medianMs, spread }: Slowdown): Promise<Result[]> {
  using stage = new Stage({ server: "unbounded" });
  const { random, time } = stage;
  const exponential = () => -Math.log(1 - random.fraction());
  const results: Result[] = [];
  const attempt = (factor: number, triesLeft: number): void => {
    const workMs = factor * (time.now < slowFromMs ? 60 : medianMs);
    stage.send({ workMs }, (result) => {
      if (result.status !== 200 && 0 < triesLeft)
        time.after(result.status === 0 ? 0 : 1000, () => attempt(factor, triesLeft - 1));
      else if (workMs < 1990) results.push(result);
    });
  };
  for (let at = 0; at < untilMs; at += (1000 * exponential()) / perSecond) {
    const normal = Math.sqrt(2 * exponential()) * Math.cos(2 * Math.PI * random.fraction());
    time.after(at, () => attempt(Math.exp(spread * normal), 2));
  }
  await stage.runUntil(untilMs + 10_000);
  return results;
}

const servedShare = (results: readonly Result[]) =>
  results.filter(({ status }) => status === 200).length / results.length;

for (const [name, slowdown] of Object.entries({
  "most clients give up, and its latencies spread widely": { perSecond: 40, medianMs: 2600, spread: 0.9 },
  "most clients give up, and its latencies are alike": { perSecond: 15, medianMs: 2600, spread: 0.5 },
  "few requests": { perSecond: 5, medianMs: 2000, spread: 0.5 },
  "few requests, whose latencies spread widely": { perSecond: 5, medianMs: 1500, spread: 0.9 },
}))
  test(`OVERLOAD-5: over ten minutes, a slow service serves 90 % of the requests that are quick enough: ${name}`, async () => {
    const results = await play(slowdown);
    const share = servedShare(results.filter(({ sentAt }) => slowFromMs <= sentAt));
    assert.ok(0.9 <= share, `${share}`);
  });

test("a harmless slowdown does not hide an overload a minute later", async () => {
  using stage = new Stage({ server: "cpu", workers: 2 });
  const workOf = (meanMs: number) => () => ({ workMs: meanMs * (0.6 + 0.8 * stage.random.fraction()) });
  stage.users(4, 0, 20_000, workOf(40));
  stage.users(4, 20_000, 80_000, workOf(200));
  const results = stage.users(30, 80_000, 140_000, workOf(200));
  await stage.runUntil(145_000);
  // The capacity is 600.
  assert.ok(500 <= results.filter(({ status }) => status === 200).length);
});
