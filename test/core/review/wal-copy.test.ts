/** The WAL that a witness keeps counts wherever commits may wait for a copy. */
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

test("strict writes that wait for a silent witness cannot wait until morning", () => {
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

test("that it gets no WAL is not over because the primary is gone", () => {
  const store = { ...led, walCopy: member("orders-wal", "west", { role: "none", streaming: false }) };
  assert.ok(isUnmeasured({ ...lost, dataStores: [{ ...store, primary: null }] }, "not-streaming/orders-wal"));
});

test("a new topology is judged by it too, and does not move it", () => {
  const facts = { leading: new Set<string>(), alive: new Set<string>() };
  assert.ok(watchedIn(keptIn("/wal")).has("orders-db-wal"));
  assert.match(whyNotApplicable(keptIn("/wal"), keptIn("/other"), facts).join(), /would start empty/);
  assert.deepEqual(whyNotApplicable(plain, keptIn("/wal"), facts), []);
  assert.match(irreversibleChanges(diffTopologies(plain, keptIn("/wal"))).join(), /WAL contains row data/);
});

test("it keeps what the members of today lack, not those that it was opened with", () => {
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
