/** Which member may claim a lease, and why the others wait. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type ClaimFacts, decideClaim } from "../../../src/core/decide/claim.ts";
import type { MemberReport } from "../../../src/core/model/record.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";
import { committedLease as lease } from "../parts/lease.ts";

const topology = topologyOf(plainShape);
const [dataStore] = topology.dataStores;
assert.ok(dataStore);

const sealed = (position: number, incarnation: string, floor = 3): MemberReport => ({
  state: "standby",
  incarnation,
  timeline: 1,
  position,
  epoch: 0,
  floor,
  seal: { basis: 40, position },
  streaming: false,
});

function facts(more: Partial<ClaimFacts> = {}): ClaimFacts {
  assert.ok(dataStore);
  return {
    lease,
    revision: 40,
    sealRevision: 40,
    dataStore,
    regions: topology.regions,
    mode: "auto",
    member: "pg-central",
    reports: new Map([
      ["pg-central", sealed(200, "c#1")],
      ["pg-east", sealed(150, "e#1")],
    ]),
    fetchedWal: null,
    voters: [["west"], ["central"], ["east"]],
    overdue: new Set(),
    lossAllowedAt: 0,
    evidenceAt: 0,
    unsuited: new Set(),
    votes: new Set(["central", "east"]),
    storeMs: new Map(),
    silent: new Set(),
    drained: new Set(),
    leaseEndedAt: 1000,
    now: 1000,
    candidateDelayMs: 2000,
    approval: null,
    ...more,
  };
}

const accepted = { request: "r1", allowDataLoss: true };
/** A time by which all standbys could have been sealed. */
const later = 3000;

function check(more: Partial<ClaimFacts>, expected: "claim" | RegExp): void {
  const decision = decideClaim(facts(more));
  if (expected === "claim") assert.equal(decision.kind, "claim", decision.because);
  else {
    assert.ok(decision.kind === "hold", decision.because);
    assert.match(decision.because, expected);
    // An action that the message suggests must also appear in `pendingDecision`.
    const offered = /--allow-data-loss/.test(decision.because) ? "loss" : undefined;
    const isAsked = /holdfast approve/.test(decision.because);
    assert.equal(decision.pendingDecision?.kind, isAsked ? "approval" : offered, decision.because);
  }
}

test("with a majority of votes and enough seals, the most advanced standby claims immediately", () => {
  check({}, "claim");
});

test("a minority of votes allows no claim, and a vacant lease needs no votes (LEASE-4)", () => {
  check(
    { votes: new Set(["central"]) },
    /1 of 3 regions voted that the lease of epoch 3 has expired, 2 are needed/,
  );
  check({ votes: new Set(), lease: { ...lease, phase: "vacant" } }, "claim");
});

test("a failover does not wait for a rolled-back standby that has reported its seal (PROOF-7)", () => {
  const [central, east] = lease.durable.standbys;
  assert.ok(central && east);
  const standbys = [central, { ...east, flushed: 160 }];
  const put = { lease: { ...lease, durable: { ...lease.durable, standbys } } };
  check(put, /1 of 2 copies could be compared.*2 are needed; to accept the loss of writes, run/s);
  check({ ...put, approval: accepted, now: later }, "claim");
});

test("one of two required seals is no proof, and the reason names the operator's command", () => {
  const reports = new Map([["pg-central", sealed(200, "c#1")]]);
  check({ reports }, /1 of 2 copies could be compared.*--allow-data-loss/s);
  check({ reports, approval: accepted, now: later }, "claim");
  check({ reports, approval: { request: "r1", allowDataLoss: false } }, /1 of 2/);
});

test("accepted data loss is minimized: standbys get time to seal, and the most advanced goes first", () => {
  const nobody = { ...lease.durable, acknowledgements: 0, standbys: [] };
  const unpublished = { lease: { ...lease, durable: nobody }, approval: accepted };
  check({ ...unpublished }, /waiting for other members/);
  check({ ...unpublished, now: later }, "claim");
  check({ ...unpublished, member: "pg-east", now: later }, /pg-central is a better candidate/);
  check({ ...unpublished, member: "pg-east", now: later + 12_000 }, "claim");
  check(
    { ...unpublished, approval: null, now: later },
    /only pg-west may become primary again.*--allow-data-loss|cannot show that it has/,
  );
});

test("a rebuilt standby is not trusted by its name (TRAP-4)", () => {
  const reports = new Map([
    ["pg-central", sealed(200, "c#1")],
    ["pg-east", sealed(150, "e#2")],
  ]);
  check({ reports }, /1 of 2 copies could be compared/);
});

test("SAFE-14: a member in a forbidden jurisdiction never claims, even as the only candidate", () => {
  check({ dataStore: { ...facts().dataStore, jurisdictions: ["elsewhere"] } }, /jurisdiction here/);
  check({ dataStore: { ...facts().dataStore, jurisdictions: ["here"] } }, "claim");
});

test("the modes observe, advise and approve do not fail over without an operator", () => {
  check({ mode: "observe" }, /mode observe/);
  check({ mode: "advise" }, /mode advise: pg-central/);
  check({ mode: "approve" }, /waiting for approval to promote the standby with the most writes;/);
});

test("every mode allows an approved claim, and a claim by the last primary", () => {
  const back = { lease, member: "pg-west", reports: new Map([["pg-west", sealed(200, "w#1")]]) };
  const handover = { to: "pg-central", request: "r1" };
  for (const mode of ["observe", "advise", "approve"] as const) {
    check({ mode, approval: { request: "r1", allowDataLoss: false } }, "claim");
    check({ mode, lease: { ...lease, handover } }, "claim");
    check({ mode, ...back }, "claim");
    // No other member may claim, so the last primary does not wait.
    check({ mode, ...back, reports: new Map([...facts().reports, ...back.reports]) }, "claim");
  }
});

test("the second-best candidate waits for the best, and then claims", () => {
  const reports = new Map([
    ["pg-central", sealed(150, "c#1")],
    ["pg-east", sealed(150, "e#1")],
  ]);
  const second = { reports, member: "pg-east" };
  check({ ...second, now: 1000 }, /pg-central is a better candidate/);
  check({ ...second, now: 3001 }, "claim");
});

test("a standby in a drained region ranks after other proven standbys", () => {
  const drained = new Set(["central"]);
  const reports = new Map([
    ["pg-central", sealed(150, "c#1")],
    ["pg-east", sealed(150, "e#1")],
  ]);
  check({ reports, drained }, /waiting for pg-east to take over/);
  check({ reports, drained, member: "pg-east" }, "claim");
  check({ reports, drained, now: 4000 }, "claim");
});

test("candidates rank by WAL position, then by control store latency", () => {
  const reports = new Map([
    ["pg-central", sealed(150, "c#1")],
    ["pg-east", sealed(150, "e#1")],
  ]);
  const storeMs = new Map([
    ["central", 160],
    ["east", 80],
  ]);
  check({ reports, storeMs }, /pg-east is a better candidate/);
  check({ reports, storeMs, member: "pg-east" }, "claim");
  check({ storeMs }, "claim");
});

test("SAFE-1: a claim needs an operator if a member has a later epoch than the control store", () => {
  const reports = new Map([
    ["pg-central", sealed(200, "c#1")],
    ["pg-east", sealed(150, "e#1", 9)],
  ]);
  check({ reports }, /it records epoch 3, but a member was already primary of epoch 9.*--allow-data-loss/s);
  check({ reports, approval: { request: "r1", allowDataLoss: false } }, /it records epoch 3/);
});

test("SAFE-1: a claim needs an operator if a member has a later publication than the control store", () => {
  const reports = (publication: number, floor?: number) =>
    new Map([
      ["pg-central", sealed(200, "c#1")],
      ["pg-east", { ...sealed(150, "e#1", floor), publication }],
    ]);
  const older = { reports: reports(2, lease.epoch) };
  check(
    older,
    /it records version 0 of the replication quorum of epoch 3, but a member has saved version 2.*--allow-data-loss/s,
  );
  check({ ...older, approval: { request: "r1", allowDataLoss: false } }, /it records version 0/);
  check({ ...older, approval: accepted, now: later }, "claim");
  check({ reports: reports(2, lease.epoch - 1) }, "claim");
  // PROOF-2: the last primary has every write, whichever standbys the store lists.
  const own = new Map([...older.reports, ["pg-west", sealed(200, "w#1", lease.epoch)]] as const);
  check({ reports: own, member: "pg-west", now: 60_000 }, "claim");
  check({ reports: reports(0, lease.epoch) }, "claim");
});

test("SAFE-3: the next epoch is above every floor, also when the store was restored from an older snapshot", () => {
  const reports = new Map([
    ["pg-central", sealed(200, "c#1")],
    ["pg-east", sealed(150, "e#1", 9)],
  ]);
  const decision = decideClaim(facts({ reports, member: "pg-east", approval: accepted, now: later }));
  assert.ok(decision.kind === "claim");
  assert.equal(decision.epoch, 10);
  assert.match(decision.because, /request r1 accepts the loss of writes/);
});

const damaged = { failures: 2, since: 0 };

test("CLAIM-1: a corrupt standby does not claim, but counts in an intact standby's proof", () => {
  const reports = (central: number) =>
    new Map([
      ["pg-central", { ...sealed(central, "c#1"), damaged }],
      ["pg-east", sealed(150, "e#1")],
    ]);
  check({ reports: reports(150) }, /the data of pg-central is damaged/);
  // The claim does not wait for an ineligible member.
  check({ reports: reports(150), member: "pg-east" }, "claim");
  check({ reports: reports(200), member: "pg-east" }, /1 of 2 copies could be compared/);
});

test("CLAIM-1: candidates do not wait for a corrupt switchover target", () => {
  const reports = new Map([
    ["pg-central", { ...sealed(150, "c#1"), damaged }],
    ["pg-east", sealed(150, "e#1")],
  ]);
  const handover = { to: "pg-central", request: "r1" };
  check({ reports, member: "pg-east", lease: { ...lease, handover } }, "claim");
});

test("CLAIM-1: with accepted data loss, a corrupt standby claims if no intact one is sealed", () => {
  const central = { ...sealed(200, "c#1"), damaged };
  check({ reports: new Map([["pg-central", central]]), approval: accepted, now: later }, "claim");
  check(
    { reports: new Map([["pg-central", central]]), approval: { ...accepted, allowDataLoss: false } },
    /is damaged.*--allow-data-loss/,
  );
  const reports = new Map([
    ["pg-central", central],
    ["pg-east", sealed(150, "e#1")],
  ]);
  check({ reports, approval: accepted }, /the data of pg-central is damaged/);
  check({ reports, approval: accepted, silent: new Set(["east"]), now: later }, "claim");
});

test("CLAIM-1: a corrupt last primary ranks last, and claims if no other member has a proof", () => {
  const west = { ...sealed(200, "w#1"), damaged };
  const alone = { ...lease, durable: { ...lease.durable, acknowledgements: 0, standbys: [] } };
  check({ reports: new Map([["pg-west", west]]), member: "pg-west", lease: alone }, "claim");
  const reports = new Map([
    ["pg-west", west],
    ["pg-central", sealed(150, "c#1")],
    ["pg-east", sealed(150, "e#1")],
  ]);
  check({ reports, member: "pg-west" }, /pg-central is a better candidate/);
});

test("a rolled-back last primary claims only as an accepted data loss", () => {
  const reports = new Map([["pg-west", sealed(150, "restored")]]);
  const decision = decideClaim(
    facts({ member: "pg-west", reports, votes: new Set(["west", "east"]), approval: accepted, now: later }),
  );
  assert.equal(decision.kind, "claim");
  assert.match(decision.because, /^request r1 accepts the loss of writes/);
});

test("a claim states whether it may lose writes", () => {
  const losesWith = (more: Partial<ClaimFacts>) => {
    const decision = decideClaim(facts({ now: later, ...more }));
    return decision.kind === "claim" ? decision.dataLoss : decision.because;
  };
  assert.ok(dataStore);
  const asynchronous = { ...dataStore, replication: "asynchronous", rpoMs: 5000 } as const;
  const reports = facts().reports;
  const west = { ...sealed(200, "w#1"), early: [{ who: "role app", mend: "" }] };
  const ended = { ...lease, durable: { ...lease.durable, final: true } };
  assert.equal(losesWith({}), null);
  assert.deepEqual(losesWith({ dataStore: asynchronous }), { maxMs: 5000 });
  assert.equal(losesWith({ dataStore: asynchronous, lease: ended }), null);
  assert.deepEqual(losesWith({ reports: new Map([...reports, ["pg-west", west]]) }), {});
  const alone = new Map([["pg-central", sealed(200, "c#1")]]);
  assert.deepEqual(losesWith({ reports: alone, approval: accepted }), {});
});

test("data loss is not suggested while a running standby may still complete the proof", () => {
  const open = { ...sealed(150, "e#1"), seal: null };
  const with_ = (report: MemberReport) =>
    new Map([
      ["pg-central", sealed(200, "c#1")],
      ["pg-east", report],
    ]);
  check({ reports: with_(open) }, /waiting for pg-east to report which writes it has$/);
  check(
    { reports: with_({ ...open, state: "stopped" }) },
    /waiting for pg-east to come back; if that is impossible, to accept the loss of writes/,
  );
  check({ reports: with_(open), silent: new Set(["east"]) }, /needed; to accept the loss/);
  check({ reports: with_({ ...open, incarnation: "e#2" }) }, /needed; to accept the loss/);
  check({ member: "pg-east" }, /another member has more WAL, and may take over$/);
});

test("a suggestion to accept data loss names the hosts whose return would avoid it", () => {
  const reports = new Map([["pg-central", sealed(200, "c#1")]]);
  const awaits = (more: Partial<ClaimFacts>) => {
    const decision = decideClaim(facts({ reports, ...more }));
    return decision.kind === "hold" ? decision.pendingDecision?.awaits : null;
  };
  assert.deepEqual(awaits({ silent: new Set(["west", "east"]) }), ["west", "east"]);
  // The member runs, but has lost its data.
  const [central, east] = lease.durable.standbys;
  assert.ok(central && east);
  const standbys = [central, { ...east, flushed: 160 }];
  const put = { ...lease, durable: { ...lease.durable, standbys } };
  const sealedBoth = new Map([...reports, ["pg-east", sealed(150, "e#1")] as const]);
  assert.deepEqual(awaits({ lease: put, reports: sealedBoth }), ["west"]);
});

test("a standby with a replay backlog claims after replaying, and yields to an equally proven one (CLAIM-2)", () => {
  const replay = { behindBytes: 900e6, behindMs: 60_000, heldBy: "" };
  const central = { ...sealed(200, "c#1"), replay };
  const east = sealed(200, "e#1");
  const reports = new Map([
    ["pg-central", central],
    ["pg-east", east],
  ]);
  check({ reports }, /pg-central must replay 859 MiB/);
  check({ reports, member: "pg-east" }, "claim");
  const both = new Map([
    ["pg-central", { ...central, replay: { ...replay, behindBytes: 1e6 } }],
    ["pg-east", { ...east, replay }],
  ]);
  check({ reports: both }, "claim");
  check({ reports: both, member: "pg-east", now: 9000 }, /pg-east must replay 859 MiB/);
  // Only this standby has enough WAL, so the failover waits for its replay.
  const alone = new Map([
    ["pg-central", central],
    ["pg-east", sealed(150, "e#1")],
  ]);
  check({ reports: alone, member: "pg-east" }, /another member has more WAL, and may take over/);
});

test("a forced failover waits for a replaying standby's newer writes until it has fetched them (SERVE-1)", () => {
  const timeToServe = { ms: 60_000, walBytes: 20e6 };
  const reports = new Map([
    ["pg-central", { ...sealed(200, "c#1"), timeToServe }],
    ["pg-east", sealed(150, "e#1")],
  ]);
  const forced = {
    reports,
    member: "pg-east",
    approval: { request: "r", allowDataLoss: true },
    now: 900_000,
  };
  assert.equal(decideClaim(facts(forced)).kind, "hold");
  const decision = decideClaim(facts({ ...forced, fetchedWal: { from: "pg-central", position: 200 } }));
  assert.equal(decision.kind === "claim" && decision.dataLoss, null);
});

test("a replay backlog only delays or reorders claims, and never enables one (CLAIM-2)", () => {
  let seed = 7;
  const below = (limit: number) => {
    seed = (seed * 48_271) % 2_147_483_647;
    return seed % limit;
  };
  const names = ["pg-central", "pg-east"] as const;
  const incarnations = { "pg-central": "c#1", "pg-east": "e#1" };
  let putOff = 0;
  for (let round = 0; round < 2000; round++) {
    const plain = names.map((name) => [name, sealed(90 + 10 * below(12), incarnations[name])] as const);
    const busy = plain.map(([name, report]) => {
      const behindBytes = below(3) * 300e6;
      const replay = { behindBytes, behindMs: null, heldBy: "" };
      return [name, behindBytes === 0 ? report : { ...report, replay }] as const;
    });
    // Late enough that no candidate still waits for a better one.
    const claimants = (reports: typeof busy, now = 100_000) =>
      names.filter(
        (member) => decideClaim(facts({ member, reports: new Map(reports), now })).kind === "claim",
      );
    const could = claimants(plain);
    const can = claimants(busy);
    const ready = new Set(busy.filter(([, { replay }]) => replay === undefined).map(([name]) => name));
    assert.deepEqual(
      can,
      could.filter((name) => ready.has(name)),
    );
    // At most one candidate claims immediately, preferably one without a backlog.
    const first = claimants(busy, 1000);
    assert.ok(first.length <= 1);
    assert.equal(first.length, Math.min(1, can.length));
    putOff += could.length - can.length;
  }
  assert.ok(putOff > 100);
});

test("with an outdated control store and accepted data loss, its last primary ranks by its actual data", () => {
  const reports = new Map([
    ["pg-west", sealed(150, "w#1", 5)],
    ["pg-east", sealed(200, "e#1", 5)],
  ]);
  const forced = { reports, approval: accepted, now: later };
  check({ ...forced, member: "pg-west" }, /pg-east is a better candidate/);
  check({ ...forced, member: "pg-east" }, "claim");
});

test("with accepted data loss, a member of the latest epoch ranks before one with more WAL from an older epoch", () => {
  const reports = new Map([
    ["pg-west", sealed(900, "w#1", 3)],
    ["pg-east", sealed(200, "e#1", 5)],
  ]);
  const forced = { reports, approval: accepted, now: later };
  check({ ...forced, member: "pg-west" }, /pg-east is a better candidate/);
  check({ ...forced, member: "pg-east" }, "claim");
});

test("CLAIM-4: a standby in a region with too little capacity or too much latency waits for a better one, and then takes over", () => {
  const unsuited = new Set(["central"]);
  check({ unsuited }, /pg-east to take over, because its location is preferred/);
  check({ unsuited, now: 4000 }, "claim");
  const reports = new Map([
    ["pg-central", sealed(150, "c#1")],
    ["pg-east", sealed(150, "e#1")],
  ]);
  check({ unsuited, reports, member: "pg-east" }, "claim");
});

/** When the member claims if nothing else happens. */
function claimsAt(more: Partial<ClaimFacts>, now = more.evidenceAt ?? 1000): number | null {
  const decision = decideClaim(facts({ ...more, now }));
  if (decision.kind === "claim") return now;
  return decision.until === null ? null : claimsAt(more, decision.until);
}

const withCentral = (report: MemberReport) => new Map([...facts().reports, ["pg-central", report]]);

test("CLAIM-5: the wait for a better candidate starts with the last vote, seal or approval", () => {
  const late = { reports: withCentral(sealed(150, "c#1")), evidenceAt: 60_000 };
  assert.equal(claimsAt(late), 60_000);
  assert.equal(claimsAt({ ...late, member: "pg-east" }), 62_000);
});

test("CLAIM-5: a claim that may lose writes waits for a standby that may have more, while its agent responds", () => {
  const asynchronous = {
    dataStore: { ...facts().dataStore, replication: "asynchronous" },
    lease: { ...lease, durable: { ...lease.durable, acknowledgements: 0 } },
  } as const;
  const behind = { ...asynchronous, member: "pg-east" };
  const overdue = new Set(["central"]);
  const unsealed = { ...sealed(100, "c#1"), seal: null };
  assert.equal(claimsAt(asynchronous), 1000);
  assert.equal(claimsAt({ ...asynchronous, drained: new Set(["central"]) }), 1000);
  assert.equal(claimsAt(behind), 13_000);
  assert.equal(claimsAt({ ...behind, overdue }), 3000);
  assert.equal(claimsAt({ ...behind, reports: withCentral(unsealed) }), 13_000);
  assert.equal(claimsAt({ ...behind, reports: withCentral(unsealed), overdue }), 1000);
  assert.equal(claimsAt({ ...behind, reports: withCentral({ ...unsealed, state: "hung" }) }), 1000);
  assert.equal(claimsAt({ member: "pg-east", reports: withCentral(unsealed), approval: accepted }), 15_000);
});

test("a standby with a full disk ranks after one in a drained region, but takes over if no other does", () => {
  const full = { reports: withCentral({ ...sealed(150, "c#1"), full: true }), drained: new Set(["east"]) };
  assert.equal(claimsAt({ ...full, member: "pg-east" }), 1000);
  assert.equal(claimsAt(full), 4000);
});
