/** Which members may be reseeded, and why other requests wait or are refused. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { decideReseed, type ReseedFacts } from "../../../src/core/decide/reseed.ts";
import type { LeaseRecord, MemberRef, MemberReport, RequestRecord } from "../../../src/core/model/record.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";
import { committedLease } from "../parts/lease.ts";
import { reportOn } from "../parts/member.ts";
import { requestFor } from "../parts/request.ts";

const [dataStore] = topologyOf(plainShape).dataStores;
assert.ok(dataStore);
const store = dataStore;

const damaged = { failures: 2, since: 0 };
const request = requestFor("reseed", "east");

/** By default only pg-central is published. */
const [central, east] = committedLease.durable.standbys;
assert.ok(central && east);
const leaseWith = (...standbys: readonly MemberRef[]): LeaseRecord => ({
  ...committedLease,
  durable: { ...committedLease.durable, standbys },
});
const lease = leaseWith(central);

function check(
  expected: "reseed" | "wait" | RegExp,
  asked: Partial<RequestRecord> = {},
  more: Readonly<Record<string, Partial<MemberReport>>> = {},
  world: Partial<Pick<ReseedFacts, "lease" | "dataStore" | "excluded">> = {},
): void {
  const reports: ReseedFacts["reports"] = new Map([
    ["pg-west", reportOn("w#1", { state: "primary", ...more["pg-west"] })],
    ["pg-central", reportOn("c#1", more["pg-central"])],
    ["pg-east", reportOn("e#1", { damaged, ...more["pg-east"] })],
  ]);
  const facts = { request: { ...request, ...asked }, lease, dataStore: store, reports, ...world };
  const decision = decideReseed(facts);
  if (typeof expected === "string") assert.equal(decision.kind, expected);
  else assert.match(decision.kind === "reseed" ? "it is taken up" : decision.because, expected);
}

test("a corrupt standby that streams is reseeded", () => {
  check("reseed");
  check("reseed", { ifEpoch: lease.epoch });
});

test("a standby that does not stream must rejoin first, because it may have unique writes", () => {
  check("wait", {}, { "pg-east": { state: "stopped", streaming: false } });
  check(
    /pg-east does not stream from the primary of epoch 3 \(its state is stopped\)/,
    {},
    {
      "pg-east": { state: "stopped", streaming: false },
    },
  );
  check(/does not stream from the primary of epoch 3/, {}, { "pg-east": { epoch: 2 } });
});

test("a standby without known corruption is not reseeded", () => {
  check(/knows of no damage to the data of pg-central/, { toRegion: "central" });
});

test("the primary is never reseeded, even if it is corrupt", () => {
  check(/pg-west is the primary: first move/, { toRegion: "west" });
  check(/pg-west is the primary/, { toRegion: "west" }, { "pg-west": { damaged } });
});

test("no standby is reseeded from a corrupt primary", () => {
  check(/the data of the primary, pg-west, is damaged as well/, {}, { "pg-west": { damaged } });
});

test("a request for another epoch, or for a region without a member, is refused", () => {
  check(/for epoch 9, but .* is at epoch 3/, { ifEpoch: 9 });
  check(/has no member in north/, { toRegion: "north" });
  check(/has no member in the target region \(the request names none\)/, { toRegion: null });
});

test("PROOF-1: a standby is unpublished before its reseed, which is refused if that is not allowed", () => {
  const published = leaseWith(central, east);
  check("wait", {}, {}, { lease: published });
  const strict = { ...store, strict: true };
  check(/commits wait for pg-east, and orders-db is strict/, {}, {}, { lease: published, dataStore: strict });
  check("reseed", {}, {}, { dataStore: strict });
  const asynchronous = { ...store, replication: "asynchronous" } as const;
  check("reseed", {}, {}, { lease: published, dataStore: asynchronous });
});

test("RPO-3: a strict data store keeps its last remote standby, unless an operator lets the primary run alone", () => {
  const strict = { ...store, strict: true, rpoMs: 5000 };
  const withFollower = { ...lease.durable, followers: [east], rpo: { position: 0, maxMs: 5000 } };
  for (const world of [
    { dataStore: { ...strict, replication: "asynchronous" }, lease: leaseWith(east) },
    { dataStore: { ...strict, survive: "zone" }, lease: { ...lease, durable: withFollower } },
  ] as const) {
    const onlyEast = { "pg-central": { streaming: false } };
    check(/writes would wait for pg-east.* holdfast maintenance east --begin --alone/, {}, onlyEast, world);
    check("reseed", {}, {}, world);
    check("reseed", {}, onlyEast, { ...world, excluded: new Set(["east"]) });
    check("reseed", {}, onlyEast, { ...world, dataStore: { ...world.dataStore, strict: false } });
  }
});
