/** The status view: which member serves, which would take over, and each member's problems. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { shownStatus, viewStatus } from "../../src/agent/status/view.ts";
import { decodeRecord } from "../../src/agent/store/decode.ts";
import { agentMetrics } from "../../src/agent/telemetry/metrics.ts";
import type { AgentEventBody } from "../../src/core/machine/event.ts";
import { transition } from "../../src/core/machine/machine.ts";
import {
  type AgentState,
  type DataStoreState,
  initialState,
  type ObservedAgent,
} from "../../src/core/machine/state.ts";
import { livenessOf } from "../../src/core/model/liveness.ts";
import { type LeaseRecord, type MemberReport, recordKeys } from "../../src/core/model/record.ts";
import type { StatusView } from "../../src/core/model/status.ts";
import { conditionsOf } from "../../src/core/review/conditions.ts";
import { verdictOf } from "../../src/core/review/verdict.ts";
import { plainShape, type Shape, storeName, topologyOf } from "../../src/sim/shapes.ts";
import { committedLease } from "../core/parts/lease.ts";
import { agentRecord, inspectionOf, reportOn } from "../core/parts/member.ts";

const damaged = { failures: 3, since: Date.UTC(2026, 10, 22) };

/** The status from pg-east's agent, given these member reports. */
function stateWith(
  reports: Readonly<Record<string, Partial<MemberReport>>>,
  lease: LeaseRecord,
  shape: Partial<Shape> = {},
): AgentState {
  const topology = topologyOf({ ...plainShape, ...shape });
  let state = initialState({ self: "east", boot: "east-2", topology, at: 1000 });
  const tell = (body: AgentEventBody, at = 1010) => {
    state = transition(state, { ...body, at, wall: at }, { digest: () => "" }).state;
  };
  tell({ kind: "record-changed", key: recordKeys.lease(storeName), revision: 9, record: lease });
  for (const region of ["west", "central", "east"]) {
    const report = reportOn(`${region[0]}#1`, {
      ...(region === "west" && { state: "primary", streaming: false }),
      ...reports[region],
    });
    const key = recordKeys.agent(region);
    const member = topology.dataStores[0]?.walCopy?.region === region ? `wal-${region}` : `pg-${region}`;
    const written = agentRecord(region, { members: { [member]: report } });
    const decoded = decodeRecord(key, JSON.stringify(written));
    assert.ok(decoded.kind === "decoded");
    tell({ kind: "record-changed", key, revision: 7, record: decoded.record }, 1005);
    tell({ kind: "record-changed", key, revision: 8, record: decoded.record });
  }
  tell({ kind: "store-loaded" });
  return state;
}

function view(reports: Readonly<Record<string, Partial<MemberReport>>>, lease = committedLease) {
  const { servedBy, dataStores } = viewStatus(stateWith(reports, lease), 1010);
  return { servedBy, damaged: dataStores[0]?.members.map((member) => member.damaged ?? "") };
}

test("a primary with an expired lease is not shown as serving, and the status explains why there is no primary", () => {
  const state = stateWith({}, committedLease, { mode: "advise" });
  const { leaseMs } = state.topology.profile;
  const later = { ...state, lastStoreWriteAt: 1010 + 2 * leaseMs };
  const seen = viewStatus(later, 1010 + 2 * leaseMs);
  assert.match(
    seen.servedBy,
    /^writes to orders-db are NOT served: pg-west \(epoch 3\) has been silent for 10 s; /,
  );
  assert.equal(seen.dataStores[0]?.primary, null);
  const silent = conditionsOf(seen).find(({ key }) => key === "region-silent/west");
  assert.match(
    silent?.advice ?? "",
    /^check that its host, [\w.-]+, runs .* systemctl status holdfast-agent$/,
  );
  const text = agentMetrics(later, 1010 + 2 * leaseMs, { transitions: 0, commands: 0 });
  assert.match(text, /^holdfast_has_primary\{data_store="orders-db"\} 0$/m);
});

test("the status shows that an adoptable or released cluster serves without Holdfast", () => {
  const released: LeaseRecord = { ...committedLease, phase: "released", because: "given back" };
  const marked = { west: { state: "stopped", adoptable: true } } as const;
  assert.match(
    view(marked, released).servedBy,
    /^writes to orders-db are served by the cluster of pg-west, which Holdfast does not run yet/,
  );
  assert.match(
    view({}, released).servedBy,
    /^writes to orders-db are served by the old service, .*: given back; /,
  );
});

test("the status shows why a standby in another region is not streaming", () => {
  const because = "copied 45 % of 172 MiB";
  const reports = { west: {}, central: { state: "rejoining", streaming: false, because } } as const;
  const { dataStores } = viewStatus(stateWith(reports, committedLease), 1010);
  assert.deepEqual(
    dataStores[0]?.members.map((member) => member.because),
    [undefined, because, undefined],
  );
});

test("an agent without the store reports an unknown state, unless the primary has asked it for a promise", () => {
  const state = stateWith({}, committedLease);
  const at = 1010 + 2 * state.topology.profile.leaseMs;
  assert.match(
    viewStatus(state, at).servedBy,
    /^this agent does not know whether writes to orders-db are served: /,
  );
  const known = { ...(state.dataStores[storeName] as DataStoreState), promisedUntil: at + 1 };
  const promised = { ...state, dataStores: { [storeName]: known } };
  const { servedBy } = viewStatus(promised, at);
  assert.match(servedBy, /^writes to orders-db are served by west /);
  // No agent was lost with the store.
  const { regions, isStoreLost } = viewStatus(promised, at);
  assert.deepEqual(
    [isStoreLost, regions.map(({ isHidden = false }) => isHidden)],
    [true, [true, true, false]],
  );
  // The agent cannot publish its local observations, but still shows them.
  const observation = inspectionOf("e#1", { state: "stopped" });
  const local = { ...known.local, inspection: observation };
  const cutOff = { ...state, dataStores: { [storeName]: { ...known, member: "pg-east", local } } };
  assert.equal(viewStatus(cutOff, at).dataStores[0]?.members[2]?.state, "stopped");
  // Only the store can grant a claim.
  assert.match(
    servedBy,
    /; if it fails now, no member can take over until the control store answers: east has /,
  );
});

test("a restarted agent does not treat a dead primary's last report as proof that it is alive", () => {
  const state = stateWith({}, committedLease);
  const { west } = state.agents;
  assert.ok(west);
  const restarted = { ...state, agents: { ...state.agents, west: { ...west, aliveSince: west.seenAt } } };
  assert.match(
    viewStatus(restarted, 1010).servedBy,
    /^writes to orders-db may wait in west .*: the agent of east has just started, and has no report from pg-west yet; /,
  );
  const later = 1010 + 2.5 * state.timing.heartbeatMs;
  const alive = (view: AgentState) =>
    viewStatus({ ...view, lastStoreWriteAt: later }, later).regions.map(({ agentAlive }) => agentAlive);
  assert.deepEqual(alive(restarted), [false, true, true]);
  assert.deepEqual(alive(state), [true, true, true]);
});

test("an agent's report is shown as stale once its next heartbeat is overdue, before it counts as unresponsive", () => {
  for (const replication of ["synchronous", "asynchronous"] as const) {
    const state = stateWith({}, committedLease, { replication, rpoMs: 2000 });
    const since = (ms: number) => {
      const received = { ...state, lastStoreWriteAt: 1010 + ms };
      const seen = viewStatus(received, 1010 + ms);
      return { ...seen, remarks: seen.dataStores[0]?.members.map(({ remarks = [] }) => remarks[0]?.text) };
    };
    const { heartbeatMs } = state.timing;
    assert.deepEqual(since(1.5 * heartbeatMs).remarks, [undefined, undefined, undefined]);
    const late = since(2.5 * heartbeatMs);
    assert.deepEqual(
      late.regions.map((region) => [region.agentAlive, livenessOf(region)]),
      [
        [true, "late"],
        [true, "late"],
        [true, "heard"],
      ],
    );
    assert.deepEqual(late.remarks, ["last heard 3 s ago", "last heard 3 s ago", undefined]);
    assert.match(late.servedBy, /^writes to orders-db may wait in west .*: pg-west was last heard 3 s ago; /);
    assert.equal(verdictOf(late, conditionsOf(late)).served, "unknown");
    // If no standby receives from the primary either, the status doubts it sooner.
    const unheard = stateWith(
      { central: { streaming: false }, east: { streaming: false } },
      { ...committedLease, durable: { ...committedLease.durable, acknowledgements: 0 } },
      { replication, rpoMs: 2000 },
    );
    const soon = { ...unheard, lastStoreWriteAt: 1010 + 1.6 * heartbeatMs };
    assert.match(viewStatus(soon, soon.lastStoreWriteAt).servedBy, /: pg-west was last heard 2 s ago; /);
  }
});

test("an agent that has not read the control store yet reports an unknown state", () => {
  const topology = topologyOf(plainShape);
  const state = initialState({ self: "east", boot: "east-3", topology, at: 1000 });
  assert.match(
    viewStatus(state, 1010).servedBy,
    /^this agent does not know whether writes to orders-db are served: it has not read the control store /,
  );
});

test("the takeover forecast reflects the failover mode and the replication mode", () => {
  const advised = viewStatus(stateWith({}, committedLease, { mode: "advise" }), 1010).servedBy;
  assert.match(
    advised,
    /; if it fails now, central takes over once an operator approves it \(mode advise; east instead, if it is ahead\): holdfast approve/,
  );
  const durable = { ...committedLease.durable, acknowledgements: 0 };
  const shape = { replication: "asynchronous", rpoMs: 2000 } as const;
  const late = viewStatus(stateWith({}, { ...committedLease, durable }, shape), 1010).servedBy;
  assert.match(late, /central takes over, and loses at most the writes of the last 2 s; /);
});

test("status does not name a drained region or a member with slow storage while another can take over", () => {
  const state = stateWith({}, committedLease);
  const order = { number: 1, percent: 100, ended: null };
  const drains = { central: { revision: 5, record: { region: "central", service: null, order } } };
  const drained = { ...state, drains } as unknown as AgentState;
  const slow = stateWith({ central: { storage: { condition: "slow", syncMs: 400 } } }, committedLease);
  assert.deepEqual(
    [state, drained, slow].map((one) => viewStatus(one, 1010).dataStores[0]?.takeover?.region),
    ["central", "east", "east"],
  );
});

test("the status promises no zero data loss while a role commits without waiting for a standby", () => {
  const early = [{ who: "role app", mend: 'alter role "app" reset synchronous_commit' }];
  const now = viewStatus(stateWith({ west: { early } }, committedLease), 1010);
  assert.doesNotMatch(JSON.stringify(now), /every acknowledged write/);
  assert.match(
    now.servedBy,
    /central takes over, and loses the latest commits of role app, which wait for no standby; /,
  );
  const reported = conditionsOf(now).find(({ key }) => key === "early-commits/orders-db");
  assert.match(
    reported?.text ?? "",
    /role app wait for no standby .*: alter role "app" reset synchronous_commit$/,
  );
  const before = viewStatus(stateWith({}, committedLease), 1010);
  assert.match(before.servedBy, /together hold every acknowledged write/);
});

test("advice from a lost primary's last report is dropped once another member is primary", () => {
  const early = (region: string) => [{ who: "role app", mend: `on the host of ${region}` }];
  const reports = {
    west: { epoch: 3, early: early("west") },
    central: { state: "primary", streaming: false, epoch: 4, early: early("central") },
  } as const;
  const lease = { ...committedLease, epoch: 4, holder: "pg-central" };
  const [store] = viewStatus(stateWith(reports, lease), 1010).dataStores;
  assert.match(store?.early ?? "", /on the host of central$/);
});

test("the status reports no damage while every member is intact", () => {
  const seen = view({});
  assert.deepEqual(seen.damaged, ["", "", ""]);
  assert.match(seen.servedBy, /if it fails now, central takes over/);
});

test("a damaged standby is reported with a remedy, and is not named as the successor", () => {
  const seen = view({ central: { damaged } });
  assert.match(
    seen.damaged?.[1] ?? "",
    /^copy damaged: at least 3 pages of pg-central failed their checksum since 2026-11-22T00:00:00.000Z; commits still wait for it, .*"holdfast reseed orders-db --region central"/,
  );
  const [, east] = committedLease.durable.standbys;
  assert.ok(east);
  const without = { ...committedLease, durable: { ...committedLease.durable, standbys: [east] } };
  assert.match(view({ central: { damaged } }, without).damaged?.[1] ?? "", /; commits do not wait for it/);
  assert.match(seen.servedBy, /if it fails now, east takes over/);
});

test("a takeover needs an operator if every published standby is damaged", () => {
  const seen = view({ central: { damaged }, east: { damaged } });
  assert.match(seen.servedBy, /no member can take over without an operator: .* are damaged/);
});

test("a damaged primary is reported with the switchover command", () => {
  const seen = view({ west: { damaged } });
  assert.match(seen.damaged?.[0] ?? "", /it stays primary.*"holdfast switchover orders-db"/);
});

test("high connection usage is reported before clients are refused", () => {
  const taken = (n: number) => ({ connections: { taken: n, max: 97 } });
  const state = stateWith({ west: taken(87), central: taken(88), east: taken(97) }, committedLease);
  const [west, central, east] = viewStatus(state, 1010).dataStores[0]?.members ?? [];
  assert.deepEqual([west?.connections, west?.connectionsTaken, west?.connectionsMax], [undefined, 87, 97]);
  assert.match(
    central?.connections ?? "",
    /^88 of 97 connections are taken: new clients will be refused soon/,
  );
  assert.match(
    east?.connections ?? "",
    /^all 97 connections are taken: new clients are refused; .*--rolling/,
  );
  const text = agentMetrics(state, 1010, { transitions: 0, commands: 0 });
  assert.match(text, /^holdfast_member_connections_ratio\{data_store="orders-db",member="pg-east"\} 1$/m);
});

test("a full or nearly full disk appears in the status and the metrics", () => {
  const lease = committedLease;
  const state = stateWith(
    { west: { freePercent: 9 }, central: { full: true, freePercent: 0, leastFree: "/srv/wal" }, east: {} },
    lease,
  );
  const [west, central, east] = viewStatus(state, 1010).dataStores[0]?.members ?? [];
  assert.match(west?.disk ?? "", /^disk nearly full: 9 % free; make room on the disk of \/.+west/);
  assert.match(
    central?.disk ?? "",
    /^disk full: it cannot take over; make room on the disk of \/srv\/wal, on the host of central$/,
  );
  const codes = [west, central].map((member) => member?.remarks?.find(({ key }) => key === "disk")?.code);
  assert.deepEqual(codes, [undefined, "disk-full"]);
  assert.deepEqual([east?.disk, east?.freePercent], [undefined, null]);
  const text = agentMetrics(state, 1010, { transitions: 0, commands: 0 });
  assert.match(text, /^holdfast_member_disk_free_ratio\{data_store="orders-db",member="pg-west"\} 0\.09$/m);
  assert.doesNotMatch(text, /disk_free_ratio\{[^}]*pg-east/);
});

test("a metric identifies the member with checksum failures", () => {
  const text = agentMetrics(stateWith({ central: { damaged } }, committedLease), 1010, {
    transitions: 0,
    commands: 0,
  });
  assert.match(text, /^holdfast_member_damaged\{data_store="orders-db",member="pg-west"\} 0$/m);
  assert.match(text, /^holdfast_member_damaged\{data_store="orders-db",member="pg-central"\} 1$/m);
});

test("the status lists logical slots that a change of primary would lose or has left behind", () => {
  const slotsOf = (reports: Parameters<typeof stateWith>[0]) =>
    viewStatus(stateWith(reports, committedLease), 1010).dataStores[0]?.members.map(
      ({ slots = "" }) => slots,
    );
  assert.match(
    slotsOf({ west: { slots: ["cdc"] } })?.[0] ?? "",
    /^logical replication slot cdc: .*start from a new snapshot$/,
  );
  const left = {
    west: { slots: ["other"] },
    central: { lostSlots: ["cdc", "other"] },
    east: { slots: ["a", "b"] },
  };
  assert.match(
    slotsOf(left)?.[1] ?? "",
    /^logical replication slot cdc did not move to the new primary: create it there/,
  );
  assert.match(
    slotsOf(left)?.[2] ?? "",
    /^logical replication slots a, b, left from .* let their consumers finish reading here/,
  );
  assert.deepEqual(slotsOf({ west: { slots: ["cdc"] }, central: { lostSlots: ["cdc"] } })?.[1], "");
});

test("a logical slot is reported only while a standby lacks a copy of it", () => {
  const copies = (central: readonly string[], east: readonly string[]) =>
    viewStatus(
      stateWith(
        { west: { slots: ["cdc", "dwh"] }, central: { slotCopies: central }, east: { slotCopies: east } },
        committedLease,
      ),
      1010,
    ).dataStores[0]?.members[0]?.slots;
  assert.equal(copies(["cdc", "dwh"], ["cdc", "dwh"]), undefined);
  assert.match(
    copies(["cdc", "dwh"], ["dwh"]) ?? "",
    /^logical replication slot cdc has no copy on pg-east yet: /,
  );
});

test("a service that is down everywhere is reported first, and a partial outage lists its observers", () => {
  const state = stateWith({}, committedLease);
  const [service] = state.topology.services;
  assert.ok(service);
  const regions = service.endpoints.map(({ region }) => region);
  const seeing = (down: readonly string[]) => {
    const sees = Object.fromEntries(
      regions.map((region) => [
        `${service.name}/${region}`,
        down.includes(region) ? ("down" as const) : ("up" as const),
      ]),
    );
    const agents = Object.fromEntries(
      Object.entries(state.agents).map(([name, seen]) => [
        name,
        { ...seen, record: { ...seen.record, sees } },
      ]),
    );
    return viewStatus({ ...state, agents, healthByTarget: sees }, 1010);
  };
  const dead = seeing(regions);
  assert.match(
    dead.servedBy,
    new RegExp(`^${service.name} fails its health check in all regions; writes to orders-db are served`),
  );
  // No agent has observed whether it responds to requests.
  assert.equal(verdictOf(dead, conditionsOf(dead)).served, "unknown");
  assert.equal(dead.services[0]?.isDown, true);
  const [first = ""] = regions;
  const partly = seeing([first]);
  assert.match(partly.servedBy, /^writes to/);
  assert.deepEqual(partly.services[0]?.down, [
    { region: first, seenBy: state.topology.regions.map(({ name }) => name) },
  ]);
  assert.equal(partly.services[0]?.isDown, false);
});

test("a broken link between two healthy regions is reported as a link failure, not a service outage", () => {
  const state = stateWith({}, committedLease);
  const seen = (region: string, down: string) => {
    const agent = state.agents[region];
    assert.ok(agent);
    const sees = Object.fromEntries(
      ["west", "central", "east"].map((one) => [`orders/${one}`, one === down ? "down" : "up"] as const),
    );
    return { ...agent, record: { ...agent.record, sees } };
  };
  const agents = { ...state.agents, west: seen("west", "central"), central: seen("central", "west") };
  const status = viewStatus({ ...state, agents }, 1010);
  // Their beacons arrive, so one agent has only noticed the service's recovery before the other.
  const links = [{ from: "west", to: "central", lostPercent: 0, roundTripMs: 1, isBad: false }];
  assert.deepEqual(
    conditionsOf({ ...status, links }).filter(({ key }) => key.startsWith("link/")),
    [],
  );
  // The service is unhealthy in its own region too, so the link is not the cause.
  const central = seen("central", "west");
  const sees = { ...central.record.sees, "orders/west": "up", "orders/central": "suspected" } as const;
  const ill = { ...agents, central: { ...central, record: { ...central.record, sees } } };
  assert.deepEqual(
    conditionsOf(viewStatus({ ...state, agents: ill }, 1010)).filter(({ key }) => key.startsWith("link/")),
    [],
  );
  assert.deepEqual(status.services[0]?.down, []);
  const found = (shown: StatusView) =>
    conditionsOf(shown).flatMap(({ key, text }) => (/^(link|service)/.test(key) ? [text] : []));
  assert.deepEqual(found(status), [
    "central and west have not reached each other lately, although other regions reach both",
  ]);
  const regions = status.regions.map((one) => (one.name === "west" ? { ...one, isGone: true } : one));
  assert.deepEqual(found({ ...status, regions }), []);
  assert.deepEqual(found({ ...status, isStoreLost: true }), []);
});

test("a new primary is not reported as a standby that is not streaming, or as unknown", () => {
  const lease: LeaseRecord = { ...committedLease, epoch: 4, holder: "pg-central" };
  const durable = { ...committedLease.durable, standbys: [], acknowledgements: 0 };
  const still = { central: { state: "standby", streaming: false } } as const;
  const seen = viewStatus(
    stateWith(still, { ...lease, durable }, { replication: "asynchronous", rpoMs: 2000 }),
    1010,
  );
  assert.ok(!conditionsOf(seen).some(({ key }) => key === "not-streaming/pg-central"));
  assert.match(
    seen.servedBy,
    /no member can take over without an operator: no standby of the new primary streams yet$/,
  );
  const claimed = viewStatus(stateWith({}, { ...lease, phase: "claimed" }), 1010).dataStores[0];
  assert.equal(claimed?.holding, "pg-central is taking over with epoch 4");
});

test("a standby with a full disk is not named as the successor", () => {
  assert.match(view({ central: { full: true } }).servedBy, /; if it fails now, east takes over/);
});

test("a member with an unresponsive gate is shown neither as serving nor as the successor", () => {
  const remarks = [{ key: "gate", urgency: "page", text: "its gate does not answer" }] as const;
  assert.match(view({ central: { remarks } }).servedBy, /; if it fails now, east takes over/);
  assert.match(
    view({ central: { remarks }, east: { remarks } }).servedBy,
    /if it fails now, no member can serve clients: the gate of pg-central does not answer$/,
  );
  assert.match(
    view({ west: { remarks } }).servedBy,
    /^writes to orders-db may wait in west .*: the gate of pg-west does not answer; /,
  );
});

test("settings that need a restart are listed with the restart command", () => {
  const pending = [
    { name: "shared_buffers", is: "32MB", will: "8GB" },
    { name: "wal_level", is: "logical", will: null },
  ];
  const [west, central] =
    viewStatus(stateWith({ west: { pending } }, committedLease), 1010).dataStores[0]?.members ?? [];
  assert.equal(
    west?.pending,
    'takes effect at a restart: shared_buffers = 8GB (32MB now), wal_level = its default (logical now); run "holdfast restart orders-db --rolling"',
  );
  assert.equal(central?.pending, undefined);
});

test("possibly lost writes are reported from the failover on, before the old primary returns", () => {
  const away = (lease: LeaseRecord, west: Partial<MemberReport> = {}) =>
    viewStatus(stateWith({ west }, lease), 1010).dataStores[0]?.losses;
  const began = { ...committedLease, epoch: 4, holder: "pg-central", lossAt: 4 };
  assert.equal(away({ ...began, lossAt: undefined }), undefined);
  assert.equal(away(began, { floor: 4 }), undefined);
  assert.equal(away({ ...began, phase: "claimed" }), undefined, "it has not begun");
  const texts = [{}, { lossMaxMs: 5000 }].map((more) => away({ ...began, ...more })?.map(({ text }) => text));
  assert.deepEqual(texts, [
    [
      "writes of orders-db may be lost: epoch 4 began without pg-west; writes that only it has are saved and listed here when pg-west is back",
    ],
    [
      "writes of orders-db may be lost, at most those of the last 5 s: epoch 4 began without pg-west; writes that only it has are saved and listed here when pg-west is back",
    ],
  ]);
  assert.match(
    away(began, { state: "absent" })?.[0]?.text ?? "",
    /without pg-west, whose agent finds no data$/,
  );
});

test("diverged writes are reported if they may have been acknowledged", () => {
  const aside = [
    {
      id: "3-20261222T231218000Z",
      epoch: 3,
      transactions: 28,
      folder: "/srv/pg-west.holdfast/diverged/3",
      from: "2026-12-22T23:12:18Z",
      to: "2026-12-22T23:12:21Z",
      tables: ["orders.public.lone"],
    },
  ];
  const lossesIn = (lease: LeaseRecord, early?: true, shape: Partial<Shape> = {}) => {
    const west = { aside: aside.map((one) => ({ ...one, ...(early && { early }) })) };
    return viewStatus(stateWith({ west }, lease, shape), 1010).dataStores[0]?.losses;
  };
  assert.equal(lossesIn(committedLease), undefined, "the next primary had all that was acknowledged");
  assert.equal(lossesIn({ ...committedLease, lossAt: 3 }), undefined, "that was before");
  assert.equal(lossesIn(committedLease, true)?.length, 1);
  assert.equal(lossesIn(committedLease, undefined, { replication: "asynchronous", rpoMs: 2000 })?.length, 1);
  const accepted: LeaseRecord = { ...committedLease, epoch: 4, holder: "pg-central", lossAt: 4 };
  const [loss, away] = lossesIn(accepted) ?? [];
  assert.match(away?.text ?? "", /^writes of orders-db may be lost: .* when pg-west is back$/);
  const back = { west: { floor: 4 } };
  const withWitness = stateWith({ ...back, east: { aside } }, accepted, {
    members: 2,
    witnesses: 1,
    hasWalCopy: true,
  });
  assert.deepEqual(
    viewStatus(withWitness, 1010).dataStores[0]?.losses?.map(({ member }) => member),
    ["wal-east"],
  );
  assert.equal(
    viewStatus(stateWith(back, accepted), 1010).dataStores[0]?.losses,
    undefined,
    "nobody is away",
  );
  assert.match(
    loss?.text ?? "",
    /^28 transactions in orders.public.lone lost by a failover: .* pg-west committed from 2026-12-22T23:12:18Z to .*saved in \/srv\/.*pg-west$/,
  );
});

/** Routine operations, and the first line that the status then shows instead of its forecast. */
const acts: readonly (readonly [
  act: string,
  reports: Parameters<typeof stateWith>[0],
  change: Parameters<typeof stateWith>[1] | ((state: AgentState) => AgentState),
  says: RegExp,
])[] = [
  [
    "a role's commits are made faster",
    { west: { early: [{ who: "role app", mend: "" }] } },
    committedLease,
    /central takes over, and loses the latest commits of role app, /,
  ],
  [
    "a table is made unlogged",
    { west: { remarks: [{ key: "unlogged", urgency: "note", text: "" }] } },
    committedLease,
    /hold every acknowledged write except those to unlogged tables\);/,
  ],
  [
    "a standby's PostgreSQL is stopped",
    { central: { state: "stopped", streaming: false } },
    committedLease,
    /no member can take over without an operator: 1 of 2 standbys .* are streaming, but 2 must stream to prove that no write is lost$/,
  ],
  [
    "a standby's agent is stopped, and its PostgreSQL streams on",
    {},
    (state) => ({ ...state, lastStoreWriteAt: state.lastStoreWriteAt + 60_000 }),
    /no member can take over: central has a standby, but its agent is silent$/,
  ],
  [
    "the standbys are declared as copies that never lead",
    {},
    (state) => {
      const known = state.dataStores[storeName] as DataStoreState;
      const members = known.dataStore.members.map((member) => ({ ...member, promotable: false }));
      const dataStore = { ...known.dataStore, members };
      return { ...state, dataStores: { [storeName]: { ...known, dataStore } } };
    },
    /no member can take over without an operator: pg-central is not promotable$/,
  ],
  [
    "replay is paused on both standbys, and much has come since",
    {
      central: { replay: { behindBytes: 2 ** 30, behindMs: 9e6, heldBy: "a pause" } },
      east: { replay: { behindBytes: 2 ** 30, behindMs: 9e6, heldBy: "a pause" } },
    },
    committedLease,
    / after it has replayed 1024 MiB of WAL \(about 16 s\); /,
  ],
  [
    "a person has given the copies up for a maintenance",
    {},
    { ...committedLease, durable: { ...committedLease.durable, acknowledgements: 0, standbys: [] } },
    /no member can take over without an operator: no standby provably holds every acknowledged write$/,
  ],
  [
    "only the copy of the WAL is left beside the primary",
    {},
    (state) => {
      const known = state.dataStores[storeName] as DataStoreState;
      const walCopy = { name: "wal-east", region: "east", host: "east", folder: "/wal" };
      const durable = { ...committedLease.durable, standbys: [{ member: "wal-east", incarnation: "e#9" }] };
      const lease = { revision: 9, seenAt: 1000, record: { ...committedLease, durable } };
      const east = state.agents.east as ObservedAgent;
      const members = { ...east.record.members, "wal-east": reportOn("e#9") };
      return {
        ...state,
        agents: { ...state.agents, east: { ...east, record: { ...east.record, members } } },
        dataStores: { [storeName]: { ...known, lease, dataStore: { ...known.dataStore, walCopy } } },
      };
    },
    /no member can take over until pg-central has caught up or pg-east has caught up; wal-east in east gets each commit before it is acknowledged/,
  ],
];

for (const [act, reports, change, says] of acts)
  test(`the takeover forecast changes when ${act}`, () => {
    const promise =
      /if it fails now, central takes over \(pg-central and pg-east together hold every acknowledged write\); east instead, if it is ahead$/;
    assert.match(viewStatus(stateWith({}, committedLease), 1010).servedBy, promise);
    const isState = typeof change === "function";
    const state = stateWith(reports, isState ? committedLease : change);
    const { servedBy } = viewStatus(isState ? change(state) : state, 1010);
    assert.doesNotMatch(servedBy, promise);
    assert.match(servedBy, says);
  });

test("a takeover that would miss the RTO raises an alert, unless another standby could serve sooner", () => {
  const statusWith = (centralMs: number, eastMs: number) => {
    const needs = (ms: number) => ({ timeToServe: { ms, walBytes: 20e6 } });
    const view = viewStatus(
      stateWith({ central: needs(centralMs), east: needs(eastMs) }, committedLease),
      1010,
    );
    const { region, replayMs } = view.dataStores[0]?.takeover ?? {};
    return [region, replayMs, conditionsOf(view).some(({ code }) => code === "slow-takeover")];
  };
  assert.deepEqual(statusWith(2000, 0), ["central", undefined, false]);
  assert.deepEqual(statusWith(60_000, 10_000), ["east", 10_000, false]);
  assert.deepEqual(statusWith(60_000, 200_000), ["central", 60_000, true]);
});

test("a restarted agent does not treat agents that have not reported yet as unresponsive", () => {
  const received = stateWith({}, committedLease);
  const { central } = received.agents;
  assert.ok(central);
  const agents = { ...received.agents, central: { ...central, aliveSince: central.seenAt } };
  const now = 1011 + 2 * received.timing.heartbeatMs;
  const saidAfter = (ranMs: number) =>
    viewStatus({ ...received, agents, lastStoreWriteAt: now, startedAt: now - ranMs }, now).servedBy;
  assert.match(
    saidAfter(2000),
    /it is not known yet which member takes over: .* has no report from central$/,
  );
  assert.match(saidAfter(60_000), /no member can take over/);
});

test("a primary without streaming standbys is not shown as serving, and the standbys can take over", () => {
  const seenWith = (streaming: boolean) =>
    viewStatus(stateWith({ central: { streaming }, east: { streaming } }, committedLease), 1010).servedBy;
  assert.match(
    seenWith(false),
    /^writes to orders-db may wait in west \(pg-west, epoch 3\): each commit waits for \d of .*, and none of them is known to stream; if it fails now, central takes over/,
  );
  assert.match(seenWith(true), /^writes to orders-db are served by west /);
  const { servedBy } = viewStatus(stateWith({ west: { full: true } }, committedLease), 1010);
  assert.match(servedBy, /^writes to orders-db may wait in west .*: the disk of pg-west is full; /);
});

test("a standby that the primary no longer streams to is not named as the successor, despite its last report", () => {
  const servedBy = (streamsTo: readonly string[]) =>
    viewStatus(stateWith({ west: { streamsTo } }, committedLease), 1010).servedBy;
  assert.match(servedBy(["pg-central", "pg-east"]), /if it fails now, central takes over/);
  assert.match(
    servedBy(["pg-east"]),
    /^writes to orders-db are served by .*; if it fails now, no member can/,
  );
  assert.match(servedBy([]), /none of them is known to stream; if it fails now, no member can take over/);
});

test("the status shows how long a data store has had no primary", () => {
  const state = stateWith({}, committedLease);
  assert.equal(viewStatus(state, 1010).dataStores[0]?.unledMs, undefined);
  assert.equal(viewStatus(state, 91_010).dataStores[0]?.unledMs, 90_000);
});

test("no successor is named if the control store would lose its majority with the primary's host", () => {
  const state = stateWith({}, committedLease);
  const endpoints = ["http://10.1.0.5:2379", "http://10.2.0.5:2379", "http://10.3.0.5:2379"];
  const shown = (westHost: string, silent: readonly string[]) => {
    const regions = state.topology.regions.map((one) =>
      one.name === "west" ? { ...one, agent: { host: westHost, port: 7400 } } : one,
    );
    return shownStatus(
      { ...state, topology: { ...state.topology, regions, store: { kind: "etcd", endpoints } } },
      {
        clock: { now: () => 1010 },
        store: { silentMembers: () => silent },
      } as unknown as Parameters<typeof shownStatus>[1],
    );
  };
  const [, , third = ""] = endpoints;
  assert.match(shown("10.1.0.5", []).servedBy, /central takes over/);
  assert.match(shown("10.1.0.5", [third]).servedBy, /no member can take over: .* keep 1 of its 3 members/);
  assert.match(shown("10.9.0.5", [third]).servedBy, /central takes over/, "the store is on other hosts");
  assert.ok(
    conditionsOf(shown("10.9.0.5", [third])).some(({ key }) => key === "store-member-silent/10.3.0.5"),
  );
});

test("a region reported as lost counts neither as a successor nor as a voter", () => {
  const state = stateWith({}, committedLease);
  const at = 1010 + 3000;
  const west = { ...(state.agents.west as ObservedAgent), seenAt: at };
  const shown = (silentMs: number) =>
    shownStatus({ ...state, lastStoreWriteAt: at, agents: { ...state.agents, west } }, {
      clock: { now: () => at },
      silence: () => silentMs,
      store: {},
    } as unknown as Parameters<typeof shownStatus>[1]);
  assert.match(shown(0).servedBy, /if it fails now, central takes over/);
  assert.ok(conditionsOf(shown(3000)).some(({ key }) => key === "region-silent/central"));
  assert.match(shown(3000).servedBy, /if it fails now, no member can take over/);
});

test("a service whose data store has no primary is marked in the status", () => {
  const state = stateWith({}, committedLease);
  const unledAt = (at: number) => viewStatus({ ...state, lastStoreWriteAt: at }, at).services[0]?.unled;
  assert.equal(unledAt(1010), undefined);
  assert.deepEqual(unledAt(91_010), [storeName]);
});

test("a control store that rejects writes is not reported as down", () => {
  const because = "database space exceeded; compact and defragment it";
  const after = (state: AgentState, body: AgentEventBody) =>
    transition(state, { ...body, at: 2000, wall: 2000 }, { digest: () => "" }).state;
  const outputOf = (state: AgentState) =>
    conditionsOf(viewStatus(state, 60_000)).find(({ key }) => key === "control-store-silent/east")?.text ??
    "";
  const outcome = { kind: "unknown", because, lasting: true } as const;
  const full = after(stateWith({}, committedLease), { kind: "write-replied", id: -1, outcome });
  assert.equal(outputOf(full), `the control store refuses the agent of east: ${because}`);
  const down = after(full, {
    kind: "write-replied",
    id: -1,
    outcome: { kind: "unknown", because: "no answer" },
  });
  assert.equal(outputOf(down), "the control store does not answer the agent of east");
});

test("an agent whose member is not running shows the operator decision that another agent requests", () => {
  const state = stateWith({}, committedLease);
  const at = 1010 + 2 * state.topology.profile.leaseMs;
  const asks = { kind: "loss", awaits: ["west"] } as const;
  const seen = state.agents.central as ObservedAgent;
  const record = { ...seen.record, holding: { [storeName]: "it lacks writes" }, asks: { [storeName]: asks } };
  const agents = { ...state.agents, central: { ...seen, seenAt: at, record } };
  const shown = (own: "absent" | "standby") => {
    const known = state.dataStores[storeName] as DataStoreState;
    const local = { ...known.local, inspection: inspectionOf("e#1", { state: own }) };
    const dataStores = { [storeName]: { ...known, local, waitReason: "its own reason" } };
    const [store] = viewStatus({ ...state, lastStoreWriteAt: at, agents, dataStores }, at).dataStores;
    return [store?.holding, store?.asks];
  };
  assert.deepEqual(shown("absent"), ["it lacks writes", asks]);
  // It may be about to take over without any loss.
  assert.deepEqual(shown("standby"), ["its own reason", undefined]);
});

test("an unresponsive edge is reported, unless its gate already is", () => {
  const view = viewStatus({ ...stateWith({}, committedLease), unresponsivePlanes: ["edge-b"] }, 1010);
  const keysOf = (shown: typeof view) => conditionsOf(shown).map(({ key }) => key);
  assert.ok(keysOf(view).includes("plane-silent/edge-b"));
  const remarks = [{ key: "gate", urgency: "look" as const, text: "its gate does not answer" }];
  const dataStores = view.dataStores.map((store) => ({
    ...store,
    members: store.members.map((member) => ({ ...member, remarks })),
  }));
  assert.ok(!keysOf({ ...view, dataStores }).includes("plane-silent/edge-b"));
});

test("the takeover forecast excludes a cleanly stopped agent before it is reported as lost", () => {
  const state = stateWith({}, committedLease);
  const now = 1010 + Math.max(2600, 2.6 * state.timing.heartbeatMs);
  const shown = (silence: (region: string) => number | null) =>
    shownStatus({ ...state, lastStoreWriteAt: now }, {
      clock: { now: () => now },
      store: {},
      silence,
    } as unknown as Parameters<typeof shownStatus>[1]);
  assert.match(shown(() => 0).servedBy, /central takes over/);
  const stopped = shown((region) => (region === "central" ? null : 0));
  assert.match(stopped.servedBy, /no member can take over/);
  assert.ok(stopped.regions.every(({ isGone }) => !isGone));
});

test("the pause of a major upgrade raises no alert until it exceeds its limit", () => {
  const durable = { ...committedLease.durable, final: true };
  const stopped = {
    ...committedLease,
    phase: "vacant",
    durable,
    handover: { to: "pg-west", request: "u" },
  } as const;
  const cutover = { id: "u", stopEpoch: stopped.epoch, pauseMaxMs: 60_000, target: null };
  for (const [lease, now, code] of [
    [stopped, 60_000, "planned-pause"],
    [stopped, 90_000, "writes-stopped"],
    [{ ...stopped, epoch: stopped.epoch + 2 }, 2000, "writes-stopped"],
    [{ ...stopped, handover: null }, 2000, "writes-stopped"],
  ] as const) {
    const state = stateWith({}, lease);
    const dataStores = { [storeName]: { ...(state.dataStores[storeName] as DataStoreState), cutover } };
    const found = conditionsOf(viewStatus({ ...state, dataStores, lastStoreWriteAt: now }, now));
    assert.deepEqual(
      found.filter(({ subject }) => subject === storeName).map((one) => one.code),
      [code],
    );
  }
});

test("an unresponsive host is not shown as running its singleton", () => {
  const running = { key: "singleton-jobs", code: "healthy", urgency: null, text: "" };
  const state = stateWith({ west: { remarks: [running] } }, committedLease);
  const isShownAt = (at: number) =>
    viewStatus({ ...state, lastStoreWriteAt: at }, at).dataStores[0]?.members[0]?.remarks?.some(
      ({ key }) => key === running.key,
    );
  assert.deepEqual([isShownAt(1010), isShownAt(60_000)], [true, false]);
});
