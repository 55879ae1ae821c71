/**
 * Which lease profile fits a site's measured latencies, checked against the machine's timing and fixed
 * examples.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  attemptMs,
  rateCommit,
  rateDrift,
  rateElection,
  rateElections,
  rateFsync,
  rateLoopDelay,
  rateOffset,
  ratePeer,
  shortestFitting,
} from "../../../src/core/config/analysis/ratings.ts";
import { timing } from "../../../src/core/machine/timing.ts";
import { leaseProfiles } from "../../../src/core/model/profile.ts";

const { fast, balanced, cautious } = leaseProfiles;
const profile = fc.constantFrom(fast, balanced, cautious);
const kind = fc.constantFrom("embedded" as const, "etcd" as const);

test("an attempt lasts the machine's store timeout, and an etcd endpoint gets two thirds of it", () => {
  for (const each of Object.values(leaseProfiles)) {
    assert.equal(attemptMs(each, "embedded"), timing(each).storeTimeoutMs);
    assert.equal(attemptMs(each, "etcd"), Math.floor(timing(each).storeTimeoutMs * 0.65));
  }
  assert.deepEqual(
    [fast, balanced, cautious].map((each) => attemptMs(each, "etcd")),
    [276, 812, 2275],
  );
});

test("a commit latency that fits allows two renewal attempts before the freeze", async () => {
  await fc.assert(
    fc.property(profile, kind, fc.integer({ min: 0, max: 5000 }), (each, store, p99) => {
      const { fit } = rateCommit(each, store, p99);
      assert.equal(fit !== "problem", p99 <= attemptMs(each, store));
      if (fit !== "problem") assert.ok(each.renewMs + 2 * p99 <= each.freezeMs);
      if (fit === "ok") assert.ok(each.renewMs + 4 * p99 <= each.freezeMs);
    }),
  );
});

test("the advice names a profile that fits, or says that none does", async () => {
  await fc.assert(
    fc.property(kind, fc.integer({ min: 0, max: 5000 }), (store, p99) => {
      const best = shortestFitting(store, p99);
      if (best !== null) assert.equal(rateCommit(leaseProfiles[best], store, p99).fit, "ok");
      else assert.notEqual(rateCommit(cautious, store, p99).fit, "ok");
      const { fit, advice } = rateCommit(fast, store, p99);
      if (fit === "problem") assert.match(advice, best === null ? /no profile fits/ : new RegExp(best));
    }),
  );
  assert.deepEqual(
    [20, 138, 139, 455, 456, 1137, 1138].map((p99) => shortestFitting("etcd", p99)),
    ["fast", "fast", "fitted", "fitted", "cautious", "cautious", null],
  );
});

test("an etcd election plus one write is rated ok if it finishes before the primary freezes, and otherwise gets a warning", () => {
  const check = (each: typeof fast, electionMs: number, p99: number) => {
    const { fit, worstMs, advice } = rateElection(each, electionMs, p99);
    return [fit, worstMs, /other regions/.test(advice)];
  };
  assert.deepEqual(check(fast, 400, 50), ["ok", 850, false]);
  assert.deepEqual(check(fast, 401, 50), ["warning", 852, false]);
  assert.deepEqual(check(fast, 600, 50), ["warning", 1250, true]);
  assert.deepEqual(check(balanced, 1000, 100), ["ok", 2100, false]);
  assert.deepEqual(check(balanced, 1300, 100), ["warning", 2700, false]);
  assert.deepEqual(check(cautious, 3000, 500), ["ok", 6500, false]);
});

test("each rating changes at its documented threshold", () => {
  const table: readonly (readonly [string, string])[] = [
    [rateElections(0).fit, "ok"],
    [rateElections(1).fit, "warning"],
    [rateElections(2).fit, "problem"],
    [rateFsync(10).fit, "ok"],
    [rateFsync(10.1).fit, "warning"],
    [rateFsync(101).fit, "problem"],
    [rateLoopDelay(fast, 50).fit, "ok"],
    [rateLoopDelay(fast, 250).fit, "warning"],
    [rateLoopDelay(fast, 251).fit, "problem"],
    [rateLoopDelay(balanced, 251).fit, "warning"],
    [ratePeer(fast, 212).fit, "ok"],
    [ratePeer(fast, 425).fit, "warning"],
    [ratePeer(fast, 426).fit, "problem"],
    [rateOffset(-1000, 0).fit, "ok"],
    [rateOffset(-1500, 400).fit, "warning"],
    [rateDrift(fast, 0.0001, 0.005).fit, "ok"],
    [rateDrift(fast, 0.0001, 0.02).fit, "ok"],
    [rateDrift(fast, 0.015, 0.02).fit, "ok"],
    [rateDrift(fast, 0.025, 0.02).fit, "warning"],
    [rateDrift(fast, -0.02, 0.005).fit, "problem"],
  ];
  for (const [index, [found, expected]] of table.entries()) assert.equal(found, expected, `row ${index}`);
});
