/** Rules of control store recovery that the simulated disasters do not cover. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { DataStore } from "../../../src/core/model/topology.ts";
import {
  isContested,
  type Membership,
  nextMembership,
  type Recovery,
  recoveredLease,
} from "../../../src/features/store-recovery/decisions.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";
import { committedLease } from "../../core/parts/lease.ts";

function recovery(number: number, survivor: string): Recovery {
  return {
    schema: 1,
    id: `${number}-${survivor}`,
    number,
    host: survivor,
    survivors: [survivor],
    by: "",
    why: "",
    at: 0,
  };
}

test("RECOVERY-2: a host leaves its control store when it finds a newer or competing recovery, and never returns to an older one", () => {
  const member: Membership = { recovery: recovery(2, "west"), state: "member" };
  const excluded: Membership = { recovery: recovery(2, "east"), state: "excluded" };
  const cases = [
    [null, recovery(1, "west"), "surviving"],
    [null, recovery(1, "east"), "excluded"],
    [member, recovery(1, "east"), undefined],
    [member, recovery(2, "west"), undefined],
    [member, recovery(2, "east"), "excluded"],
    [excluded, recovery(2, "west"), undefined],
    [excluded, recovery(3, "west"), "surviving"],
    [excluded, { ...recovery(3, "west"), host: "east" }, "returning"],
  ] as const;
  for (const [current, found, state] of cases)
    assert.equal(nextMembership("west", current, found)?.state, state);
});

test("a competing recovery is a conflict for a host only if both recoveries list that host as a survivor", () => {
  const first = nextMembership("west", null, recovery(1, "west"));
  const rival = nextMembership("west", first, { ...recovery(1, "east"), survivors: ["west", "east"] });
  const lost = nextMembership("west", null, recovery(1, "east"));
  assert.deepEqual(
    [null, first, rival, lost].map((one) => isContested("west", one)),
    [false, false, true, false],
  );
});

test("RECOVERY-4: a second recovery has later epochs than the first, even without its lease", () => {
  const topology = topologyOf(plainShape);
  const epochOf = (number: number) =>
    recoveredLease(topology, topology.dataStores[0] as DataStore, null, recovery(number, "west")).epoch;
  assert.deepEqual([1, 2].map(epochOf), [1_000_000, 2_000_000]);
});

test("a recovered lease keeps a major upgrade once the new data has had a primary", () => {
  const topology = topologyOf(plainShape);
  const kept = (epoch: number) => {
    const before = { ...committedLease, cutover: { id: "upgrade", epoch, members: {}, intactSince: 0 } };
    return recoveredLease(topology, topology.dataStores[0]!, before, recovery(1, "west")).cutover?.id;
  };
  assert.equal(kept(committedLease.epoch - 1), "upgrade");
  assert.equal(kept(committedLease.epoch), undefined);
});
