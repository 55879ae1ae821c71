/** A standby region's scale-up plan starts once each time that traffic needs the region. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { StatusView } from "../../../src/core/model/status.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import { createStandbyWatch } from "../../../src/features/plans/standby-demand.ts";

interface Situation {
  readonly seconds?: number;
  readonly down?: readonly string[];
  readonly drain?: { readonly service: string | null; readonly version?: string };
  readonly primary?: string;
  readonly isWikiDown?: boolean;
  readonly fails?: boolean;
}

/** The plans that become due, for a service in the active region west and the standby north. */
function play(situations: readonly Situation[], mode = "auto"): readonly string[] {
  const allow = ["west", "north"];
  const topology = {
    mode,
    regions: [
      { name: "west", role: "active" },
      { name: "north", role: "standby", standby: { mode: "warm", plan: "scale" } },
    ],
    services: ["web", "wiki"].map((name) => ({
      name,
      allow,
      dataStores: ["db"],
      endpoints: allow.map((region) => ({ region, weight: 1 })),
    })),
    dataStores: [],
    edges: [],
    plans: [{ name: "scale", about: "", steps: [] }],
  } as unknown as Topology;
  let now = 0;
  let view: unknown;
  const watch = createStandbyWatch(topology, { now: () => now, wall: () => now }, () => view as StatusView);
  const due = new Map<string, string>();
  for (const { seconds = 20, down = [], drain, primary = "west", fails, isWikiDown } of situations) {
    view = {
      routing: {},
      regions: [{ name: "west", drains: drain && [drain] }],
      services: [
        { name: "web", down: down.map((region) => ({ region })) },
        { name: "wiki", down: isWikiDown ? [{ region: "west" }] : [] },
      ],
      dataStores: [{ name: "db", primary: { region: primary } }],
      traffic: { failing: fails ? [{ service: "web" }] : [] },
    };
    for (const end = now + 1000 * seconds; now < end; now += 1000)
      for (const { incident, plan } of watch()) due.set(incident, plan);
  }
  return [...due.values()];
}

test("the scale-up plan starts if an active region is lost or drained, requests fail, or the primary moves to the standby region", () => {
  const needs = [
    { down: ["west"] },
    { drain: { service: "web" } },
    { down: ["north"], fails: true },
    { primary: "north" },
  ];
  for (const need of needs) assert.deepEqual(play([{}, need]), ["scale"]);
  assert.deepEqual(play([{}, { down: ["west"] }, {}, { down: ["west"] }]), ["scale", "scale"]);
});

test("the scale-up plan does not start for a short restart, a canary, another service's drain, a newly started agent, or in mode advise", () => {
  const calm = [
    { down: ["west"], seconds: 2 },
    { drain: { service: "web", version: "2" } },
    { drain: { service: "blog" } },
    { down: ["north"] },
  ];
  for (const situation of calm) assert.deepEqual(play([{}, situation, {}]), []);
  assert.deepEqual(play([{ down: ["west"] }]), []);
  assert.deepEqual(play([{}, { down: ["west"] }], "advise"), []);
});

test("an outage that predates the agent starts the scale-up plan only once requests fail, and does not mask another service's outage", () => {
  assert.deepEqual(play([{ down: ["west"], seconds: 100 }]), []);
  assert.deepEqual(play([{ down: ["west"], seconds: 100, fails: true }]), ["scale"]);
  assert.deepEqual(play([{ isWikiDown: true }, { isWikiDown: true, down: ["west"] }]), ["scale"]);
});
