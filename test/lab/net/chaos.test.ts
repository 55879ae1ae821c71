/** Random chaos rounds: deterministic per seed, covering every kind of fault, each with a finite duration. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { seededRandom } from "../../../src/core/model/primitives/random.ts";
import {
  drawRound,
  faultsAtPrimary,
  withHostStartTime,
  withRewindTime,
} from "../../../src/lab/scenarios/chaos.ts";

const topology = { profile: "balanced", witness: false, replication: "synchronous", rpo: 1000 } as const;
const links = { delay: 0, jitter: 0, lossPercent: 0, rateMbit: 0 };

function rounds(seed: number, count: number) {
  const chance = seededRandom(seed, "faults");
  return Array.from({ length: count }, (_, n) => drawRound(chance, n + 1, topology, links));
}

test("the same seed draws the same rounds, another seed draws others", () => {
  assert.deepEqual(rounds(7, 50), rounds(7, 50));
  assert.notDeepEqual(rounds(7, 50), rounds(8, 50));
});

test("every fault has a finite duration, some of 40 s, and the allowed write gap covers the last one", () => {
  const drawn = rounds(1, 500);
  for (const { faults, expect } of drawn)
    for (const fault of faults) {
      assert.ok(fault.for >= 500 && fault.for <= 40_000, `${fault.fault} for ${fault.for} ms`);
      assert.ok(expect.writeGapMax > fault.after + fault.for);
    }
  assert.equal(new Set(drawn.flatMap(({ faults }) => faults.map(({ fault }) => fault))).size, 16);
  assert.ok(drawn.some(({ faults }) => faults[0]?.for === 40_000));
  assert.ok(drawn.some(({ faults }) => faults.length === 3));
});

test("no fault targets the etcd leader while all etcd members are down", () => {
  const together = rounds(25, 5000).filter(({ faults }) =>
    faults.some(({ fault }) => fault === "store-kill"),
  );
  assert.ok(together.some(({ faults }) => faults.length === 2));
  assert.deepEqual(
    together.filter(({ faults }) =>
      faults.some(
        (fault) => fault.fault === "etcd-leader-moved" || ("at" in fault && fault.at === "etcd-leader"),
      ),
    ),
    [],
  );
});

test("the second of two network faults finishes no earlier than the first, because they may affect the same packets", () => {
  const ofNetwork = [
    "blackhole",
    "cut-in",
    "cut-out",
    "link",
    "replication-cut",
    "gate-cut",
    "flap",
    "loss",
    "clients-cut",
  ];
  const pairs = rounds(3, 3000)
    .map(({ faults }) => faults)
    .filter((faults) => faults.length === 2 && faults.every(({ fault }) => ofNetwork.includes(fault)));
  assert.ok(100 < pairs.length);
  for (const pair of pairs) {
    const [first = 0, second = 0] = pair.map((fault) => fault.after + fault.for);
    assert.ok(first <= second, JSON.stringify(pair));
  }
});

test("with --installed, faults also kill whole regions and the witness, and never target a process that a host may lack", () => {
  const chance = seededRandom(1, "faults");
  const faults = Array.from(
    { length: 3000 },
    (_, n) => drawRound(chance, n, topology, links, true).faults,
  ).flat();
  const placesOf = (target: string) =>
    new Set(
      faults.flatMap((one) =>
        "at" in one && ("process" in one ? one.process : one.fault) === target ? one.at : [],
      ),
    );
  assert.ok(placesOf("region-kill").has("eu-west-b") && placesOf("region-kill").has("witness"));
  assert.deepEqual(placesOf("service"), new Set(["eu-west", "eu-central"]));
  assert.deepEqual(placesOf("etcd"), new Set(["eu-west", "eu-central", "eu-north", "etcd-leader"]));
  for (const target of ["postgres", "fencer", "primary-crash"])
    assert.deepEqual(placesOf(target), new Set(["primary", "standby", "other-standby"]));
  const operations = faults.flatMap((one) => (one.fault === "request" ? one.kind : []));
  assert.deepEqual(new Set(operations), new Set(["switchover", "failback", "restart"]));
});

test("a round gets the time to copy the WAL only if the lab limits the rate", () => {
  const limitAt = (delay: number) =>
    withRewindTime(
      drawRound(() => 0.9, 1, topology, { ...links, delay }),
      330e6,
    ).expect.wholeWithin;
  assert.deepEqual([limitAt(0), limitAt(35)], [120_000, 285_000]);
});

test("the time that a killed host takes to start is added to the write gap, up to a minute", () => {
  const round = drawRound(() => 0.9, 1, topology, links);
  const addedMs = (fault: "region-kill" | "blackhole", lastedMs: number) => {
    const faults = [{ fault, at: "primary", after: 1000, for: 2000 }];
    return withHostStartTime({ ...round, faults }, lastedMs).expect.writeGapMax - round.expect.writeGapMax;
  };
  assert.deepEqual(
    [2000, 43_000, 180_000].map((lastedMs) => addedMs("region-kill", lastedMs)),
    [0, 40_000, 60_000],
  );
  assert.equal(addedMs("blackhole", 43_000), 0);
});

test("three runs with different seeds together strike the primary with each of its 21 faults", () => {
  const firsts = [1, 2, 3].flatMap((part) => {
    const chance = seededRandom(part, "faults");
    return faultsAtPrimary(chance, part, 3).map(
      (given) => drawRound(chance, 1, topology, links, true, given).faults[0],
    );
  });
  assert.ok(firsts.every((fault) => fault && "at" in fault && fault.at === "primary"));
  assert.equal(new Set(firsts.map((fault) => JSON.stringify({ ...fault, for: 0 }))).size, 21);
});
