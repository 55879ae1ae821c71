/** Which rounds of random faults must keep the limits of availability. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { RegionLayout } from "../../../src/lab/layout.ts";
import { withAvailability } from "../../../src/lab/scenarios/availability.ts";
import { drawRound } from "../../../src/lab/scenarios/chaos.ts";
import type { Verdict } from "../../../src/lab/scenarios/verdict.ts";

const topology = { profile: "fitted", witness: false, replication: "synchronous", rpo: 1000 } as const;
const drawn = drawRound(() => 0.9, 1, topology, { delay: 0, jitter: 0, lossPercent: 0, rateMbit: 0 });
const member = {} as RegionLayout["member"];
const hosts = [
  { name: "west", member },
  { name: "west-b", neighbourOf: "west", member },
  { name: "east", member },
  { name: "north", member: null },
];

function missed(struck: string[], writeGapMs: number, failedNear: string, scenario = drawn) {
  const faults = struck.map((at) => ({ fault: "blackhole", at, after: 0, for: 40_000 }) as const);
  const requests = [{ kind: "read", place: `near ${failedNear}`, failure: "timeout" }] as const;
  const verdict = { met: true, checks: [], figures: { writeGapMs } } as unknown as Verdict;
  const { checks, met } = withAvailability(verdict, {
    scenario: { ...scenario, faults },
    hosts,
    primary: "west",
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

test("only the loss of the last remote asynchronous standby may hold writes", () => {
  const asynchronous = { ...drawn, topology: { ...topology, replication: "asynchronous" } } as const;
  assert.deepEqual(missed(["east"], 40_000, "east", asynchronous), []);
  assert.deepEqual(missed(["east"], 40_000, "east"), ["majority-write-gap"]);
  for (const host of ["west", "west-b", "north"])
    assert.deepEqual(missed([host], 40_000, host, asynchronous), ["majority-write-gap"]);
});
