/** A witness's WAL copy is treated like a standby wherever commits may wait for it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { lowestWalEnd } from "../../../src/agent/process/open-wal-copies.ts";
import { diffTopologies } from "../../../src/core/config/diff.ts";
import { irreversibleChanges, whyNotApplicable } from "../../../src/core/config/plan.ts";
import { isUnmeasured } from "../../../src/core/review/changes.ts";
import { watchedIn } from "../../../src/features/rollout/decisions/progress.ts";
import { threeRegions } from "../../agent/three-regions.ts";
import { about, led, lost, member } from "./worlds.ts";

const plain = threeRegions();
const keptIn = (folder: string) => ({
  ...plain,
  dataStores: plain.dataStores.map((store) => ({
    ...store,
    walCopy: { name: "orders-db-wal", region: "north", host: "10.3.0.5", folder },
  })),
});

test("strict writes that wait for an unresponsive witness need action now", () => {
  const store = {
    ...led,
    isStrict: true,
    stalled: "orders-wal does not answer",
    durable: { acknowledgements: 1, standbys: ["orders-wal"] },
    walCopy: member("orders-wal", "west", { role: "none" }),
  };
  const { you, now } = about({ ...lost, dataStores: [store] });
  assert.equal(you, "act");
  assert.ok(now.some(({ key }) => key === "writes-stalled/orders"));
});

test("a WAL copy's streaming problem does not resolve while there is no primary", () => {
  const store = { ...led, walCopy: member("orders-wal", "west", { role: "none", streaming: false }) };
  assert.ok(isUnmeasured({ ...lost, dataStores: [{ ...store, primary: null }] }, "not-streaming/orders-wal"));
});

test("topology changes are checked against the WAL copy, and cannot move its directory", () => {
  const facts = { leading: new Set<string>(), alive: new Set<string>() };
  assert.ok(watchedIn(keptIn("/wal")).has("orders-db-wal"));
  assert.match(whyNotApplicable(keptIn("/wal"), keptIn("/other"), facts).join(), /would start empty/);
  assert.deepEqual(whyNotApplicable(plain, keptIn("/wal"), facts), []);
  assert.match(irreversibleChanges(diffTopologies(plain, keptIn("/wal"))).join(), /WAL contains row data/);
});

test("a WAL copy retains WAL for the members of the current topology", () => {
  const agents = Object.fromEntries(
    ["west", "central"].map((region, at) => [
      region,
      { record: { members: { [`pg-${region}`]: { position: 300 - 100 * at } } } },
    ]),
  );
  const least = (topology: typeof plain) =>
    lowestWalEnd("orders-db", { topology, agents } as unknown as Parameters<typeof lowestWalEnd>[1]);
  const dataStores = plain.dataStores.map((store) => ({ ...store, members: store.members.slice(0, 1) }));
  assert.deepEqual([least(plain), least({ ...plain, dataStores })], [200, 300]);
});
