/** Which member replaces a slow leader of the control store. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { successorOfSlowLeader } from "../../../src/core/model/database/store-leader.ts";

const cases = [
  ["a slow leader hands over to the third region", [900, 1, 70], 70],
  ["a distant leader stays", [300, 1, 70], undefined],
  ["an agent in the slow region moves nothing", [900, 1, 900], undefined],
  ["a leader that the majority needs stays", [900, 1, Number.POSITIVE_INFINITY], undefined],
] as const;
for (const [name, roundTripsMs, expected] of cases)
  test(name, () => {
    const members = roundTripsMs.map((roundTripMs, index) => ({ isLeader: index === 0, roundTripMs }));
    assert.equal(successorOfSlowLeader(members)?.roundTripMs, expected);
  });
