/** The decision for each cause of a move, under each condition that may forbid it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { fullDiskFinding, storageFinding } from "../../../src/core/decide/storage.ts";
import { type PrimaryFacts, type Symptom, usabilityFinding } from "../../../src/core/decide/usability.ts";
import {
  chooseMove,
  decideMove,
  type Finding,
  type MoveFacts,
} from "../../../src/core/decide/voluntary-move.ts";
import { probationMs } from "../../../src/core/model/database/reachability.ts";
import {
  defaultStoragePolicy as policy,
  type StorageReport,
} from "../../../src/core/model/database/storage.ts";
import type { MemberReport } from "../../../src/core/model/record.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";
import { committedLease } from "../parts/lease.ts";
import { reportOn } from "../parts/member.ts";

const { regions, dataStores } = topologyOf(plainShape);
const dataStore = dataStores[0]!;
const hosts = ["west", "central", "east"];
const up = { "pg-central": "up", "pg-east": "up" } as const;
const primary: PrimaryFacts = {
  primary: "pg-west",
  primaryHost: "west",
  hasUnresponsiveGate: false,
  lacksStandbys: false,
  rpoWaitsFor: [],
  hasWalBacklog: false,
  lossyLinks: undefined,
  voters: hosts.map((host) => [host]),
  reports: new Map(hosts.map((host) => [host, { epoch: 3, gate: up, replication: up }])),
};
const from = ["central", "east"];
const links = { lostPercent: 15, clean: [{ from: "central", to: "east" }] };

function standbys(east: Partial<MemberReport>, central: Partial<MemberReport> = {}) {
  const storage = { condition: "ok", syncMs: 2 } as const;
  const reports = new Map([
    ["pg-central", reportOn("c#1", { storage, ...central })],
    ["pg-east", reportOn("e#1", { storage, ...east })],
  ]);
  return { reports };
}

const healthy: MoveFacts = {
  policy,
  mode: "auto",
  lease: committedLease,
  dataStore,
  regions,
  ...standbys({}),
  hasVotes: true,
  drained: new Set(),
  unsuited: new Set(),
  storeMs: new Map(),
  moves: [],
  isApproved: false,
};

const unusable = (symptom: Symptom) => usabilityFinding(symptom, primary, 100);
const badStorage = (storage: StorageReport) =>
  storageFinding({ primary: "pg-west", storage, position: 100, policy })!;
const causes = {
  "disk-full": fullDiskFinding("pg-west"),
  stalled: badStorage({ condition: "stalled", syncMs: 2, waitingMs: 5000 }),
  slow: badStorage({ condition: "slow", syncMs: 900 }),
  "gate-dead": unusable({ kind: "gate-dead" }),
  "gate-down": unusable({ kind: "down", port: "gate", from }),
  "gate-flaps": unusable({ kind: "unstable", port: "gate", from }),
  "replication-down": unusable({ kind: "down", port: "replication", from }),
  "replication-flaps": unusable({ kind: "unstable", port: "replication", from }),
  "rpo-blocked": unusable({ kind: "rpo-blocked", from: ["east"] }),
  loss: unusable({ kind: "lossy", links }),
  "heavy-loss": unusable({ kind: "lossy", links: { ...links, isHeavy: true } }),
};

const movesAgo = (...ages: number[]) => ages.map((ageMs) => ({ cause: "slow", ageMs }) as const);
const hour = 3_600_000;
const asynchronous = { dataStore: { ...dataStore, replication: "asynchronous" } } as const;
const lagging = { ...asynchronous, ...standbys({ position: 99 }, { position: 99 }) };
const conditions: Readonly<Record<string, Partial<MoveFacts>>> = {
  "nothing forbids it": {},
  "mode approve": { mode: "approve" },
  "mode advise": { mode: "advise" },
  "mode approve, approved": { mode: "approve", isApproved: true },
  "onStall is off": { policy: { ...policy, onStall: false } },
  "onSlow is off": { policy: { ...policy, onSlow: false } },
  "a move 1 s ago": { moves: movesAgo(1000) },
  "a move 1 min ago": { moves: movesAgo(60_000) },
  "three moves today": { moves: movesAgo(hour, 2 * hour, 3 * hour) },
  "the last primary was unusable": {
    lease: { ...committedLease, abandoned: { epoch: 2, unusableMs: 5000, successors: [] } },
  },
  "too few votes": { hasVotes: false },
  "a standby cannot seal": standbys({ state: "hung" }),
  "no standby is promotable": {
    dataStore: { ...dataStore, members: dataStore.members.map((one) => ({ ...one, promotable: false })) },
  },
  asynchronous,
  "asynchronous, a move 1 s ago": { ...asynchronous, moves: movesAgo(1000) },
  "asynchronous, a move 1 min ago": { ...asynchronous, moves: movesAgo(60_000) },
  "asynchronous, lagging": lagging,
  "asynchronous, lagging, approved": { ...lagging, isApproved: true },
};

/** `F`: failover. `S`: switchover. Otherwise why the primary stays, with `?` if an approval would start a failover. */
const table = `
                                | disk-full          | stalled            | slow             | gate-dead          | gate-down        | gate-flaps       | replication-down   | replication-flaps  | rpo-blocked      | loss             | heavy-loss
nothing forbids it              | F                  | F                  | S                | F                  | F                | F                | F                  | F                  | S                | S                | F
mode approve                    | mode?              | mode?              | mode             | mode?              | mode?            | mode?            | mode?              | mode?              | mode             | mode             | mode
mode advise                     | mode?              | mode?              | mode             | mode?              | mode?            | mode?            | mode?              | mode?              | mode             | mode             | mode
mode approve, approved          | F                  | F                  | mode             | F                  | F                | F                | F                  | F                  | mode             | mode             | mode
onStall is off                  | F                  | off?               | S                | F                  | F                | F                | F                  | F                  | S                | S                | F
onSlow is off                   | F                  | F                  | off              | F                  | F                | off?             | F                  | off?               | off              | off              | off
a move 1 s ago                  | F                  | hold-down?         | hold-down        | F                  | F                | F                | F                  | F                  | hold-down        | hold-down        | F
a move 1 min ago                | F                  | hold-down?         | hold-down        | F                  | F                | F                | F                  | F                  | S                | hold-down        | F
three moves today               | F                  | daily-limit?       | daily-limit      | F                  | F                | F                | F                  | F                  | S                | daily-limit      | F
the last primary was unusable   | F                  | F                  | S                | did-not-help?      | did-not-help?    | did-not-help?    | did-not-help?      | did-not-help?      | S                | S                | S
too few votes                   | F                  | no-takeover        | S                | F                  | F                | F                | F                  | F                  | S                | S                | F
a standby cannot seal           | no-takeover        | no-takeover        | S                | no-takeover        | no-takeover      | no-takeover      | no-takeover        | no-takeover        | S                | S                | S
no standby is promotable        | no-better-target   | no-better-target   | no-better-target | no-better-target   | no-better-target | no-better-target | no-better-target   | no-better-target   | no-better-target | no-better-target | no-better-target
asynchronous                    | would-lose-writes? | F                  | S                | F                  | S                | S                | would-lose-writes? | would-lose-writes? | S                | S                | S
asynchronous, a move 1 s ago    | would-lose-writes? | hold-down?         | hold-down        | F                  | hold-down        | hold-down        | would-lose-writes? | would-lose-writes? | hold-down        | hold-down        | hold-down
asynchronous, a move 1 min ago  | would-lose-writes? | hold-down?         | hold-down        | F                  | S                | hold-down        | would-lose-writes? | would-lose-writes? | S                | hold-down        | hold-down
asynchronous, lagging           | would-lose-writes? | would-lose-writes? | S                | would-lose-writes? | S                | S                | would-lose-writes? | would-lose-writes? | S                | S                | S
asynchronous, lagging, approved | F                  | F                  | S                | F                  | S                | S                | F                  | F                  | S                | S                | S
`;

function cell(finding: Finding, facts: MoveFacts): string {
  const hasLastMoveHelped = facts.moves.every(({ ageMs }) => probationMs <= ageMs);
  const decision = decideMove({ ...finding, hasLastMoveHelped }, facts);
  if (decision.kind !== "hold") return decision.kind === "fail-over" ? "F" : "S";
  return `${decision.code}${decision.awaitsApproval ? "?" : ""}`;
}

const [header = [], ...rows] = table
  .trim()
  .split("\n")
  .map((line) => line.split("|").map((text) => text.trim()));

test("the table covers every cause and condition", () => {
  assert.deepEqual(header.slice(1), Object.keys(causes));
  assert.deepEqual(
    rows.map(([name]) => name),
    Object.keys(conditions),
  );
});

for (const [name = "", ...expected] of rows)
  test(`the decision for each cause: ${name}`, () => {
    const facts = { ...healthy, ...conditions[name] };
    assert.deepEqual(
      Object.values(causes).map((finding) => [finding.cause, cell(finding, facts)]),
      expected.map((text, index) => [header[index + 1], text]),
    );
  });

test("of several faults, one that allows moving the primary goes before one that does not, and then the most serious is chosen", () => {
  const chosen = (findings: Finding[], more: Partial<MoveFacts>) =>
    chooseMove(findings, { ...healthy, ...more })?.cause;
  assert.equal(chosen([causes.slow, causes.stalled], {}), "stalled");
  assert.equal(chosen([causes.stalled, causes.loss], { hasVotes: false }), "loss");
  assert.equal(chosen([causes.loss, causes.stalled], { mode: "approve" }), "stalled");
  assert.equal(chosen([], {}), undefined);
});
