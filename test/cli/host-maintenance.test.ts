/** Maintenance and upgrade of one host, in a region of three whose commits survive a zone. */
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

test("a host is not its region, even with the same name", () => {
  const view = viewOf("west-b", "west");
  assert.deepEqual(needs(view, "west:west"), []);
  assert.deepEqual(needs(view, "west"), [{ isPermanent: false, primaryOf: "db" }]);
  assert.ok(maintenanceOf(view, "west:west"));
  assert.equal(maintenanceOf(view, "west"), undefined);
});

test("a standby in another region does not replace the last neighbour", () => {
  assert.deepEqual(needs(viewOf("west", "west-b"), "west:west-c"), [
    { isPermanent: false, isWaivable: true },
  ]);
  assert.deepEqual(needs(viewOf("west", "", ["west", "west-b"]), "west:west-b"), [
    { isPermanent: true, isWaivable: true },
  ]);
});

test("three hosts of one region are one vote", () => {
  assert.deepEqual(needs(viewOf("west", "north"), "east"), [{ isPermanent: false }]);
  assert.deepEqual(needs(viewOf("west", "north"), "west:west-c"), []);
});

test("the primary leaves a host for its neighbour, and returns to that host", () => {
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
