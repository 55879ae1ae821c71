/** Load balancing: priority levels, spillover, selection by weight and latency, and consistent hashing. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import type { RegionState } from "../../../src/core/model/routing.ts";
import {
  type Candidate,
  defaultRankingRules,
  pickByHash,
  pickByWeight,
  pickCheaperOfTwo,
  type RankingRules,
  rankUpstreams,
} from "../../../src/core/traffic/priority-levels.ts";
import { hashOf } from "../../../src/core/traffic/rendezvous.ts";
import { spread } from "../../../src/core/traffic/spill.ts";

function candidate(
  upstream: string,
  region: string,
  more: Partial<Candidate<string>> & { readonly weight?: number } = {},
): Candidate<string> {
  const target = { region, url: `http://${upstream}`, healthPath: "/", weight: more.weight ?? 1 };
  return { upstream, target, state: "active", hash: hashOf(upstream), isEjected: false, ramp: 1, ...more };
}

/** Draws `points` ^ 3 points evenly over [0, 1)^3, and returns each target's share. */
function shares(
  candidates: readonly Candidate<string>[],
  rules: RankingRules,
  cost?: (upstream: string) => number,
  points = 40,
): Record<string, number> {
  const arrangement = rankUpstreams(candidates, rules);
  const got: Record<string, number> = {};
  for (let n = 0; n < points ** 3; n++) {
    const asked = [n % points, Math.floor(n / points) % points, Math.floor(n / points ** 2)];
    // A single level uses only one or two numbers, so those vary fastest.
    const chance = () => ((asked.shift() ?? 0) + 0.5) / points;
    const upstream = cost ? pickCheaperOfTwo(arrangement, chance, cost) : pickByWeight(arrangement, chance);
    if (upstream !== null) got[upstream] = (got[upstream] ?? 0) + 1 / points ** 3;
  }
  return Object.fromEntries(
    Object.entries(got).map(([upstream, share]) => [upstream, Math.round(share * 100) / 100]),
  );
}

const envoy: RankingRules = { regions: "local-first", overprovisioning: 1.4, panicBelow: 0.5 };

test("a level spills the load that 1.4 times its healthy share does not cover, as in Envoy's table", () => {
  const rules = { overprovisioning: 1.4, panicBelow: 0.5 };
  const loads = (...healthy: readonly number[]) =>
    spread(
      healthy.map((each) => ({ total: 100, healthy: each })),
      rules,
    ).map(({ load }) => Math.round(load * 100));
  // envoyproxy.io, Priority levels: "Healthy endpoints" and the percentage to each priority.
  assert.deepEqual(loads(100, 100), [100, 0]);
  assert.deepEqual(loads(72, 100), [100, 0]);
  assert.deepEqual(loads(71, 100), [99, 1]);
  assert.deepEqual(loads(50, 100), [70, 30]);
  assert.deepEqual(loads(25, 100), [35, 65]);
  assert.deepEqual(loads(0, 100), [0, 100]);
  assert.deepEqual(loads(50, 25), [70, 30]);
  assert.deepEqual(loads(60, 10), [86, 14], "short everywhere: in proportion");
  assert.deepEqual(loads(25, 25), [100, 0], "both in panic: all are counted as healthy");
});

test("loads sum to 1, and panic mode applies only when every level is mostly unhealthy", async () => {
  const levelArb = fc
    .tuple(fc.integer({ min: 1, max: 100 }), fc.integer({ min: 0, max: 100 }))
    .map(([total, healthy]) => ({ total, healthy: Math.min(total, healthy) }));
  await fc.assert(
    fc.property(fc.array(levelArb, { minLength: 1, maxLength: 5 }), (levels) => {
      const loads = spread(levels, { overprovisioning: 1.4, panicBelow: 0.5 });
      const sum = loads.reduce((all, { load }) => all + load, 0);
      assert.ok(Math.abs(sum - 1) < 1e-9);
      const able = levels.reduce((all, { healthy, total }) => all + Math.min(1, (1.4 * healthy) / total), 0);
      if (1 <= able) assert.ok(loads.every(({ isPanic }) => !isPanic));
      const isSomebodyHealthy = levels.some(({ healthy, total }) => total <= 2 * healthy);
      for (const [at, { load, isPanic }] of loads.entries()) {
        const healthy = (levels[at] as (typeof levels)[number]).healthy;
        if (isSomebodyHealthy && healthy === 0) assert.equal(load, 0);
        if (load > 0 && !isPanic) assert.ok(healthy > 0);
      }
    }),
  );
});

test("the local region is preferred by weight, ejected upstreams get nothing, and standbys are the last resort", () => {
  const west = [candidate("w1", "west"), candidate("w2", "west", { weight: 3 })];
  const rest = [candidate("c", "central"), candidate("e", "east", { state: "standby" })];
  assert.deepEqual(shares([...west, ...rest], defaultRankingRules), { w1: 0.25, w2: 0.75 });
  const ill = west.map((each) => ({ ...each, isEjected: true }));
  assert.deepEqual(shares([...ill, ...rest], defaultRankingRules), { c: 1 });
  assert.deepEqual(shares([...ill, rest[1]!], defaultRankingRules), { e: 1 });
  assert.deepEqual(shares(ill, defaultRankingRules), { w1: 0.25, w2: 0.75 }, "TABLE-5");
  // A full region is no reason to try a dead one.
  assert.deepEqual(rankUpstreams([...ill, ...rest], defaultRankingRules).spill, ["c", "e"]);
  assert.deepEqual(rankUpstreams(ill, defaultRankingRules).spill, ["w1", "w2"]);
  assert.deepEqual(shares([ill[1]!, west[0]!, ...rest], envoy), { w1: 0.35, c: 0.65 }, "a quarter is left");
  assert.deepEqual(shares([...west, ...rest], { ...envoy, regions: "shared" }), { w1: 0.2, w2: 0.6, c: 0.2 });
  const returning = [candidate("w", "west", { ramp: 0.25 }), rest[0]!];
  assert.deepEqual(shares(returning, envoy), { w: 0.35, c: 0.65 }, "a slow start spills too");
});

test("latency-based selection keeps each upstream's share within the bounds of its weight", async () => {
  const weightsArb = fc.array(fc.integer({ min: 1, max: 9 }), { minLength: 2, maxLength: 4 });
  await fc.assert(
    fc.property(
      weightsArb,
      fc.iterator(fc.double({ min: 0, max: 1, noNaN: true }), { minLength: Number.POSITIVE_INFINITY }),
      (weights, costs) => {
        const all = weights.map((weight, at) => candidate(`u${at}`, "west", { weight }));
        const cost = new Map(all.map(({ upstream }) => [upstream, costs.next().value as number]));
        const total = weights.reduce((sum, weight) => sum + weight, 0);
        // One point for each unit of weight: no share depends on where the points lie.
        const got = shares(all, envoy, (upstream) => cost.get(upstream) as number, total);
        for (const [at, weight] of weights.entries()) {
          const p = weight / total;
          const share = got[`u${at}`] ?? 0;
          // Shares are rounded to hundredths.
          assert.ok(p * p - 0.0051 <= share && share <= 1 - (1 - p) ** 2 + 0.0051, `${share} of weight ${p}`);
        }
      },
    ),
  );
});

const fleetArb = fc
  .uniqueArray(fc.integer({ min: 0, max: 1000 }), { minLength: 2, maxLength: 7 })
  .chain((ids) =>
    fc.tuple(
      ...ids.map((id) =>
        fc.integer({ min: 1, max: 5 }).map((weight) => candidate(`u${id}`, `region-${id}`, { weight })),
      ),
    ),
  );
const anyone = () => true;

test("when a region leaves, only its own keys move, and they return with it", async () => {
  await fc.assert(
    fc.property(fleetArb, fc.nat(), fc.array(fc.string(), { minLength: 20 }), (fleet, at, keys) => {
      const gone = fleet[at % fleet.length] as Candidate<string>;
      const before = rankUpstreams(fleet, envoy);
      const without = rankUpstreams(
        fleet.filter((each) => each !== gone),
        envoy,
      );
      const ejected = rankUpstreams(
        fleet.map((each) => (each === gone ? { ...each, isEjected: true } : each)),
        envoy,
      );
      // Another edge may list them in another order.
      const again = rankUpstreams([...fleet].reverse(), envoy);
      for (const key of keys.map(hashOf)) {
        const owner = pickByHash(before, key, anyone);
        const then = pickByHash(without, key, anyone);
        if (owner !== gone.upstream) assert.equal(then, owner);
        else assert.notEqual(then, gone.upstream);
        assert.equal(pickByHash(ejected, key, anyone), then, "ejected is as good as gone");
        assert.equal(pickByHash(again, key, anyone), owner);
        assert.equal(
          pickByHash(before, key, (upstream) => upstream !== gone.upstream),
          then,
          "the next try goes where the key would go",
        );
      }
    }),
  );
});

test("keys are distributed by weight, and never to ejected or standby upstreams", () => {
  const fleet = [
    candidate("a", "west", { weight: 3 }),
    candidate("b", "central"),
    candidate("ill", "north", { isEjected: true }),
    candidate("idle", "east", { state: "standby" as RegionState }),
  ];
  const arrangement = rankUpstreams(fleet, envoy);
  const owners = Array.from({ length: 4000 }, (_, n) => pickByHash(arrangement, hashOf(`user-${n}`), anyone));
  const ofA = owners.filter((upstream) => upstream === "a").length;
  assert.ok(2850 < ofA && ofA < 3150, `${ofA} of 4000 for three quarters`);
  assert.deepEqual([...new Set(owners)].sort(), ["a", "b"]);
  assert.equal(pickByHash(rankUpstreams([], envoy), 1, anyone), null);
});

test("instances that are still starting move no traffic out of their region, unlike failed ones", () => {
  const [running, other] = [candidate("running", "west"), candidate("other", "east")];
  const down = (isNewInstance: boolean) =>
    ["a", "b", "c"].map((name) => candidate(name, "west", { isEjected: true, isNewInstance }));
  assert.deepEqual(shares([running, ...down(true), other], defaultRankingRules), { running: 1 });
  assert.deepEqual(shares([running, ...down(false), other], defaultRankingRules), {
    running: 0.5,
    other: 0.5,
  });
  assert.deepEqual(shares([...down(true), other], defaultRankingRules), { other: 1 });
});
