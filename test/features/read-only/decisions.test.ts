/** When read-only service begins and ends, and which data it may use. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { openStoredFreshness } from "../../../src/agent/process/stored-freshness.ts";
import { type DataStoreState, initialState } from "../../../src/core/machine/state.ts";
import type { MemberInspection } from "../../../src/core/model/inspection.ts";
import { observeOutage, startWatch, usableUntil } from "../../../src/features/read-only/decisions.ts";
import { plainShape, storeName, topologyOf } from "../../../src/sim/shapes.ts";
import { folder } from "../../edge/parts/edges.ts";

const topology = topologyOf(plainShape);
const initial = initialState({ self: "central", boot: "", topology, at: 0 }).dataStores[
  storeName
] as DataStoreState;
const standby: DataStoreState = {
  ...initial,
  dataStore: { ...initial.dataStore, readOnlyFallback: { maxAgeMs: 60_000 } },
  local: { ...initial.local, inspection: { state: "standby", incarnation: "a" } as MemberInspection },
};
const approval = { because: standby.waitReason, decision: { kind: "approval", awaits: [] } } as const;

type Round = Partial<DataStoreState> & { readonly lastStoreWriteAt?: number; readonly isGateOpen?: boolean };

/** The first letter of the phase in each second after the last renewal. */
function phases(roundAt: (now: number) => Round): string {
  let watch = startWatch(-1000, null);
  return Array.from({ length: 17 }, (_, second) => {
    const now = second * 1000;
    const { lastStoreWriteAt = 0, isGateOpen = false, ...store } = roundAt(now);
    const state = { topology, lastStoreWriteAt, storeLoaded: true };
    watch = observeOutage(watch, { now, state, store: { ...standby, ...store }, isGateOpen, replayedAt: 0 });
    return watch.phase[0];
  }).join("");
}

const cases: readonly (readonly [string, string, (now: number) => Round])[] = [
  ["without a majority, read-only service begins after 7 s", "nnnnnpprrrrrrrrrr", () => ({})],
  [
    "during a failover, read-only service begins after 15 s",
    "nnnnnnnnnnnnnnnrr",
    (now) => ({ lastStoreWriteAt: now }),
  ],
  [
    "while a failover waits for an operator, read-only service begins after 7 s",
    "nnnnnnnrrrrrrrrrr",
    (now) => ({ lastStoreWriteAt: now, pendingDecision: approval }),
  ],
  [
    "a brief wait for an operator does not start read-only service early",
    "nnnnnnnnnnnnnnnrr",
    (now) => ({ lastStoreWriteAt: now, pendingDecision: now === 8000 ? approval : undefined }),
  ],
  [
    "read-only service does not begin while the primary keeps serving without the control store",
    "nnnnnnnnnnnnnnnnn",
    () => ({ isGateOpen: true }),
  ],
  [
    "a late renewal of the old lease does not stop read-only service",
    "nnnnnpprrrrrrrrrr",
    (now) => (now < 9000 ? {} : { lastStoreWriteAt: now, lastRenewalSeenAt: 9000 }),
  ],
  [
    "read-only service does not begin for a new data store",
    "nnnnnnnnnnnnnnnnn",
    () => ({ local: initial.local }),
  ],
  [
    "read-only service stops when lease renewals resume",
    "nnnnnpprrrnnnnnnn",
    (now) => (now < 9000 ? {} : { lastStoreWriteAt: now, lastRenewalSeenAt: now }),
  ],
];
for (const [name, expected, roundAt] of cases)
  test(`READONLY-2: ${name}`, () => assert.equal(phases(roundAt), expected));

test("READONLY-3: a standby's data is served only if its age is known, and only until it is maxAge old", () => {
  const known = [{ incarnation: "a", at: 500 }, { incarnation: "b", at: 500 }, null];
  assert.deepEqual(
    known.map((freshness) => usableUntil(startWatch(0, freshness), standby)),
    [60_500, Number.NEGATIVE_INFINITY, Number.NEGATIVE_INFINITY],
  );
});

test("the stored age of a standby's data survives a reboot, unless the clock went back", async () => {
  using state = folder();
  const open = (now: number, wall: number) =>
    openStoredFreshness(state.path, { now: () => now, wall: () => wall });
  assert.equal(open(0, 0).read("pg"), null);
  await open(9000, 100_000).write("pg", { incarnation: "a", at: 8000 });
  assert.deepEqual(open(0, 130_000).read("pg"), { incarnation: "a", at: -31_000 });
  assert.equal(open(0, 50_000).read("pg"), null);
});
