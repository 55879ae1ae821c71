/** Which instances are ejected for failing more than their siblings, and when an earlier evacuation blocks another. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Random } from "../../../../src/core/model/primitives/random.ts";
import { limitFactsFromHistory } from "../../../../src/core/traffic/failover/history.ts";
import { Outliers } from "../../../../src/core/traffic/failover/outliers.ts";

/** 5,000 requests to four instances, ten a second. `failsAt` gets the number of ejected instances too. */
function play(failsAt: (who: number, ejected: number) => number, key: number | null = null) {
  const random = new Random(1, "outliers");
  const [all, ejected] = [[0, 1, 2, 3], new Set<number>()];
  const outliers = new Outliers<number>((who, isEjected) =>
    isEjected ? ejected.add(who) : ejected.delete(who),
  );
  outliers.follow([all]);
  const seen = { failed: 0, ejectedMax: 0 };
  for (let sent = 0; sent < 5000; sent++) {
    const who = random.pick(all.filter((one) => !ejected.has(one)));
    const isBad = random.chance(failsAt(who, ejected.size));
    outliers.count(who, isBad, key, 100 * sent);
    seen.failed += Number(isBad) / 5000;
    seen.ejectedMax = Math.max(seen.ejectedMax, ejected.size);
  }
  return seen;
}

test("OUTLIER-1, OUTLIER-3: a broken instance fails under 1 % of the requests, and at most half are ejected", () => {
  assert.ok(play((who) => Number(who === 0)).failed < 0.01);
  assert.equal(play((who) => Number(who < 3)).ejectedMax, 2);
});

test("OUTLIER-1: an instance stays in service while its only sibling restarts", () => {
  let [isRestarting, isEjected] = [true, false];
  const onChange = (_: string, value: boolean) => {
    isEjected = value;
  };
  const outliers = new Outliers(onChange, (who) => who === "good" && isRestarting);
  outliers.follow([["good", "bad"]]);
  for (let now = 0; now < 20; now++)
    for (const who of ["good", "bad"]) outliers.count(who, who === "bad", null, now);
  assert.equal(isEjected, false);
  isRestarting = false;
  outliers.count("bad", true, null, 20);
  assert.equal(isEjected, true);
  isRestarting = true;
  outliers.enforceLimit();
  assert.equal(isEjected, false);
});

test("equal failures, and those of one sticky client, eject nothing", () => {
  assert.equal(play(() => 0.3).ejectedMax, 0);
  assert.equal(play((who) => Number(who === 0), 7).ejectedMax, 0);
});

test("OUTLIER-2: an ejection that overloads the siblings is undone", () => {
  const { failed, ejectedMax } = play((who, ejected) => (0 < ejected ? 0.3 : 0.2 * Number(who === 0)));
  assert.equal(ejectedMax, 1);
  assert.ok(failed < 0.06, `${failed}`);
});

for (const hasHung of [true, false])
  test(`OUTLIER-2: a queue at the sibling ${hasHung ? "readmits an instance that hung" : "does not readmit an instance that failed"}`, () => {
    const changes: boolean[] = [];
    const outliers = new Outliers<string>((_, isEjected) => changes.push(isEjected));
    outliers.follow([["good", "bad"]]);
    for (let now = 0; changes.length === 0; now++)
      for (const who of ["good", "bad"]) outliers.count(who, who === "bad", null, now, hasHung);
    for (let now = 100; now < 200; now++) outliers.countQueued("good", now);
    assert.deepEqual(changes, hasHung ? [true, false] : [true]);
  });

test("OUTLIER-4: beside a sibling with a queue, failures eject an instance, and requests that hang do not", () => {
  const isEjected = (hasHung: boolean) => {
    const changes: boolean[] = [];
    const outliers = new Outliers<string>((_, change) => changes.push(change));
    outliers.follow([["queued", "other"]]);
    for (let now = 0; now < 20; now++) {
      outliers.countQueued("queued", now);
      outliers.count("queued", false, null, now);
      outliers.count("other", true, null, now, hasHung);
    }
    return changes.includes(true);
  };
  assert.deepEqual([isEjected(false), isEjected(true)], [true, false]);
});

test("OUTLIER-4: an overload readmits only an instance whose requests hung, and which has responded since", () => {
  const isReadmitted = (hasHung: boolean, respondedAt: number) => {
    const changes: boolean[] = [];
    const outliers = new Outliers<string>((_, change) => changes.push(change));
    outliers.follow([["good", "bad"]]);
    for (let now = 1; changes.length === 0; now++)
      for (const who of ["good", "bad"]) outliers.count(who, who === "bad", null, now, hasHung);
    outliers.readmitSlow(() => respondedAt);
    return changes.includes(false);
  };
  assert.deepEqual(
    [isReadmitted(true, 100), isReadmitted(true, 0), isReadmitted(false, 100)],
    [true, false, false],
  );
});

test("EVACUATE-2: a recent evacuation blocks that of another region only for the same service", () => {
  const moves = [{ service: "blog", region: "central", at: 0 }];
  const history = {
    region: "west",
    serving: ["west", "north"],
    holdDownMs: 120_000,
    drains: [],
    moves,
    isLastMoveNew: true,
    wall: 1,
  };
  assert.equal(limitFactsFromHistory({ ...history, service: "shop" }).otherRegion, null);
  assert.equal(limitFactsFromHistory({ ...history, service: "blog" }).otherRegion?.name, "central");
});
