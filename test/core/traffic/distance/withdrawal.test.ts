/** When an edge sends its users away. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  decideWithdrawal,
  noWithdrawal,
  type WithdrawalFacts,
} from "../../../../src/core/traffic/distance/withdrawal.ts";

const shop = { service: "shop", canServe: false, staleMaxMs: 0, requests: 0, successes: 0 };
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

test("an edge that reaches other regions withdraws only while one of them serves", () => {
  const servedFrom = (first: number) => (second: number) => ({
    isIsolated: false,
    servedElsewhere: new Set(first <= second ? ["shop"] : []),
  });
  assert.deepEqual(
    [0, 399, 401].map((first) => after(400, servedFrom(first))),
    [refuses, stays, stays],
  );
});

test("a service that works or degrades here keeps its users", () => {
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
  assert.deepEqual([after(60, succeeding(8)), after(60, succeeding(2))], [stays, refuses]);
});
