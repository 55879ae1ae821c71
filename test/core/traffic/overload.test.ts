/** When an overloaded service's requests may be refused, and when its limits pause. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { BenefitCheck } from "../../../src/core/traffic/admission/benefit-check.ts";
import { Overload } from "../../../src/core/traffic/admission/overload.ts";

test("OVERLOAD-4: refusals begin only once the service has stopped reporting unconfirmed commits", () => {
  const overload = new Overload();
  for (let at = 0; at <= 60_000; at += 100) overload.gaveUp(2000, at);
  assert.equal(overload.stateAt(60_000), "refusing");
  overload.storeFailed(60_000);
  for (let at = 60_000; at <= 65_000; at += 100) overload.gaveUp(2000, at);
  assert.deepEqual(
    [69_000, 70_000, 80_000].map((at) => overload.stateAt(at)),
    ["holding", "refusing", "calm"],
  );
});

interface Service {
  readonly meetsTarget: boolean;
  /** The responses a second, each after 1 s. `second` counts from the start. */
  limited(second: number): number;
  unlimited(second: number): number;
}

/** Returns the lengths of the pauses in seconds, and their early ends. The limits hold requests back whenever they are not paused. */
function verdictsOf({ meetsTarget, limited, unlimited }: Service, seconds: number): (number | "resume")[] {
  const check = new BenefitCheck();
  const verdicts: (number | "resume")[] = [];
  let pausedUntil = 0;
  for (let now = 0; now < 1000 * seconds; now += 25) {
    if (pausedUntil <= now) check.withheld(now);
    const perSecond = (now < pausedUntil + 1000 ? unlimited : limited)(now / 1000);
    const verdict =
      now % (1000 / perSecond) === 0 && 0 < perSecond ? check.record("served", 1000, meetsTarget, now) : null;
    if (verdict === null) continue;
    pausedUntil = verdict === "resume" ? now : verdict.until;
    verdicts.push(verdict === "resume" ? verdict : (verdict.until - now) / 1000);
  }
  return verdicts;
}

const slow: Service = { meetsTarget: false, limited: () => 2, unlimited: () => 40 };

test("OVERLOAD-5: a limit that lowers the timely responses stays off for twice as long each time, up to 16 minutes", () => {
  assert.deepEqual(verdictsOf(slow, 2000), [60, 120, 240, 480, 960, 960]);
});

test("OVERLOAD-5: a limit stays if it keeps the rate, also through a stall, or if it meets its target", () => {
  assert.deepEqual(
    verdictsOf({ ...slow, limited: (second) => (20 < second && second < 28 ? 0 : 40) }, 100),
    [],
  );
  assert.deepEqual(verdictsOf({ ...slow, meetsTarget: true }, 100), []);
});

test("OVERLOAD-5: a pause ends early if the service collapses without the limit", () => {
  assert.deepEqual(verdictsOf({ ...slow, unlimited: (second) => (second < 30 ? 40 : 1) }, 36), [
    60,
    "resume",
  ]);
});
