/** When an edge that cannot serve withdraws from DNS and refuses connections. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  decideWithdrawal,
  hasLostMajority,
  isTurnToListen,
  noWithdrawal,
  type WithdrawalFacts,
} from "../../../../src/core/traffic/distance/withdrawal.ts";

const shop = { service: "shop", canServe: false, staleMaxMs: 0, requests: 0, successes: 0, active: 1 };
const [stays, leavesDns, refuses] = [
  [[], false],
  [["shop"], false],
  [["shop"], true],
];

function after(seconds: number, factsAt: (second: number) => Partial<WithdrawalFacts> = () => ({})) {
  let state = noWithdrawal;
  for (let second = 0; second <= seconds; second++) {
    const facts = {
      now: second * 1000,
      checks: [shop],
      servedElsewhere: new Set<string>(),
      isIsolated: true,
    };
    state = decideWithdrawal(state, { ...facts, ...factsAt(second) });
  }
  return [state.services, state.isRefusing];
}

test("an isolated edge refuses connections from five seconds to five minutes, or until it can serve", () => {
  assert.deepEqual([after(4), after(5), after(305)], [stays, refuses, leavesDns]);
  assert.deepEqual(
    after(9, (second) => ({ checks: [{ ...shop, canServe: second === 9 }] })),
    stays,
  );
});

test("an edge that is not isolated withdraws only if another region has been serving the service", () => {
  const servedFrom = (first: number) => (second: number) => ({
    isIsolated: false,
    servedElsewhere: new Set(first <= second ? ["shop"] : []),
  });
  assert.deepEqual(
    [0, 399, 401].map((first) => after(400, servedFrom(first))),
    [refuses, stays, stays],
  );
});

test("an edge keeps accepting connections while one service works, stale responses are allowed, or enough requests succeed", () => {
  assert.deepEqual(
    after(60, () => ({ checks: [shop, { ...shop, service: "blog", canServe: true }] })),
    leavesDns,
  );
  assert.deepEqual(
    after(59, () => ({ checks: [{ ...shop, staleMaxMs: 60_000 }] })),
    stays,
  );
  const succeeding = (ofTen: number) => (second: number) => ({
    checks: [{ ...shop, requests: 10 * second, successes: ofTen * second }],
  });
  assert.deepEqual([after(60, succeeding(8)), after(60, succeeding(6.6))], [stays, refuses]);
});

test("when all links fail, edges take turns so that one region always accepts connections, even if clocks differ by 0.2 s", () => {
  const regions = ["west", "central", "north"];
  const listening = Array.from({ length: 900 }, (_, step) =>
    regions.filter((own, at) => isTurnToListen(own, regions.toSpliced(at, 1), 1.8e12 + 10 * step + 100 * at)),
  );
  assert.ok(listening.every(({ length }) => 0 < length));
  assert.equal(listening.filter((some) => some.includes("west")).length, 330);
});

test("a service with almost no requests is withdrawn from DNS without refusing connections, and returns with its first success", () => {
  const quiet = (second: number) => ({
    checks: [
      {
        ...shop,
        active: Number(second % 10 === 9),
        requests: Math.floor((second + 1) / 10),
        successes: Math.floor(second / 10),
      },
    ],
  });
  assert.deepEqual(
    [9, 10, 119].map((seconds) => after(seconds, quiet)),
    [leavesDns, stays, stays],
  );
});

test("an edge counts as isolated if it lost contact with a majority of regions at about the same time", () => {
  /** The seconds of silence of each other region; null: its edge was stopped. */
  const isLost = (silences: readonly (number | null)[]) => {
    const links = silences.map((seconds, at) => ({
      region: `r${at}`,
      health: {
        roundTripsMs: seconds === null ? [] : [70],
        unanswered: 10 * (seconds ?? 0),
        holdDownProbes: 0,
      },
    }));
    return hasLostMajority(links, links);
  };
  for (const silences of [
    [5, 9],
    [5, null],
    [5, 5, 5, 900],
  ])
    assert.ok(isLost(silences), `${silences}`);
  for (const silences of [[5], [5, 0], [5, 900], [null, null], [5, 5, 900, 900]])
    assert.ok(!isLost(silences), `${silences}`);
});

test("a read-only edge keeps its users while it is isolated, and sends them to a region that is known to serve", () => {
  const readOnly = (elsewhere: readonly string[]) => (second: number) => ({
    checks: [{ ...shop, isReadOnly: true, requests: 10 * second, successes: 10 * second }],
    servedElsewhere: new Set(elsewhere),
  });
  assert.deepEqual([after(60, readOnly([])), after(60, readOnly(["shop"]))], [stays, refuses]);
});
