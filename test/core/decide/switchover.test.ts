/** Which switchover requests are accepted, and why others wait or are refused. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decideSwitchover, type SwitchoverFacts } from "../../../src/core/decide/switchover.ts";
import type { MemberReport, RequestRecord } from "../../../src/core/model/record.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";
import { committedLease as lease } from "../parts/lease.ts";
import { requestFor } from "../parts/request.ts";

const topology = topologyOf(plainShape);
const [dataStore] = topology.dataStores;
assert.ok(dataStore);
const store = dataStore;

const request = requestFor("switchover", "east", { why: "maintenance" });

const following = (incarnation: string, more: Partial<MemberReport> = {}): MemberReport => ({
  state: "standby",
  incarnation,
  timeline: 1,
  position: 1000,
  epoch: 3,
  floor: 0,
  seal: null,
  streaming: true,
  ...more,
});

function decide(more: Partial<SwitchoverFacts> = {}, asked: Partial<RequestRecord> = {}) {
  return decideSwitchover({
    request: { ...request, ...asked },
    lease,
    dataStore: store,
    regions: topology.regions,
    reports: new Map([
      ["pg-central", following("c#1")],
      ["pg-east", following("e#1")],
    ]),
    position: 1000,
    lagMaxBytes: 500,
    drained: new Set(),
    unsuited: new Set(),
    storeMs: new Map(),
    inMaintenance: new Set(),
    silent: new Set(),
    ...more,
  });
}

function refuses(decision: ReturnType<typeof decideSwitchover>, pattern: RegExp): void {
  assert.equal(decision.kind, "refuse");
  assert.match(decision.because, pattern);
}

test("a published target that streams with little lag is accepted", () => {
  assert.deepEqual(decide(), {
    kind: "hand-over",
    to: "pg-east",
    because: "switchover requested by ann: maintenance",
  });
});

test("a request without a region chooses the first eligible member in topology order", () => {
  const decision = decide({}, { toRegion: null });
  assert.ok(decision.kind === "hand-over");
  assert.equal(decision.to, "pg-central");
});

test("a drained region is chosen only if it is requested, or no other is eligible", () => {
  const drained = new Set(["central"]);
  const to = (decision: ReturnType<typeof decideSwitchover>) => decision.kind === "hand-over" && decision.to;
  assert.equal(to(decide({ drained }, { toRegion: null })), "pg-east");
  assert.equal(to(decide({ drained }, { toRegion: "central" })), "pg-central");
  const reports = new Map([["pg-central", following("c#1")]]);
  assert.equal(to(decide({ drained, reports }, { toRegion: null })), "pg-central");
});

test("a request for another epoch is refused", () => {
  refuses(decide({}, { ifEpoch: 2 }), /for epoch 2, but .* is at epoch 3/);
  assert.equal(decide({}, { ifEpoch: 3 }).kind, "hand-over");
});

test("a region that already has the primary, or has no member, is refused", () => {
  refuses(decide({}, { toRegion: "west" }), /is already pg-west in west/);
  refuses(decide({}, { toRegion: "mars" }), /has no member in mars/);
});

test("a switchover waits for a target that is about to be ready", () => {
  const east = (more: Partial<MemberReport>, facts: Partial<SwitchoverFacts> = {}) =>
    decide({ reports: new Map([["pg-east", following("e#1", more)]]), ...facts });
  const waits = (decision: ReturnType<typeof decideSwitchover>, pattern: RegExp) => {
    assert.equal(decision.kind, "wait");
    assert.match(decision.because, pattern);
  };
  waits(east({ streaming: false }), /does not stream from the primary of epoch 3/);
  waits(east({ streaming: false, state: "rejoining" }), /its state is rejoining/);
  // This includes a target that is restarting.
  waits(east({ streaming: false, state: "hung" }), /^the PostgreSQL of pg-east does not answer/);
  waits(east({ epoch: 2 }), /does not stream from the primary of epoch 3/);
  waits(east({ position: 499 }), /501 bytes behind, but can catch up only 500/);
  assert.equal(east({ position: 500 }).kind, "hand-over");
  waits(east({ incarnation: "e#2" }), /has just joined/);
  waits(east({}, { silent: new Set(["east"]) }), /the agent of east is silent/);
});

test("an unreachable, corrupt or ineligible target, or one in maintenance, is refused with the reason", () => {
  refuses(
    decide({ reports: new Map(), silent: new Set(["east"]) }),
    /pg-east is out of reach, because the agent of east is silent/,
  );
  const damaged = following("e#1", { damaged: { failures: 1, since: 0 } });
  refuses(decide({ reports: new Map([["pg-east", damaged]]) }), /the data of pg-east is damaged/);
  refuses(decide({ inMaintenance: new Set(["east"]) }), /holdfast maintenance east --end/);
  refuses(decide({ dataStore: { ...store, jurisdictions: ["there"] } }), /jurisdiction here, allowed: there/);
  refuses(
    decide({
      dataStore: { ...store, members: store.members.map((member) => ({ ...member, promotable: false })) },
    }),
    /not promotable/,
  );
});

test("a target without its gate is refused", () => {
  const remarks = [{ key: "gate", urgency: "look", text: "its gate does not answer" }] as const;
  const reports = new Map([["pg-east", following("e#1", { remarks })]]);
  refuses(decide({ reports }), /the gate of pg-east does not answer/);
});

test("a request from the previous epoch is refused because its target is already primary", () => {
  refuses(decide({}, { toRegion: "west", ifEpoch: 2 }), /is already pg-west in west/);
});

test("a request without a region ranks its targets as a failover does", () => {
  for (const facts of [{ unsuited: new Set(["central"]) }, { storeMs: new Map([["central", 80]]) }]) {
    const decision = decide(facts, { toRegion: null });
    assert.equal(decision.kind === "hand-over" && decision.to, "pg-east");
    assert.equal(decide(facts, { toRegion: "central" }).kind, "hand-over");
  }
});

test("a target needs healthy copies of following state, unless the request accepts their loss", () => {
  const followingState = [{ name: "uploads", maxLagMs: 30_000, syncTimeoutMs: 20_000 }];
  const withCopies = (central: string, east?: string) => {
    const remarks = (code?: string) =>
      code ? [{ key: "state-copy-uploads", code, urgency: null, text: code }] : [];
    const reports = new Map([
      ["pg-central", following("c#1", { remarks: remarks(central) })],
      ["pg-east", following("e#1", { remarks: remarks(east) })],
    ]);
    return { dataStore: { ...store, followingState }, reports };
  };
  assert.deepEqual(
    ["healthy", "starting", undefined, "behind", "failing"].map(
      (code) => decide(withCopies("healthy", code)).kind,
    ),
    ["hand-over", "wait", "wait", "refuse", "refuse"],
  );
  const anywhere = decide(withCopies("failing", "healthy"), { toRegion: null, acceptsStateLoss: true });
  assert.equal(anywhere.kind === "hand-over" && anywhere.to, "pg-east");
  assert.equal(decide(withCopies("healthy", "failing"), { acceptsStateLoss: true }).kind, "hand-over");
});

test("a primary does not move to where its primary-only service is down", () => {
  const downServiceBeside = ({ name }: { name: string }) => (name === "pg-east" ? "shop" : undefined);
  refuses(decide({ downServiceBeside }), /shop fails its health check beside pg-east/);
  assert.equal(decide({ downServiceBeside }, { toRegion: null }).kind, "hand-over");
});
