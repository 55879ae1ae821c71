/** Which region is upgraded next, and when it has to wait. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { planUpgrade } from "../../src/cli/upgrade/upgrade-plan.ts";
import type { MemberView, RegionView, StatusView } from "../../src/core/model/status.ts";
import { newest } from "../../src/core/model/version.ts";
import { statusView } from "../agent/api/fake-handlers.ts";

const names = ["west", "central", "north"] as const;

const member = (region: string, more: Partial<MemberView> = {}): MemberView => ({
  name: `pg-${region}`,
  region,
  state: region === "west" ? "primary" : "standby",
  role: region === "west" ? "primary" : "standby",
  lagBytes: 0,
  position: 100,
  epoch: 3,
  streaming: region !== "west",
  sealed: false,
  freePercent: 50,
  ...more,
});

const region = (name: string, more: Partial<RegionView> = {}): RegionView => ({
  name,
  state: "active",
  agentAlive: true,
  beatMsAgo: 1,
  sees: {},
  ...more,
});

const viewOf = (more: Partial<StatusView> = {}, members = names.map((name) => member(name))): StatusView => ({
  ...statusView,
  regions: names.map((name) => region(name)),
  dataStores: [
    {
      name: "orders-db",
      epoch: 3,
      phase: "committed",
      primary: { member: "pg-west", region: "west" },
      holder: "pg-west",
      leaseLeftMs: 1000,
      frozen: false,
      durable: { acknowledgements: 1, standbys: ["pg-central", "pg-north"] },
      members,
      holding: "",
    },
  ],
  ...more,
});

/** Each agent's report. An agent of 0.1.0 reports neither its own version nor those of others. */
function plan(versions: readonly string[], view: StatusView = viewOf(), beside: Record<string, string> = {}) {
  const answers = names.map((name, at) => {
    const { version: _, ...first } = view;
    const version = versions[at] ?? "";
    const regions = names.map((other, index) => region(other, { version: versions[index] ?? null, beside }));
    return {
      region: name,
      because: "",
      answer: version === "0.1.0" ? first : version === "" ? null : { ...view, version, regions },
    };
  });
  return planUpgrade(view, answers, "0.2.0");
}

test("UPGRADE-1: regions without a primary are upgraded first, and the primary's region last", () => {
  assert.equal(plan(["0.1.0", "0.1.0", "0.1.0"]).next, "central");
  assert.equal(plan(["0.1.0", "0.2.0", "0.1.0"]).next, "north");
  const last = plan(["0.1.0", "0.2.0", "0.2.0"]);
  assert.deepEqual([last.next, last.waitsFor], ["west", []]);
  assert.equal(plan(["0.2.0", "0.2.0", "0.2.0"]).next, null);
});

test("a partly upgraded region is finished before the next one", () => {
  const half = plan(["0.2.0", "0.2.0", "0.1.0"], viewOf(), { "edge edge-west": "0.1.0" });
  assert.deepEqual([half.next, half.regions[0]?.state], ["west", "half"]);
});

test("UPGRADE-2: the next region waits for the others' standbys and agents, but not for those that the topology lacks", () => {
  const members = [member("west"), member("central"), member("north", { streaming: false })];
  const waiting = plan(["0.1.0", "0.1.0", "0.1.0"], viewOf({}, members));
  assert.deepEqual([waiting.next, waiting.waitsFor], ["central", ["orders-db would have no standby"]]);
  const regions = names.map((name) => region(name, { agentAlive: name !== "north" }));
  assert.deepEqual(plan(["0.1.0", "0.1.0", ""], viewOf({ regions })).waitsFor, [
    "1 agent would be alive, but a failover needs 2",
  ]);
  const two = plan(["0.1.0", "0.1.0", "0.1.0"], viewOf({}, members.slice(0, 2)));
  assert.deepEqual([two.waitsFor, two.lacks], [[], ["orders-db would have no standby"]]);
});

test("versions are compared by their numbers", () => {
  assert.equal(newest(["0.2.0", "0.10.0", "0.9.3"]), "0.10.0");
  assert.equal(newest(["1.0.0", "0.99.0"]), "1.0.0");
});

test("a region in maintenance is upgraded first, because no other may go down meanwhile", () => {
  const order = { number: 1, percent: 100, forMs: 0, by: "lead", why: "", at: 0, service: null, staying: [] };
  const drains = [{ ...order, maintenance: { led: [] } }];
  const regions = names.map((name) => region(name, name === "north" ? { drains } : {}));
  const { next, waitsFor } = plan(["0.1.0", "0.1.0", "0.1.0"], viewOf({ regions }));
  assert.deepEqual([next, waitsFor], ["north", []]);
});
