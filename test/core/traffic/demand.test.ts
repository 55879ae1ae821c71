/** What an edge takes for a rise in the demand of a service, and for how long. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Demand } from "../../../src/core/traffic/admission/demand.ts";
import { Overload } from "../../../src/core/traffic/admission/overload.ts";

/** An edge that has served 20 requests a second for a minute, with two instances. */
function calmEdge(calm = (_second: number) => 20) {
  const demand = new Demand();
  let now = 0;
  const run = (seconds: number, { arrived = 20, failed = 0, instances = 2, isOverloaded = false } = {}) => {
    for (let index = 0; index < seconds * arrived; index++) {
      now += 1000 / arrived;
      if (demand.arrived(now)) demand.review(instances, isOverloaded, now);
      demand.ended(index % arrived < failed ? "failed" : "served");
    }
    return { hasRisen: demand.hasRisen(now), explainsLatency: demand.explainsLatency(now) };
  };
  for (let second = 0; second < 60; second++) run(1, { arrived: calm(second) });
  return run;
}

test("DEMAND-1: twice the requests, or half of the instances, are a rise within seconds", () => {
  assert.equal(calmEdge()(4).hasRisen, false);
  assert.equal(calmEdge()(4, { arrived: 40 }).hasRisen, true);
  assert.equal(calmEdge()(8, { instances: 1 }).hasRisen, true);
});

test("DEMAND-1: bursts that the service always has are no rise", () => {
  const run = calmEdge((second) => (second % 6 < 2 ? 50 : 5));
  assert.equal(run(2, { arrived: 50 }).hasRisen, false);
});

test("DEMAND-2: retries are no rise", () => {
  assert.equal(calmEdge()(20, { arrived: 60, failed: 40 }).hasRisen, false);
});

test("DEMAND-3: a rise counts for as long as an overloaded service serves as many clients as before", () => {
  const after = (failed: number, isOverloaded: boolean) => {
    const run = calmEdge();
    run(4, { arrived: 60 });
    return run(300, { arrived: 60, failed, isOverloaded }).hasRisen;
  };
  assert.deepEqual([after(35, true), after(55, true), after(0, false)], [true, false, false]);
});

test("DEMAND-4: once fewer clients were served than before, the service may have become slower", () => {
  const run = calmEdge();
  assert.deepEqual(run(4, { arrived: 60 }), { hasRisen: true, explainsLatency: true });
  run(8, { arrived: 60, failed: 55, isOverloaded: true });
  assert.deepEqual(run(8, { arrived: 60, failed: 30, isOverloaded: true }), {
    hasRisen: true,
    explainsLatency: false,
  });
});

test("DEMAND-1: OVERLOAD-5 ends no overload during a rise, and judges by the true rate after it", () => {
  const secondOfEnd = (servedAfter5s: number) => {
    const overload = new Overload();
    for (let now = 0; now < 60_000; now += 25) {
      if (now < 200 || now % 500 === 0) overload.gaveUp(2000, now);
      overload.refused(now);
      const hasDemandRisen = 3000 <= now && now < 20_000;
      const isServed = now % (1000 / (now < 5000 ? 40 : servedAfter5s)) === 0;
      if (isServed && overload.checkBenefit(1500, hasDemandRisen, now) !== null)
        return Math.floor(now / 1000);
    }
    return null;
  };
  assert.equal(secondOfEnd(40), null);
  assert.equal(secondOfEnd(10), 22);
});
