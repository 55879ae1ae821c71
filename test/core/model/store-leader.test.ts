/** Which member replaces a slow leader of the control store. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { successorOfSlowLeader } from "../../../src/core/model/database/store-leader.ts";

const cases = [
  ["a slow etcd leader is replaced by the farthest member of the nearest majority", [900, 1, 70], 70],
  ["an etcd leader with a round trip of 300 ms is not replaced", [300, 1, 70], undefined],
  [
    "an agent whose round trips to all other regions are slow does not replace the etcd leader",
    [900, 1, 900],
    undefined,
  ],
  [
    "a slow etcd leader is not replaced if the faster members are not a majority",
    [900, 1, Number.POSITIVE_INFINITY],
    undefined,
  ],
] as const;
for (const [name, roundTripsMs, expected] of cases)
  test(name, () => {
    const members = roundTripsMs.map((roundTripMs, index) => ({ isLeader: index === 0, roundTripMs }));
    assert.equal(successorOfSlowLeader(members)?.roundTripMs, expected);
  });
