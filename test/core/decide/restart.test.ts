/** Which member restarts next in a rolling restart. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { minimumSettingsFor } from "../../../src/core/decide/hot-standby-settings.ts";
import {
  decideRestart,
  describeSkipped,
  type RestartFacts,
  withMemberRestart,
} from "../../../src/core/decide/restart.ts";
import type { PendingSetting } from "../../../src/core/model/database/postgres.ts";
import type { LeaseRecord, MemberReport } from "../../../src/core/model/record.ts";
import type { DataStore } from "../../../src/core/model/topology.ts";

const names = ["pg-west", "pg-central", "pg-east"];
const dataStore = {
  name: "orders-db",
  replication: "synchronous",
  acknowledgements: 1,
  members: names.map((name) => ({ name })),
} as unknown as DataStore;
const lease = {
  epoch: 7,
  holder: "pg-west",
  durable: { standbys: names.slice(1).map((member) => ({ member, incarnation: member })) },
} as unknown as LeaseRecord;

function facts(
  change: {
    readonly done?: readonly string[];
    readonly away?: readonly string[];
    readonly pending?: Readonly<Record<string, readonly PendingSetting[]>>;
    readonly canHandOver?: boolean;
    readonly acknowledgements?: number;
    /** Members without a report. */
    readonly gone?: readonly string[];
    /** Members that have restarted, listed once per restart. */
    readonly members?: readonly string[];
    /** Current and wanted `max_connections`, by member. */
    readonly connections?: Readonly<Record<string, readonly [number, number]>>;
  } = {},
): RestartFacts {
  const {
    done = [],
    away = [],
    pending = {},
    canHandOver = true,
    acknowledgements = 1,
    gone = [],
    members = names,
    connections = {},
  } = change;
  const report = (name: string) => {
    const state = name === "pg-west" ? "primary" : away.includes(name) ? "stopped" : "standby";
    const [has, wants] = connections[name] ?? [];
    const coupled = has !== undefined &&
      wants !== undefined && {
        coupled: { has: { max_connections: has }, wants: { max_connections: wants } },
      };
    return {
      state,
      streaming: state === "standby",
      epoch: 7,
      pending: pending[name],
      ...coupled,
    } as unknown as MemberReport;
  };
  return {
    dataStore: { ...dataStore, acknowledgements },
    lease,
    reports: new Map(names.filter((name) => !gone.includes(name)).map((name) => [name, report(name)])),
    progress: { members, done, turn: null },
    canHandOver,
    isWarmedUp: true,
  };
}

const pendingConnections = (is: string, will: string) => [{ name: "max_connections", is, will }];

test("standbys restart first, one at a time, and the primary switches over last", () => {
  const turns = [[], ["pg-central"], ["pg-central", "pg-east"]].map((done) => decideRestart(facts({ done })));
  assert.deepEqual(turns, [
    { kind: "restart", next: { member: "pg-central", how: "start" } },
    { kind: "restart", next: { member: "pg-east", how: "start" } },
    { kind: "restart", next: { member: "pg-west", how: "hand-over" } },
  ]);
  assert.deepEqual(decideRestart(facts({ done: names })), { kind: "finished" });
});

test("the primary restarts in place if no standby can take over", () => {
  assert.deepEqual(decideRestart(facts({ done: ["pg-central", "pg-east"], canHandOver: false })), {
    kind: "restart",
    next: { member: "pg-west", how: "in-place" },
  });
});

test("lowering a coupled setting restarts the primary first and in place; raising one does not (RESTART-2)", () => {
  const first = (pending: readonly PendingSetting[]) => {
    const decision = decideRestart(facts({ pending: { "pg-west": pending } }));
    return decision.kind === "restart" ? `${decision.next.how} ${decision.next.member}` : decision.kind;
  };
  assert.equal(first(pendingConnections("300", "100")), "in-place pg-west");
  assert.equal(first(pendingConnections("100", "300")), "start pg-central");
  assert.equal(first([{ name: "shared_buffers", is: "300", will: "100" }]), "start pg-central");
});

test("the next restart waits until the previous standby streams again", () => {
  const decision = decideRestart(facts({ done: ["pg-central"], away: ["pg-central"], acknowledgements: 0 }));
  assert.ok(decision.kind === "wait");
  assert.match(decision.because, /pg-central has not come back yet: it is stopped/);
});

test("a restart that would break the commit quorum waits for a standby that may return soon (RESTART-1)", () => {
  const decision = decideRestart(facts({ away: ["pg-east"] }));
  assert.ok(decision.kind === "wait");
  assert.match(decision.because, /without pg-central only 0 of the 1 standbys .* because pg-east is stopped/);
  const late = facts();
  const old = { ...late.reports.get("pg-east"), state: "primary", epoch: 6 } as MemberReport;
  const afterFailover = decideRestart({ ...late, reports: new Map([...late.reports, ["pg-east", old]]) });
  assert.ok(afterFailover.kind === "wait");
  assert.match(afterFailover.because, /because pg-east is not a standby of the new primary yet/);
  const gone = decideRestart({
    ...late,
    reports: new Map([...late.reports].filter(([name]) => name !== "pg-east")),
  });
  assert.ok(gone.kind === "refuse");
  assert.match(gone.because, /because pg-east is out of reach/);
  // If the topology has no spare standby, writes pause briefly.
  assert.equal(decideRestart(facts({ acknowledgements: 2 })).kind, "restart");
});

test("no member restarts while another standby is about to restart itself", () => {
  const decision = decideRestart(facts({ pending: { "pg-east": pendingConnections("100", "300") } }));
  assert.ok(decision.kind === "wait");
  assert.match(decision.because, /pg-east is about to restart by itself/);
});

test("the primary does not restart while a standby's coupled setting is below what any member wants (COUPLED-2)", () => {
  const done = ["pg-central", "pg-east"];
  // The standby's host is too small: its value is still too low after a second restart.
  const members = [...names, "pg-east"];
  for (const canHandOver of [true, false])
    for (const wanting of ["pg-west", "pg-central"]) {
      const connections = { "pg-west": [100, 100], "pg-central": [300, 100], "pg-east": [100, 100] } as const;
      const decision = decideRestart(
        facts({ done, members, canHandOver, connections: { ...connections, [wanting]: [300, 300] } }),
      );
      assert.ok(decision.kind === "wait", wanting);
      assert.match(decision.because, /pg-east has max_connections = 100, and needs 300/);
    }
  const raised = { "pg-west": [100, 300], "pg-central": [300, 300], "pg-east": [300, 100] } as const;
  assert.equal(decideRestart(facts({ done, connections: raised })).kind, "restart");
  // An older version does not report coupled settings.
  const { "pg-east": _, ...silent } = raised;
  assert.equal(decideRestart(facts({ done, connections: silent })).kind, "restart");
});

test("a standby restarts again if another member has since asked for a higher value (COUPLED-2)", () => {
  const done = ["pg-central", "pg-east"];
  const connections = { "pg-west": [100, 100], "pg-central": [100, 300], "pg-east": [100, 100] } as const;
  const before = facts({ done, connections });
  const decision = decideRestart(before);
  assert.deepEqual(decision, { kind: "restart", next: { member: "pg-east", how: "start" } });
  // Right after the restart, the report may still be stale.
  assert.equal(decideRestart({ ...before, isWarmedUp: false }).kind, "wait");
  assert.ok(decision.kind === "restart" && before.progress);
  const { next: turn } = decision;
  const after = { members: [...names, "pg-east"], done: ["pg-central"], turn };
  assert.deepEqual(withMemberRestart(before.progress, turn), after);
  // A restart that is cancelled and assigned again counts once.
  assert.deepEqual(withMemberRestart({ ...after, turn: null }, turn), after);
});

test("an unreachable member is skipped, unless it was lost during its own restart (RESTART-4)", () => {
  const next = (done: readonly string[], gone: string) => {
    const decision = decideRestart(facts({ done, gone: [gone], acknowledgements: 0 }));
    return decision.kind === "restart" ? decision.next.member : decision.kind;
  };
  assert.equal(next([], "pg-central"), "pg-east");
  assert.equal(next(["pg-east"], "pg-central"), "pg-west");
  assert.equal(next(["pg-central", "pg-east"], "pg-central"), "pg-west");
  assert.equal(next(["pg-central", "pg-east"], "pg-east"), "wait");
  assert.equal(next(["pg-east", "pg-removed"], "pg-central"), "pg-west");
  const finished = facts({ done: ["pg-east", "pg-west"], gone: ["pg-central"] });
  assert.deepEqual(decideRestart(finished), { kind: "finished" });
  assert.match(describeSkipped(finished, ["pg-east", "pg-west"]), /^pg-central was skipped/);
});

test("with one setting lowered and another raised, a standby's low value is raised before the primary restarts", () => {
  const pending = { "pg-west": [{ name: "max_worker_processes", is: "16", will: "8" }] };
  const connections = { "pg-west": [100, 300], "pg-central": [300, 300], "pg-east": [100, 100] } as const;
  const first = (east: readonly [number, number]) =>
    decideRestart(facts({ pending, connections: { ...connections, "pg-east": east } }));
  assert.deepEqual(first([100, 100]), { kind: "restart", next: { member: "pg-central", how: "start" } });
  assert.deepEqual(first([300, 100]), { kind: "restart", next: { member: "pg-west", how: "in-place" } });
});

test("a standby starts with the highest value that any other member currently wants (COUPLED-1)", () => {
  const reports = (connections: Readonly<Record<string, readonly [number, number]>>) =>
    facts({ connections }).reports;
  const needed = (connections: Readonly<Record<string, readonly [number, number]>>) =>
    minimumSettingsFor("pg-east", reports(connections))?.max_connections;
  assert.equal(needed({ "pg-west": [100, 300], "pg-central": [100, 100], "pg-east": [100, 100] }), 300);
  assert.equal(needed({ "pg-west": [300, 100], "pg-central": [300, 100], "pg-east": [300, 300] }), 100);
  assert.equal(needed({}), undefined);
});

test("a restarted standby outside the commit quorum is ready once it streams", () => {
  const durable = { standbys: [{ member: "pg-east", incarnation: "pg-east" }] };
  const after = {
    ...facts({ done: ["pg-central"] }),
    lease: { ...lease, durable } as unknown as LeaseRecord,
  };
  assert.equal(decideRestart(after).kind, "wait");
  assert.equal(decideRestart({ ...after, spareStandbys: ["pg-central"] }).kind, "restart");
});

test("RESTART-1: the only synchronous standby is not restarted, even if an asynchronous standby streams", () => {
  const base = facts();
  const members = [...dataStore.members, { name: "pg-lost" }] as DataStore["members"];
  const { standbys } = lease.durable;
  const durable = { ...lease.durable, standbys: standbys.slice(0, 1), followers: standbys.slice(1) };
  const decision = decideRestart({
    ...base,
    dataStore: { ...dataStore, members },
    lease: { ...lease, durable },
  });
  assert.equal(decision.kind, "refuse");
});
