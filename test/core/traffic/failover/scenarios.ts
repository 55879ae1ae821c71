/** What traffic failover has to do in each simulated situation. The tests play them on the production rules and on mutants of them. */
import assert from "node:assert/strict";
import type { Random } from "../../../../src/core/model/primitives/random.ts";
import type { EvacuationBlocker } from "../../../../src/core/model/traffic/traffic-failover.ts";
import type { Outcome, Request, Scenario } from "./world.ts";

export interface Expectation extends Scenario {
  check(outcome: Outcome): void;
}

const isSick = ({ t, region }: Request) => t >= 0 && region === "west";
const fails = (share: number, when: (request: Request) => boolean) => (request: Request, random: Random) =>
  when(request) && random.chance(share) ? 500 : 200;
const slows = (factor: number, when: (request: Request) => boolean) => (request: Request, usualMs: number) =>
  when(request) ? usualMs * factor : usualMs;
const hangs =
  (share: number, when: (request: Request) => boolean) =>
  (request: Request, usualMs: number, random: Random) =>
    when(request) && random.chance(share) ? 30_000 : usualMs;

/** Requests wait for a lock until `endS`. Then each region works off its backlog, and `west` needs `backlogS` longer. */
const locked =
  (endS: number, backlogS: number, when: (request: Request) => boolean = () => true) =>
  (request: Request, usualMs: number) => {
    const waitMs = (endS + (request.region === "west" ? backlogS : 0) - request.t) * 1000;
    return request.t >= 0 && when(request) ? usualMs + Math.min(10_000, Math.max(0, waitMs)) : usualMs;
  };

const leavesWithin = (seconds: number) => (outcome: Outcome) => {
  assert.equal(outcome.orders[0]?.percent, 100);
  assert.ok((outcome.orders[0]?.t ?? 0) <= seconds, `left after ${outcome.orders[0]?.t} s`);
};

const stays = (brake?: EvacuationBlocker) => (outcome: Outcome) => {
  assert.deepEqual(outcome.orders, []);
  if (brake) assert.ok(outcome.brakes.has(brake), [...outcome.brakes].join());
};

const elsewhere = ({ requests }: Outcome) => requests.filter(({ region }) => region !== "west");
const broken = { seconds: 20, status: fails(1, isSick) };
const heldBy = (brake: EvacuationBlocker, more: Partial<Scenario>): Expectation => ({
  ...broken,
  ...more,
  check: stays(brake),
});

export const scenarios: Readonly<Record<string, Expectation>> = {
  "a region that fails every request is evacuated": { ...broken, check: leavesWithin(7) },
  "a region that fails a fifth of its requests is evacuated": {
    seconds: 20,
    rate: () => 100,
    status: fails(0.2, isSick),
    check: leavesWithin(10),
  },
  "a region that is ten times slower is evacuated": {
    seconds: 20,
    latency: slows(10, isSick),
    check: leavesWithin(10),
  },
  "a region that is ten times slower is evacuated although its latency has a long tail": {
    seconds: 20,
    rate: () => 100,
    check: leavesWithin(10),
    latency: (one, usualMs, random) =>
      slows(10, isSick)(one, usualMs) + (random.chance(0.3) ? random.below(300) : 0),
  },
  "a service with fast and slow pages and few requests sends none elsewhere": {
    seconds: 600,
    rate: () => 3,
    latency: (one, usualMs) => (one.route === 0 ? 30 * usualMs : usualMs),
    check: (outcome) =>
      assert.deepEqual([outcome.orders, elsewhere(outcome).filter(({ t }) => t > 0)], [[], []]),
  },
  "a region that takes 30 s is evacuated before it responds": {
    seconds: 20,
    latency: slows(1500, isSick),
    check: leavesWithin(10),
  },
  "a region in which four requests of ten hang is evacuated": {
    seconds: 20,
    latency: hangs(0.4, isSick),
    check: leavesWithin(10),
  },
  "a region in which one request of ten hangs is evacuated": {
    seconds: 30,
    rate: () => 100,
    latency: hangs(0.1, isSick),
    check: leavesWithin(20),
  },
  "a service whose long polls wait in every region sends no request elsewhere": {
    seconds: 200,
    latency: hangs(0.1, () => true),
    check: (outcome) =>
      assert.deepEqual([outcome.orders, elsewhere(outcome).filter(({ t }) => t > 30)], [[], []]),
  },
  "requests that begin to hang in all regions cause no evacuation": {
    seconds: 120,
    latency: hangs(0.4, ({ t }) => t >= 0),
    check: stays(),
  },
  "a database lock causes no evacuation, although one region fails the requests that wait in the others": {
    seconds: 70,
    status: (one) => (isSick(one) && one.client % 4 === 0 ? 500 : 200),
    latency: (one, usualMs) => (one.t < 0 || one.client % 4 !== 0 ? usualMs : isSick(one) ? 900 : 1e6),
    check: stays(),
  },
  "a database lock causes no evacuation, although timeouts count as errors only in the edge's own region": {
    seconds: 70,
    status: (one) => (one.t < 0 || one.client % 4 !== 0 ? 200 : one.region === "west" ? 504 : 408),
    latency: (one, usualMs) =>
      one.t < 0 || one.client % 4 !== 0 ? usualMs : isSick(one) || one.client % 8 === 0 ? 2000 : 1e6,
    check: stays(),
  },
  "a backlog after a lock causes no evacuation": {
    seconds: 60,
    latency: locked(14, 25),
    check: stays("backlog"),
  },
  "a backlog of writes after a long lock causes no evacuation": {
    seconds: 96,
    latency: locked(46, 25, ({ client }) => client % 4 === 0),
    check: stays("backlog"),
  },
  "a region that does not recover after a lock is evacuated": {
    seconds: 100,
    latency: locked(15, 1000),
    check: leavesWithin(80),
  },
  "a region that hangs is evacuated although the other starts cold": {
    seconds: 30,
    latency: (one, usualMs) => (isSick(one) ? 3000 : 0 <= one.t && one.t < 4 ? 2000 : usualMs),
    check: leavesWithin(15),
  },
  "a quiet region that stops responding is evacuated, and stays evacuated for the hold-down": {
    seconds: 100,
    rate: () => 1.5,
    latency: (one, usualMs) => (isSick(one) ? 1e6 : 8 * usualMs),
    check: ({ orders }) =>
      assert.deepEqual(
        orders.map(({ percent }) => percent),
        [100],
      ),
  },
  "a region with one request a second is evacuated": {
    ...broken,
    seconds: 60,
    rate: () => 1,
    check: leavesWithin(50),
  },
  "a region in which two of four routes fail is evacuated": {
    seconds: 20,
    status: fails(1, (one) => isSick(one) && one.route < 2),
    check: leavesWithin(7),
  },
  "a crawler on a failing URL does not hide a region that fails": {
    seconds: 70,
    crawler: { rate: 200, route: 9 },
    status: (one, random) => (one.route === 9 ? 500 : fails(0.3, (r) => isSick(r) && r.t >= 40)(one, random)),
    check: leavesWithin(65),
  },
  "a healthy region sends no request to another region": {
    seconds: 120,
    status: fails(0.002, () => true),
    check: (outcome) => assert.deepEqual([outcome.orders, elsewhere(outcome)], [[], []]),
  },
  "a bad release in all regions causes no evacuation": {
    seconds: 300,
    status: fails(0.3, ({ t }) => t >= 0),
    check: stays(),
  },
  "a slow release in all regions causes no evacuation, and its comparison ends": {
    seconds: 120,
    latency: slows(20, ({ t }) => t >= 0),
    check(outcome) {
      stays()(outcome);
      assert.deepEqual(
        elsewhere(outcome).filter(({ t }) => t > 60),
        [],
      );
    },
  },
  "a crawler on a URL that fails everywhere sends no user elsewhere": {
    seconds: 120,
    crawler: { rate: 100, route: 0 },
    status: fails(1, ({ client }) => client === 1000),
    check(outcome) {
      stays()(outcome);
      assert.deepEqual(
        elsewhere(outcome).filter(({ client }) => client !== 1000),
        [],
      );
    },
  },
  "one client whose requests fail in one region causes no evacuation": {
    seconds: 40,
    crawler: { rate: 20, route: 0 },
    status: fails(1, (one) => isSick(one) && one.client === 1000),
    check: stays("one-client"),
  },
  "a region in which one busy route fails is evacuated": {
    seconds: 40,
    status: fails(1, (one) => isSick(one) && one.route === 0),
    check: leavesWithin(10),
  },
  "a region whose users come through one proxy is evacuated": {
    seconds: 20,
    rate: () => 5,
    crawler: { rate: 40, route: 0 },
    status: fails(1, (one) => isSick(one) && one.client === 1000),
    check: leavesWithin(10),
  },
  "a region with one request a minute is evacuated after at most 25 failed requests": {
    ...broken,
    seconds: 2400,
    rate: () => 1 / 60,
    check({ orders, requests }) {
      assert.equal(orders[0]?.percent, 100);
      assert.ok(requests.filter(({ isBad }) => isBad).length <= 25);
    },
  },
  "pages that are slow only by their distance to the primary cause no evacuation": {
    seconds: 30,
    primaryDistanceMs: 70,
    latency: (one, usualMs) => usualMs + (isSick(one) ? 20 * 70 : 0),
    check: stays(),
  },
  "a comparison with a region that is far slower ends early": {
    seconds: 30,
    latency: (one, usualMs) => usualMs + (isSick(one) ? 200 : 0) + (one.region === "west" ? 0 : 20 * 70),
    check(outcome) {
      stays()(outcome);
      const seconds = new Set(elsewhere(outcome).map(({ t }) => Math.floor(t)));
      assert.ok(seconds.size <= 8, `requests were diverted in ${seconds.size} of 30 seconds`);
      assert.ok(elsewhere(outcome).length < 30, `${elsewhere(outcome).length} requests`);
    },
  },
  "a short stall beside the primary diverts no request after it has ended": {
    seconds: 30,
    latency: (one, usualMs) =>
      usualMs + (isSick(one) && one.t < 2 ? 800 : 0) + (one.region === "west" ? 0 : 3000),
    check(outcome) {
      stays()(outcome);
      assert.deepEqual(
        elsewhere(outcome).filter(({ t }) => 3 < t),
        [],
      );
    },
  },
  "a small region gets only what it can serve, and the rest once it has grown": {
    seconds: 420,
    status(one, random) {
      const overload = one.t < 100 ? 1 - 60 / Math.max(60, one.shifted) : 0;
      return one.t >= 0 && random.chance(isSick(one) ? 0.15 : overload) ? 500 : 200;
    },
    check({ orders, requests }) {
      const settled = requests.filter(({ t }) => 30 <= t && t < 130);
      assert.ok(settled.filter(({ isBad }) => isBad).length < 0.13 * settled.length);
      assert.ok(95 <= (orders.at(-1)?.percent ?? 0));
    },
  },
  "traffic that was sent back to a broken region is evacuated again if the other region's failures are not due to overload":
    {
      seconds: 100,
      status: (one, random) => fails(isSick(one) ? 1 : 0.2, ({ t }) => t >= 0)(one, random),
      check: ({ orders }) =>
        assert.deepEqual(
          orders.map(({ percent }) => percent === 100),
          [true, false, true],
        ),
    },
  "ten busy minutes in all regions cause no evacuation": {
    seconds: 600,
    rate: (t) => (t < 0 ? 20 : 60),
    latency: slows(8, ({ t }) => t >= 0),
    status: fails(0.06, ({ t }) => t >= 0),
    check: stays(),
  },
  "ten busy minutes in one region cause no evacuation": {
    seconds: 600,
    rate: (t) => (t < 0 ? 20 : 100),
    latency: slows(10, isSick),
    check: stays("surge"),
  },
  "a freeze of 3 s causes no evacuation": {
    seconds: 40,
    latency: (one, usualMs) => (isSick(one) && one.t < 3 ? (3 - one.t) * 1000 + usualMs : usualMs),
    check: stays(),
  },
  "a database failover causes no evacuation, although one region reconnects later": {
    seconds: 60,
    isDatabaseDown: (t) => 1 <= t && t < 8,
    status: fails(1, (one) => one.t >= 0 && one.t < (one.region === "west" ? 12 : 3)),
    check: stays(),
  },
  "a region that responds with 500 is not evacuated to one that responds with 401": {
    seconds: 40,
    status: (one) => (one.t < 0 ? 200 : one.region === "west" ? 500 : 401),
    check: stays(),
  },
  "a region that is twice as slow is not evacuated": {
    seconds: 60,
    latency: (one, usualMs) => (one.t < 0 ? usualMs : one.region === "west" ? 400 : 200),
    check: stays(),
  },
  "errors below the threshold that was set cause no evacuation": {
    seconds: 60,
    rules: { errorRate: 0.5 },
    status: fails(0.2, isSick),
    check: stays(),
  },
  "with traffic failover disabled, no request is sent to another region": {
    ...broken,
    rules: { enabled: false },
    check: (outcome) => assert.deepEqual([outcome.orders, elsewhere(outcome)], [[], []]),
  },
  "sovereignty blocks an evacuation": heldBy("sovereignty", { brakes: { isNeeded: true } }),
  "a lack of capacity blocks an evacuation": heldBy("capacity", {
    brakes: { shortage: "too small", percentMax: 0 },
  }),
  "an evacuated region blocks the evacuation of another": heldBy("other-region", {
    brakes: { otherRegion: { name: "north", isEvacuated: true } },
  }),
  "the hold-down blocks an evacuation": heldBy("hold-down", {
    brakes: { otherRegion: { name: "north", isEvacuated: false } },
  }),
  "the daily limit blocks an evacuation": heldBy("daily-limit", { brakes: { movesToday: 4 } }),
  "an operator's drain blocks an evacuation": heldBy("operator", { brakes: { operatorOrder: "stands" } }),
  "in mode approve, an evacuation waits for approval": heldBy("approval", { mode: "approve" }),
  "in mode advise, an evacuation is only recommended": heldBy("advice", { mode: "advise" }),
  "traffic returns in steps after the hold-down": {
    seconds: 200,
    status: fails(1, (one) => isSick(one) && one.t < 30),
    check({ orders }) {
      assert.deepEqual(
        orders.map(({ percent }) => percent),
        [100, 95, 75, 50, 0],
      );
      assert.ok((orders[1]?.t ?? 0) - (orders[0]?.t ?? 0) >= 120);
    },
  },
  "a region that keeps failing is retried with growing backoff, and under 1 % of requests fail": {
    seconds: 480,
    rate: () => 100,
    status: fails(0.2, isSick),
    check({ orders, requests }) {
      const starts = orders.filter(({ percent }) => percent === 95).map(({ t }) => t);
      assert.equal(starts.length, 2);
      assert.ok((starts[1] ?? 0) - (starts[0] ?? 0) >= 240);
      const late = requests.filter(({ t }) => t >= 10);
      assert.ok(late.filter(({ isBad }) => isBad).length < late.length / 100);
    },
  },
  "a region that was always slower gets its traffic back after errors": {
    seconds: 200,
    status: fails(1, (one) => isSick(one) && one.t < 30),
    latency: slows(10, ({ region }) => region === "west"),
    check: ({ orders }) =>
      assert.deepEqual(
        orders.map(({ percent }) => percent),
        [100, 95, 75, 50, 0],
      ),
  },
  "a region that stays slow does not get its traffic back": {
    seconds: 200,
    latency: slows(10, isSick),
    check: ({ orders }) =>
      assert.deepEqual(
        orders.map(({ percent }) => percent),
        [100, 95, 100],
      ),
  },
  "traffic returns early if the evacuated region recovers and the other region starts to fail": {
    seconds: 60,
    status: (one) => (one.t >= 0 && one.t >= 8 === (one.region !== "west") ? 500 : 200),
    check: ({ orders }) =>
      assert.deepEqual(
        orders.slice(0, 2).map(({ percent }) => percent),
        [100, 25],
      ),
  },
};
