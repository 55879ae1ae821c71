/** STORAGE-4 and STORAGE-5: when bad storage moves the primary, and what holds it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { delaysCommits, storageFinding } from "../../../src/core/decide/storage.ts";
import { decideMove, type MoveFacts } from "../../../src/core/decide/voluntary-move.ts";
import {
  defaultStoragePolicy as policy,
  type StorageReport,
} from "../../../src/core/model/database/storage.ts";
import type { MemberReport } from "../../../src/core/model/record.ts";
import type { DataStore } from "../../../src/core/model/topology.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";
import { committedLease } from "../parts/lease.ts";
import { reportOn } from "../parts/member.ts";

const { regions, dataStores } = topologyOf(plainShape);
const dataStore = dataStores[0] as DataStore;
const ok: StorageReport = { condition: "ok", syncMs: 2 };
const stalled: StorageReport = { condition: "stalled", syncMs: 2, waitingMs: 5000 };
const slow: StorageReport = { condition: "slow", syncMs: 900 };

function standbys(central: Partial<MemberReport>, east = central): Pick<MoveFacts, "reports"> {
  return {
    reports: new Map([
      ["pg-central", reportOn("c#1", { storage: ok, ...central })],
      ["pg-east", reportOn("e#1", { storage: ok, ...east })],
    ]),
  };
}

function decide(storage: StorageReport, more: Partial<MoveFacts>): string | undefined {
  const finding = storageFinding({ primary: "pg-west", storage, position: 100, policy });
  if (!finding) return undefined;
  const decision = decideMove(finding, {
    policy,
    mode: "auto",
    lease: committedLease,
    dataStore,
    regions,
    ...standbys({}),
    unsuited: new Set(),
    storeMs: new Map(),
    hasVotes: true,
    drained: new Set(),
    moves: [],
    isApproved: false,
    ...more,
  });
  if (decision.kind === "switch-over") return `to ${decision.to}`;
  return decision.kind === "hold" ? decision.code : decision.kind;
}

const movesAgo = (...ages: number[]) => ages.map((ageMs) => ({ cause: "slow", ageMs }) as const);
const cases: readonly (readonly [string, StorageReport, Partial<MoveFacts>, string | undefined])[] = [
  ["healthy storage", ok, {}, undefined],
  ["a stall", stalled, {}, "fail-over"],
  ["a stall with standbys that no longer stream", stalled, standbys({ streaming: false }), "fail-over"],
  ["a stall with slow standbys", stalled, standbys({ storage: slow }), "fail-over"],
  ["a stall everywhere", stalled, standbys({ storage: stalled }), "no-better-target"],
  ["a stall with standbys of 0.3.0", stalled, standbys({ storage: undefined }), "no-better-target"],
  ["a stall with one standby of 0.3.0", stalled, standbys({ storage: undefined }, {}), "fail-over"],
  [
    "a stall with damaged standbys",
    stalled,
    standbys({ damaged: { failures: 1, since: 0 } }),
    "no-better-target",
  ],
  [
    "a stall with a needed standby that cannot seal",
    stalled,
    standbys({}, { storage: stalled }),
    "no-takeover",
  ],
  [
    "an approved stall",
    stalled,
    { mode: "approve", moves: movesAgo(0, 0, 0), isApproved: true },
    "fail-over",
  ],
  [
    "an approved stall everywhere",
    stalled,
    { ...standbys({ storage: stalled }), isApproved: true },
    "no-better-target",
  ],
  ["a stall during the hold-down", stalled, { moves: movesAgo(599_000) }, "hold-down"],
  ["a stall after the hold-down", stalled, { moves: movesAgo(600_000) }, "fail-over"],
  [
    "a stall after a move for the network",
    stalled,
    { moves: [{ cause: "unusable", ageMs: 0 }] },
    "fail-over",
  ],
  ["slow storage", slow, {}, "to central"],
  ["slow storage with a drained region", slow, { drained: new Set(["central"]) }, "to east"],
  ["slow storage everywhere", slow, standbys({ storage: slow }), "no-better-target"],
  [
    "slow storage with standbys that are not much faster",
    slow,
    standbys({ storage: { ...ok, syncMs: 100 } }),
    "no-better-target",
  ],
  ["slow storage that has just recovered", { ...slow, syncMs: 100 }, {}, "no-better-target"],
];

for (const [name, own, more, expected] of cases)
  test(`${name}: ${expected ?? "no decision"}`, () => assert.equal(decide(own, more), expected));

test("commits stop waiting for a standby only if its storage is worse than the primary's", () => {
  assert.deepEqual(
    [stalled, slow, ok, undefined].map((standby) => delaysCommits(standby, ok, policy)),
    [true, true, false, false],
  );
  assert.equal(delaysCommits(slow, slow, policy), false);
  assert.equal(delaysCommits(slow, { ...ok, syncMs: 200 }, policy), false);
  assert.equal(delaysCommits(stalled, ok, { ...policy, onStall: false }), false);
});
