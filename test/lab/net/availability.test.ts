/** Which rounds of random faults must meet the availability limits, and which are exempt. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  exemptionChecks,
  withAvailability,
  withoutReadsOfLostOrders,
} from "../../../src/lab/scenarios/availability.ts";
import { drawRound } from "../../../src/lab/scenarios/chaos.ts";
import type { ScenarioFault } from "../../../src/lab/scenarios/scenario.ts";
import type { Verdict } from "../../../src/lab/scenarios/verdict.ts";

const topology = { profile: "fitted", witness: false, replication: "synchronous", rpo: 1000 } as const;
const drawn = drawRound(() => 0.9, 1, topology, { delay: 0, jitter: 0, lossPercent: 0, rateMbit: 0 });
const hosts = [
  { name: "west" },
  { name: "west-b", neighbourOf: "west" },
  { name: "east" },
  { name: "north" },
];
const lasting = { after: 0, for: 40_000 };
const lost = (at: string): ScenarioFault => ({ fault: "blackhole", at, ...lasting });
const replicationCut: ScenarioFault = { fault: "replication-cut", at: "west", ...lasting };
const storeKill: ScenarioFault = { fault: "store-kill", ...lasting };
const both = ["majority-write-gap", "majority-failed"];

/** The exemption and the missed checks of a round in which writes paused, and `count` requests failed. */
function judged(
  faults: ScenarioFault[],
  {
    replication = "synchronous",
    writeGapMs = 40_000,
    near = "north",
    kind = "read",
    count = 1,
  }: Outcome = {},
) {
  const verdict = { met: true, checks: [], figures: { writeGapMs } } as unknown as Verdict;
  const { checks, met, exemption } = withAvailability(verdict, {
    scenario: { ...drawn, topology: { ...topology, replication }, faults },
    hosts,
    primary: "west",
    struck: faults.flatMap((fault) => ("at" in fault ? fault.at : [])),
    requests: Array.from({ length: count }, () => ({ kind, place: `near ${near}`, failure: "timeout" })),
  });
  const ids = checks.filter((check) => !check.met).map(({ id }) => id);
  assert.equal(met, ids.length === 0);
  return exemption ? [exemption, ...ids] : ids;
}

interface Outcome {
  readonly replication?: (typeof drawn)["topology"]["replication"];
  readonly writeGapMs?: number;
  readonly near?: string;
  readonly kind?: "read" | "order";
  readonly count?: number;
}

test("with faults in only one region, a round fails on a long write gap, or on one failed request from another region", () => {
  assert.deepEqual(judged([lost("west")], { writeGapMs: 12_000, near: "west-b" }), []);
  assert.deepEqual(judged([lost("west"), lost("west-b")], { writeGapMs: 12_001, near: "east" }), both);
});

test("a round with faults in two regions, or with one during an etcd outage, is exempt because no majority is healthy", () => {
  assert.deepEqual(judged([lost("west"), lost("east")]), ["no-majority"]);
  assert.deepEqual(judged([lost("west"), storeKill]), ["no-majority"]);
});

test("the availability limits apply in every layout to a lost remote standby, blocked replication and an etcd outage", () => {
  const faults: ScenarioFault[] = [lost("east"), replicationCut, storeKill];
  for (const replication of ["synchronous", "asynchronous", "zones"] as const)
    assert.deepEqual(
      faults.map((fault) => judged([fault], { replication })),
      [both, both, both],
    );
});

test("if the primary is lost while asynchronous standbys lag, failed writes are tolerated, but failed reads are not", () => {
  const faults = [replicationCut, lost("west")];
  for (const replication of ["asynchronous", "zones"] as const) {
    assert.deepEqual(judged(faults, { replication, kind: "order", count: 1000 }), ["may-hold-writes"]);
    assert.deepEqual(judged(faults, { replication, count: 1000 }), ["may-hold-writes", "majority-failed"]);
  }
  assert.deepEqual(judged(faults, { kind: "order", count: 1000 }), both);
  const lossy: ScenarioFault[] = [{ fault: "loss", at: "west", percent: 20, ...lasting }, lost("west")];
  assert.deepEqual(judged(lossy, { replication: "asynchronous", kind: "order", count: 1000 }), both);
});

test("a run fails if too many of its rounds were exempt", () => {
  const missed = (exemption: Verdict["exemption"], count: number) =>
    exemptionChecks(Array.from({ length: 40 }, (_, round) => (round < count ? { exemption } : {}) as Verdict))
      .filter(({ met }) => !met)
      .map(({ id }) => id);
  assert.deepEqual([missed("no-majority", 16), missed("no-majority", 17)], [[], ["no-majority"]]);
  assert.deepEqual([missed("may-hold-writes", 8), missed("may-hold-writes", 9)], [[], ["may-hold-writes"]]);
});

test("a 404 counts as a failed request, unless its order was acknowledged and then lost", () => {
  const requests = [{ id: "kept" }, { id: "lost" }, null, null, null].map((receipt, number) => ({
    number,
    receipt,
  }));
  const notFound = { 2: "/orders/kept", 3: "/orders/lost", 4: "/orders?limit=10" };
  const counted = withoutReadsOfLostOrders(
    { requests, notFound } as never,
    { orders: [{ id: "kept" }] } as never,
  );
  assert.deepEqual(
    counted.map(({ number }) => number),
    [0, 1, 2, 4],
  );
});
