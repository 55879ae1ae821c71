/** Which rounds of random faults must keep the limits of availability. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { withAvailability } from "../../../src/lab/scenarios/availability.ts";
import { drawRound } from "../../../src/lab/scenarios/chaos.ts";
import type { Verdict } from "../../../src/lab/scenarios/verdict.ts";

const topology = { profile: "fitted", witness: false, replication: "synchronous", rpo: 1000 } as const;
const drawn = drawRound(() => 0.9, 1, topology, { delay: 0, jitter: 0, lossPercent: 0, rateMbit: 0 });
const hosts = [
  { name: "west" },
  { name: "west-b", neighbourOf: "west" },
  { name: "east" },
  { name: "north" },
];

function missed(struck: string[], writeGapMs: number, failedNear: string) {
  const faults = struck.map((at) => ({ fault: "blackhole", at, after: 0, for: 40_000 }) as const);
  const requests = [{ kind: "read", place: `near ${failedNear}`, failure: "timeout" }] as const;
  const verdict = { met: true, checks: [], figures: { writeGapMs } } as unknown as Verdict;
  const { checks, met } = withAvailability(verdict, {
    scenario: { ...drawn, faults },
    hosts,
    struck,
    requests,
  });
  const ids = checks.filter((check) => !check.met).map(({ id }) => id);
  assert.equal(met, ids.length === 0);
  return ids;
}

test("with faults in one region, a long write gap or one failed request of another region fails the round", () => {
  assert.deepEqual(missed(["west"], 12_000, "west-b"), []);
  assert.deepEqual(missed(["west", "west-b"], 12_001, "east"), ["majority-write-gap", "majority-failed"]);
});

test("faults in two regions leave no healthy majority", () => {
  assert.deepEqual(missed(["west", "east"], 40_000, "north"), []);
});
