/** The decision for each cause of a move, under each condition that may forbid it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decideStorage } from "../../../src/core/decide/storage.ts";
import { decideUsability, type Symptom } from "../../../src/core/decide/usability.ts";
import type { MoveDecision, MoveFacts } from "../../../src/core/decide/voluntary-move.ts";
import { defaultStoragePolicy as policy } from "../../../src/core/model/database/storage.ts";
import type { MemberReport } from "../../../src/core/model/record.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";
import { committedLease } from "../parts/lease.ts";
import { reportOn } from "../parts/member.ts";

const { regions, dataStores } = topologyOf(plainShape);
const dataStore = dataStores[0]!;
const hosts = ["west", "central", "east"];
const up = { "pg-central": "up", "pg-east": "up" } as const;
const reachability = {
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
  position: 100,
  ...standbys({}),
  hasVotes: true,
  drained: new Set(),
  unsuited: new Set(),
  storeMs: new Map(),
  moveAgesMs: [],
  isApproved: false,
};

const unusable = (symptom: Symptom) => (facts: MoveFacts) => decideUsability(symptom, reachability, facts, 0);
const causes: Readonly<Record<string, (facts: MoveFacts) => MoveDecision | null>> = {
  stalled: (facts) =>
    decideStorage({ ...facts, primaryStorage: { condition: "stalled", syncMs: 2, waitingMs: 5000 } }),
  slow: (facts) => decideStorage({ ...facts, primaryStorage: { condition: "slow", syncMs: 900 } }),
  "gate-dead": unusable({ kind: "gate-dead" }),
  "gate-down": unusable({ kind: "down", port: "gate", from }),
  "gate-flaps": unusable({ kind: "unstable", port: "gate", from }),
  "replication-down": unusable({ kind: "down", port: "replication", from }),
  "replication-flaps": unusable({ kind: "unstable", port: "replication", from }),
  "rpo-blocked": unusable({ kind: "rpo-blocked", from: ["east"] }),
  loss: unusable({ kind: "lossy", links }),
  "heavy-loss": unusable({ kind: "lossy", links: { ...links, isHeavy: true } }),
};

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
  "a move 1 s ago": { moveAgesMs: [1000] },
  "a move 1 min ago": { moveAgesMs: [60_000] },
  "three moves today": { moveAgesMs: [hour, 2 * hour, 3 * hour] },
  "the last primary was unusable": {
    lease: { ...committedLease, abandoned: { epoch: 2, unusableMs: 5000, successors: [] } },
  },
  "too few votes": { hasVotes: false },
  "a standby cannot seal": standbys({ state: "hung" }),
  "no standby is promotable": {
    dataStore: { ...dataStore, members: dataStore.members.map((one) => ({ ...one, promotable: false })) },
  },
  asynchronous,
  "asynchronous, a move 1 s ago": { ...asynchronous, moveAgesMs: [1000] },
  "asynchronous, a move 1 min ago": { ...asynchronous, moveAgesMs: [60_000] },
  "asynchronous, lagging": lagging,
  "asynchronous, lagging, approved": { ...lagging, isApproved: true },
};

/** `F`: failover. `S`: switchover. Otherwise why the primary stays, with `?` if an approval would start a failover. */
const table = `
                                | stalled          | slow             | gate-dead          | gate-down        | gate-flaps       | replication-down   | replication-flaps  | rpo-blocked      | loss             | heavy-loss
nothing forbids it              | F                | S                | F                  | F                | F                | F                  | F                  | S                | S                | F
mode approve                    | mode             | mode             | mode?              | mode?            | mode?            | mode?              | mode?              | mode             | mode             | mode
mode advise                     | mode             | mode             | mode?              | mode?            | mode?            | mode?              | mode?              | mode             | mode             | mode
mode approve, approved          | F                | mode             | F                  | F                | F                | F                  | F                  | mode             | mode             | mode
onStall is off                  | off              | S                | F                  | F                | F                | F                  | F                  | S                | S                | F
onSlow is off                   | F                | off              | F                  | F                | off?             | F                  | off?               | off              | off              | off
a move 1 s ago                  | hold-down        | hold-down        | F                  | F                | F                | F                  | F                  | hold-down        | hold-down        | F
a move 1 min ago                | hold-down        | hold-down        | F                  | F                | F                | F                  | F                  | S                | hold-down        | F
three moves today               | daily-limit      | daily-limit      | F                  | F                | F                | F                  | F                  | S                | daily-limit      | F
the last primary was unusable   | F                | S                | did-not-help?      | did-not-help?    | did-not-help?    | did-not-help?      | did-not-help?      | S                | S                | S
too few votes                   | no-takeover      | S                | F                  | F                | F                | F                  | F                  | S                | S                | F
a standby cannot seal           | no-takeover      | S                | no-takeover        | no-takeover      | no-takeover      | no-takeover        | no-takeover        | S                | S                | S
no standby is promotable        | no-better-target | no-better-target | no-better-target   | no-better-target | no-better-target | no-better-target   | no-better-target   | no-better-target | no-better-target | no-better-target
asynchronous                    | F                | S                | F                  | S                | S                | would-lose-writes? | would-lose-writes? | S                | S                | S
asynchronous, a move 1 s ago    | hold-down        | hold-down        | F                  | hold-down        | hold-down        | would-lose-writes? | would-lose-writes? | hold-down        | hold-down        | hold-down
asynchronous, a move 1 min ago  | hold-down        | hold-down        | F                  | S                | hold-down        | would-lose-writes? | would-lose-writes? | S                | hold-down        | hold-down
asynchronous, lagging           | no-better-target | S                | would-lose-writes? | S                | S                | would-lose-writes? | would-lose-writes? | S                | S                | S
asynchronous, lagging, approved | no-better-target | S                | F                  | S                | S                | F                  | F                  | S                | S                | S
`;

function cell(decision: MoveDecision | null): string {
  if (decision?.kind !== "hold") return decision?.kind === "fail-over" ? "F" : "S";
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
      Object.entries(causes).map(([cause, decide]) => [cause, cell(decide(facts))]),
      expected.map((text, index) => [header[index + 1], text]),
    );
  });
