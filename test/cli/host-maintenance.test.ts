/** Maintenance and upgrade of one host, in a region of three hosts whose commits survive the loss of a zone. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { planUpgrade } from "../../src/cli/upgrade/upgrade-plan.ts";
import { maintenanceOf, shutdownBlockers } from "../../src/core/model/shutdown-blockers.ts";
import type { StatusView } from "../../src/core/model/status.ts";
import { maintenanceSteps } from "../../src/features/plans/decisions/maintenance.ts";
import { whyNotDone } from "../../src/features/plans/decisions/measure.ts";

function viewOf(primary: string, inMaintenance = "", west = ["west", "west-b", "west-c"]): StatusView {
  const member = (region: string, hostName: string) => ({
    name: `pg-${hostName}`,
    region,
    hostName,
    streaming: true,
  });
  const agent = (name: string) => ({
    name,
    agentAlive: true,
    version: "0.4.0",
    drains: name === inMaintenance ? [{ isOfHost: west.includes(name), maintenance: { led: ["db"] } }] : [],
  });
  const standbys = west.filter((host) => host !== primary).map((host) => `pg-${host}`);
  return {
    dataStores: [
      {
        name: "db",
        phase: "committed",
        primary: { member: `pg-${primary}`, region: "west", hostName: primary },
        durable: { acknowledgements: 1, standbys },
        members: [...west.map((host) => member("west", host)), member("east", "east")],
      },
    ],
    regions: [
      { name: "west", hosts: west.map((host) => ({ ...agent(host), region: "west" })) },
      agent("east"),
      agent("north"),
    ],
  } as unknown as StatusView;
}

const needs = (view: StatusView, scope: string) =>
  shutdownBlockers(view, scope).map(({ because: _because, ...need }) => need);

test("maintenance of a host is distinct from maintenance of its region, even if they have the same name", () => {
  const view = viewOf("west-b", "west");
  assert.deepEqual(needs(view, "west:west"), []);
  assert.deepEqual(needs(view, "west"), [{ isPermanent: false, primaryOf: "db" }]);
  assert.ok(maintenanceOf(view, "west:west"));
  assert.equal(maintenanceOf(view, "west"), undefined);
});

test("maintenance of the last standby in the primary's region needs a waiver, although another region has a standby", () => {
  assert.deepEqual(needs(viewOf("west", "west-b"), "west:west-c"), [
    { isPermanent: false, isWaivable: true },
  ]);
  assert.deepEqual(needs(viewOf("west", "", ["west", "west-b"]), "west:west-b"), [
    { isPermanent: true, isWaivable: true },
  ]);
});

test("a region of three hosts counts as one voter when maintenance checks the quorum", () => {
  assert.deepEqual(needs(viewOf("west", "north"), "east"), [{ isPermanent: false }]);
  assert.deepEqual(needs(viewOf("west", "north"), "west:west-c"), []);
});

test("host maintenance moves the primary to another host of its region, and back afterwards", () => {
  const [home, away] = [viewOf("west"), viewOf("west-b", "west")];
  for (const [direction, before, after] of [
    ["leave", home, away],
    ["return", away, home],
  ] as const) {
    const [, move] = maintenanceSteps(before, { direction, region: "west:west" });
    assert.ok(move);
    assert.deepEqual(
      [before, after].map((view) => whyNotDone(move.act, view) === ""),
      [false, true],
    );
  }
});

test("a drain waits for the edges of every host except those that it drains", () => {
  const isDone = (scope: string, inMaintenance: string, waitsFor: readonly string[]) => {
    const view = viewOf("west", inMaintenance);
    const drains = [{ service: null, percent: 100, number: 1, isOfHost: scope !== "west" }];
    const regions = view.regions.map((region) =>
      scope === region.name
        ? { ...region, drains }
        : {
            ...region,
            hosts: region.hosts?.map((host) => (host.name === inMaintenance ? { ...host, drains } : host)),
          },
    );
    const routing = { drains: { [scope]: 1 }, waitsFor };
    return (
      whyNotDone({ kind: "drain", region: scope }, { ...view, regions, routing } as unknown as StatusView) ===
      ""
    );
  };
  assert.equal(isDone("west", "", ["west", "west-b"]), true);
  assert.equal(isDone("west", "", ["east"]), false);
  assert.equal(isDone("west:west-b", "west-b", ["west-b"]), true);
  assert.equal(isDone("west:west-b", "west-b", ["west"]), false);
});

test("an upgrade lists every host, and does not begin with the primary's", () => {
  const view = viewOf("west");
  const { regions, next, waitsFor } = planUpgrade(
    view,
    [{ region: "east", answer: view, because: "" }],
    "0.5.0",
  );
  assert.deepEqual(
    regions.map(({ region, scope = region }) => scope),
    ["west:west", "west:west-b", "west:west-c", "east", "north"],
  );
  assert.deepEqual([next, waitsFor], ["west-b", []]);
});
