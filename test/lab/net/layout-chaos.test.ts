/** Random faults in the layouts of `holdfast init`: where they strike, and what their rounds must meet. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Layout, layouts } from "../../../src/core/config/starter.ts";
import { seededRandom } from "../../../src/core/model/primitives/random.ts";
import { type HostPart, hostsWith, runs } from "../../../src/lab/hosts.ts";
import { labHosts } from "../../../src/lab/layout.ts";
import { withAvailability } from "../../../src/lab/scenarios/availability.ts";
import { drawRound } from "../../../src/lab/scenarios/chaos.ts";
import { topologyOfLayout } from "../../../src/lab/scenarios/lab.ts";
import { lossesOf } from "../../../src/lab/scenarios/layout-faults.ts";
import type { Scenario, ScenarioFault } from "../../../src/lab/scenarios/scenario.ts";
import { objective, type Verdict } from "../../../src/lab/scenarios/verdict.ts";

const links = { delay: 35, jitter: 0, lossPercent: 0, rateMbit: 0 };

function rounds(layout: Layout, count: number, given?: readonly ScenarioFault[]): Scenario[] {
  const chance = seededRandom(1, "faults");
  const topology = { ...topologyOfLayout(layout), profile: "fitted" } as const;
  return Array.from({ length: count }, (_, n) => drawRound(chance, n, topology, links, true, given));
}

/** With the primary on the first host, and etcd's leader on the last one that has a member. */
function hostAt(layout: Layout, place: string) {
  const hosts = labHosts({ layout });
  const members = hostsWith("postgres", hosts);
  const byRole = {
    primary: members[0],
    standby: members[1],
    "other-standby": members[2],
    "remote-standby": members.at(-1),
    witness: hosts.find((host) => !runs(host, "postgres")),
    "etcd-leader": hostsWith("etcd", hosts).at(-1),
  }[place];
  return byRole ?? hosts.find(({ name }) => name === place) ?? assert.fail(`${layout} has no ${place}`);
}

/** The exemption and the missed checks of a round. */
function judged(
  layout: Layout,
  scenario: Scenario,
  { lost = 0, newPrimaryAcksMs = 50_000, writeGapMs = 0 } = {},
) {
  const checks = [objective("lost", "", "count", scenario.expect.lostMax, lost)];
  const verdict = withAvailability(
    { checks, figures: { writeGapMs, newPrimaryAcksMs } } as unknown as Verdict,
    {
      scenario,
      hosts: labHosts({ layout }),
      primary: "eu-west",
      struck: scenario.faults.flatMap((fault) => ("at" in fault ? hostAt(layout, fault.at).name : [])),
      requests: [],
    },
  );
  const missed = verdict.checks.filter(({ met }) => !met).map(({ id }) => id);
  assert.equal(verdict.met, missed.length === 0);
  return verdict.exemption ? [verdict.exemption, ...missed] : missed;
}

const judgeLosses = (layout: Layout, outcome: Parameters<typeof judged>[2]) =>
  lossesOf(layout).flatMap((loss) => rounds(layout, 1, loss).map((round) => judged(layout, round, outcome)));

for (const layout of layouts) {
  test(`in the layout ${layout}, every fault strikes a host that runs its target`, () => {
    const needs: Readonly<Record<string, HostPart>> = {
      etcd: "etcd",
      edge: "edge",
      service: "service",
      postgres: "postgres",
      fencer: "postgres",
      "primary-crash": "postgres",
    };
    for (const fault of rounds(layout, 2000).flatMap(({ faults }) => faults)) {
      const to = "to" in fault && fault.to !== null ? hostAt(layout, fault.to) : null;
      if (fault.fault === "request") assert.ok(to === null || runs(to, "postgres"));
      if (!("at" in fault)) continue;
      const host = hostAt(layout, fault.at);
      const part = needs["process" in fault ? fault.process : fault.fault];
      assert.ok(!part || runs(host, part), JSON.stringify(fault));
      assert.notEqual(host.name, to?.name);
    }
  });

  test(`in the layout ${layout}, exempt rounds take at most half of their allowed share`, () => {
    const exemptions = rounds(layout, 2000).flatMap((round) => judged(layout, round));
    const shareOf = (kind: string) => exemptions.filter((one) => one === kind).length / 2000;
    assert.ok(shareOf("no-majority") <= 0.2, String(shareOf("no-majority")));
    assert.ok(shareOf("may-hold-writes") <= 0.1, String(shareOf("may-hold-writes")));
  });
}

test("random rounds lose the whole first region, and in two-regions also two of its hosts", () => {
  const hostsLostIn = (layout: Layout) =>
    new Set(
      rounds(layout, 2000).map(
        ({ faults }) => faults.filter(({ fault, after }) => fault === "region-kill" && after === 0).length,
      ),
    );
  assert.deepEqual(hostsLostIn("zones"), new Set([0, 1, 3]));
  assert.deepEqual(hostsLostIn("two-regions"), new Set([0, 1, 2, 3]));
});

test("zones must fail over in time after the loss of a host or a region, and two-regions only after that of a host", () => {
  const slow = ["majority-write-gap"];
  assert.deepEqual(judgeLosses("zones", { writeGapMs: 12_001 }), [slow, slow]);
  assert.deepEqual(judgeLosses("two-regions", { writeGapMs: 12_001 }), [
    slow,
    ["no-majority"],
    ["no-majority"],
  ]);
});

test("two-regions must not fail over while most of its voters are lost", () => {
  const wrong = ["no-majority", "no-failover"];
  assert.deepEqual(judgeLosses("two-regions", { newPrimaryAcksMs: 7000 }), [[], wrong, wrong]);
});

test("the loss of one zone must lose no order, while that of a region may", () => {
  assert.deepEqual(judgeLosses("zones", { lost: 1 }), [["zone-lost"], []]);
});
