/** Whether a region's hosts can be shut down while others are in maintenance. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  notReadyReason,
  quorumStandbysIn,
  shutdownBlockers,
  whyNoSwitchoverTarget,
} from "../../../src/core/model/shutdown-blockers.ts";
import type { StatusView } from "../../../src/core/model/status.ts";

/** A primary and its standbys, one per region, and a witness. */
function viewOf(regions: readonly string[], inMaintenance: readonly string[]): StatusView {
  const members = regions.map((region) => ({ name: `pg-${region}`, region, streaming: true }));
  return {
    dataStores: [
      {
        name: "shop-db",
        primary: { member: `pg-${regions[0]}`, region: regions[0] },
        durable: { acknowledgements: 1, standbys: members.slice(1).map(({ name }) => name) },
        members,
      },
    ],
    regions: [...regions, "witness"].map((name) => ({
      name,
      agentAlive: true,
      drains: inMaintenance.includes(name) ? [{ maintenance: { led: [] } }] : [],
    })),
  } as unknown as StatusView;
}

const because = (view: StatusView, region: string) =>
  shutdownBlockers(view, region).map((need) => need.because);

test("hosts of another region in maintenance count as switched off", () => {
  const three = ["a", "b", "c"];
  assert.deepEqual(because(viewOf(three, []), "c"), []);
  assert.deepEqual(because(viewOf(three, ["c"]), "c"), []);
  assert.deepEqual(because(viewOf(three, ["b"]), "c"), [
    "shop-db would have no standby while b is in maintenance",
    "2 agents would be alive while b is in maintenance, but a failover needs 3",
  ]);
  assert.deepEqual(because(viewOf(["a", "b", "c", "d"], ["b"]), "c"), []);
  assert.deepEqual(because(viewOf(["a", "b"], ["witness"]), "b"), [
    "shop-db would have no standby",
    "1 agent would be alive while witness is in maintenance, but a failover needs 2",
  ]);
  assert.match(because(viewOf(three, ["a"]), "witness").join(), /primary of shop-db is in a, which is in/);
});

test("a primary is not handed to a region whose hosts may be switched off", () => {
  assert.equal(whyNoSwitchoverTarget(viewOf(["a", "b"], []), "a"), "");
  assert.equal(whyNoSwitchoverTarget(viewOf(["a", "b", "c"], ["b"]), "a"), "");
  assert.equal(whyNoSwitchoverTarget(viewOf(["a", "b"], ["b"]), "b"), "");
  assert.match(
    whyNoSwitchoverTarget(viewOf(["a", "b"], ["b"]), "a"),
    /only move to b, .*"holdfast maintenance b --end"$/,
  );
});

test("with a WAL copy, the only standby may be shut down", () => {
  const view = viewOf(["a", "b"], []);
  const [store] = view.dataStores;
  const walCopy = { name: "shop-db-wal", region: "witness", streaming: true };
  const durable = { acknowledgements: 1, standbys: ["pg-b", "shop-db-wal"] };
  const kept = { ...view, dataStores: [{ ...store, walCopy, durable }] } as unknown as StatusView;
  assert.deepEqual(because(view, "b"), ["shop-db would have no standby"]);
  assert.deepEqual(because(kept, "b"), []);
});

test("an agent that is known to be down does not count as a voter, despite a recent heartbeat", () => {
  const view = viewOf(["a", "b"], []);
  const regions = view.regions.map((one) => (one.name === "b" ? { ...one, isGone: true as const } : one));
  assert.deepEqual(because(view, "witness"), []);
  assert.deepEqual(because({ ...view, regions }, "witness"), [
    "1 agent would be alive, but a failover needs 2",
  ]);
});

test("a witness may not be shut down while commits wait only for its WAL copy, and is ready once that copy streams", () => {
  const view = viewOf(["a", "b"], []);
  const [store] = view.dataStores;
  const withCopies = (isStandbyWell: boolean, streaming = true) => {
    const walCopy = { name: "shop-db-wal", region: "witness", streaming };
    const durable = { acknowledgements: 1, standbys: [...(isStandbyWell ? ["pg-b"] : []), walCopy.name] };
    const members = store?.members.map((one) => ({ ...one, streaming: isStandbyWell }));
    const dataStores = [{ ...store, members, walCopy, durable }];
    return { ...view, services: [], dataStores } as unknown as StatusView;
  };
  assert.deepEqual(because(withCopies(false), "witness"), ["shop-db would have no standby"]);
  assert.deepEqual(because(withCopies(true), "witness"), []);
  assert.equal(quorumStandbysIn(withCopies(true), "witness").length, 1);
  assert.equal(notReadyReason(withCopies(true, false), "witness"), "shop-db-wal does not stream yet");
  assert.equal(notReadyReason(withCopies(true), "witness"), "");
});

test("commits do not wait for an asynchronous standby, although it stays published", () => {
  const view = viewOf(["a", "b", "c"], ["b"]);
  const dataStores = view.dataStores.map((one) => ({
    ...one,
    durable: { ...one.durable, acknowledgements: 0 },
  }));
  assert.deepEqual(
    [quorumStandbysIn(view, "b").length, quorumStandbysIn({ dataStores }, "b").length],
    [1, 0],
  );
});
