/** USABLE-1 to USABLE-4, for the evidence that the simulator does not produce. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { findSymptom, type PrimaryFacts, usabilityFinding } from "../../../src/core/decide/usability.ts";
import { decideMove, type MoveFacts } from "../../../src/core/decide/voluntary-move.ts";
import type { MemberPort, PortState } from "../../../src/core/model/database/reachability.ts";
import { defaultStoragePolicy as policy } from "../../../src/core/model/database/storage.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";
import { committedLease } from "../parts/lease.ts";
import { reportOn } from "../parts/member.ts";

const { regions, dataStores } = topologyOf(plainShape);
const dataStore = dataStores[0]!;
const hosts = ["west", "central", "east"];
const storage = { condition: "ok", syncMs: 2 } as const;

/** The state of one port of the primary, as each host sees it. */
function seen(port: MemberPort, ...states: PortState[]) {
  const report = (state: PortState) => ({
    epoch: 1,
    gate: {},
    replication: {},
    [port]: { "pg-west": state, "pg-east": "up" },
  });
  return { reports: new Map(states.map((state, index) => [hosts[index]!, report(state)])) };
}

function decide(evidence: Partial<PrimaryFacts>, more: Partial<MoveFacts> = {}) {
  const facts: PrimaryFacts = {
    voters: hosts.map((host) => [host]),
    reports: new Map(),
    primary: "pg-west",
    primaryHost: "west",
    hasUnresponsiveGate: false,
    lacksStandbys: false,
    rpoWaitsFor: [],
    hasWalBacklog: false,
    lossyLinks: undefined,
    ...evidence,
  };
  const symptom = findSymptom(facts);
  if (!symptom) return "usable";
  const move: MoveFacts = {
    policy,
    mode: "auto",
    lease: committedLease,
    dataStore,
    regions,
    reports: new Map([
      ["pg-central", reportOn("c#1", { storage })],
      ["pg-east", reportOn("e#1", { storage })],
    ]),
    hasVotes: true,
    drained: new Set(),
    unsuited: new Set(),
    storeMs: new Map(),
    moves: [],
    isApproved: false,
    ...more,
  };
  const decision = decideMove(usabilityFinding(symptom, facts, 100), move);
  if (decision.kind === "switch-over") return `to ${decision.to}`;
  return decision.kind === "hold" ? decision.code : decision.kind;
}

const lossy = {
  lossyLinks: {
    lostPercent: 15,
    clean: [
      { from: "central", to: "east" },
      { from: "east", to: "central" },
    ],
  },
};
const heavy = { lossyLinks: { ...lossy.lossyLinks, lostPercent: 30, isHeavy: true } };
const flapping = seen("gate", "up", "unstable", "down");
const dead = { hasUnresponsiveGate: true };
const cases: readonly (readonly [string, string, Partial<PrimaryFacts>, Partial<MoveFacts>?])[] = [
  ["heavy loss", "fail-over", heavy],
  ["heavy loss in mode approve", "mode", heavy, { mode: "approve" }],
  ["heavy loss with onSlow off", "off", heavy, { policy: { ...policy, onSlow: false } }],
  [
    "heavy loss and asynchronous replication",
    "to central",
    heavy,
    { dataStore: { ...dataStore, replication: "asynchronous" } },
  ],
  [
    "heavy loss, and an unpublished standby for the next primary",
    "fail-over",
    heavy,
    {
      lease: {
        ...committedLease,
        durable: { ...committedLease.durable, standbys: committedLease.durable.standbys.slice(0, 1) },
      },
    },
  ],
  ["lossy links", "to central", lossy],
  ["lossy links and a drained region", "to east", lossy, { drained: new Set(["central"]) }],
  ["lossy links during the hold-down", "hold-down", lossy, { moves: [{ cause: "slow", ageMs: 1000 }] }],
  ["lossy links in mode advise", "mode", lossy, { mode: "advise" }],
  [
    "lossy links that every commit must cross",
    "no-better-target",
    lossy,
    { dataStore: { ...dataStore, acknowledgements: 2 } },
  ],
  ["a gate that never started", "fail-over", dead],
  [
    "a dead gate, whatever the storage limits",
    "fail-over",
    dead,
    { moves: [{ cause: "slow", ageMs: 1000 }], policy: { ...policy, onSlow: false, onStall: false } },
  ],
  [
    "a dead gate and a silent published standby",
    "no-takeover",
    dead,
    { reports: new Map([["pg-east", reportOn("e#1", {})]]) },
  ],
  ["a gate that only its own agent cannot reach", "usable", seen("gate", "down", "up", "up")],
  ["interruptions", "fail-over", flapping],
  ["interruptions during a bulk write", "usable", { ...flapping, hasWalBacklog: true }],
  ["a blocked port over which standbys still stream", "usable", seen("replication", "up", "down", "down")],
  [
    "a postmaster that accepts no connection",
    "usable",
    { ...seen("replication", "down", "down", "down"), lacksStandbys: true },
  ],
];
for (const [name, expected, evidence, more] of cases)
  test(`${name}: ${expected}`, () => assert.equal(decide(evidence, more), expected));
