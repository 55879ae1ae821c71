/**
 * Measurements for plan conditions: whether customers are served, and whether a new version is worse than the
 * old one.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import type { Condition } from "../../../src/core/model/plan.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import type { VersionCounts } from "../../../src/core/model/traffic/data-plane.ts";
import { createMeasurements, isMeasuredIn } from "../../../src/features/plans/measurements.ts";
import { threeRegions } from "../../agent/three-regions.ts";
import { type Seen, seen } from "./decisions/seen.ts";

const topology = threeRegions();
const [service = ""] = topology.services.map(({ name }) => name);
/** A topology whose synthetic check places an order. */
const writing: Topology = {
  ...topology,
  services: topology.services.map((one) => ({
    ...one,
    journeys: one.journeys.map((journey) => ({
      ...journey,
      name: "buy",
      steps: journey.steps.map((step) => ({ ...step, method: "POST" })),
    })),
  })),
};

/** One edge in west, whose requests go to west and central. */
class World {
  now = 0;
  counts = { west: { answered: 0, failed: 0 }, central: { answered: 0, failed: 0 } };
  late = 0;
  /** Requests in west, with their responses. */
  versions: readonly VersionCounts[] = [];
  journey = "";
  journeys = 0;
  readonly measurements: ReturnType<typeof createMeasurements>;

  constructor(of = topology) {
    this.measurements = createMeasurements({
      topology: of,
      region: "west",
      view: () => this.#view(),
      parts: {
        clock: { ...systemClock, now: () => this.now, wall: () => this.now },
        prober: {
          journey: async () => {
            this.journeys++;
            return { ok: this.journey === "", tookMs: 1, problem: this.journey };
          },
        },
        planes: {
          view: async () => ({
            planes: [
              {
                counts: {
                  held: 0,
                  late: this.late,
                  versions: this.versions,
                  requests: Object.entries(this.counts).map(([region, counts]) => ({
                    service,
                    region,
                    ...counts,
                  })),
                },
              },
            ],
          }),
        },
        members: new Map(),
      } as unknown as Parameters<typeof createMeasurements>[0]["parts"],
    });
  }

  #view(): StatusView {
    const view = seen({});
    if (this.versions.length === 0) return view;
    const drain = { number: 1, by: "lead", why: "a test", at: 1, forMs: 0, staying: [] };
    const drains = [{ ...drain, service, percent: 10, version: "2" }];
    return { ...view, regions: view.regions.map((one) => (one.name === "west" ? { ...one, drains } : one)) };
  }

  /** One sample a second, as in an agent. */
  async after(
    seconds: number,
    condition: Condition,
    count: () => void = () => undefined,
  ): Promise<string | null> {
    for (let second = 0; second < seconds; second++) {
      this.now += 1000;
      count();
      this.measurements.whyNot(condition);
      await new Promise((resolve) => setImmediate(resolve));
    }
    return this.measurements.whyNot(condition);
  }
}

test("a synthetic check that writes is retried until it passes, and then not again in the same step", async () => {
  const condition: Condition = { kind: "journey", service, name: "buy" };
  const world = new World(writing);
  world.journey = "status 503";
  const beganAt = world.now;
  const look = async () => {
    world.now += 1000;
    world.measurements.whyNot(condition, world.now - beganAt);
    await new Promise((resolve) => setImmediate(resolve));
  };
  for (let looks = 0; looks < 3; looks++) await look();
  assert.equal(world.journeys, 3);
  world.journey = "";
  for (let looks = 0; looks < 10; looks++) await look();
  assert.equal(world.journeys, 4);
  assert.equal(world.measurements.whyNot(condition, world.now - beganAt), "");
  world.now += 1000;
  world.measurements.whyNot(condition, 0);
  await new Promise((resolve) => setImmediate(resolve));
  assert.equal(world.journeys, 5, "the next step checks it again");
});

test("customers are served only if synthetic checks pass, and edge requests are neither failing nor slow", async () => {
  const served: Condition = { kind: "served" };
  const world = new World();
  assert.equal(world.measurements.whyNot(served), null);
  world.journey = "status 503";
  assert.match(String(await world.after(3, served)), /synthetic check .* fails .*status 503/);
  world.journey = "";
  const count = (failed: number) => () => {
    world.counts.west = {
      answered: world.counts.west.answered + 100,
      failed: world.counts.west.failed + failed,
    };
  };
  let received: string | null = "";
  for (let looks = 0; looks < 8 && !/requests failed/.test(String(received)); looks++)
    received = await world.after(1, served, count(5));
  assert.match(String(received), /of \d+ requests failed at the edges of west/);
  for (let looks = 0; looks < 12 && received !== ""; looks++)
    received = await world.after(1, served, count(0));
  assert.equal(received, "");
  assert.equal(world.measurements.whyNot(served, 0), "", "it was looked at in this very moment");
  world.now += 500;
  assert.equal(
    world.measurements.whyNot(served, 100),
    null,
    "what was true before a step says nothing of it",
  );
});

test("a new version passes with enough good responses, and fails early if its error rate is higher", async () => {
  const sound = (region: string): Condition => ({
    kind: "sound",
    service,
    region,
    requests: 50,
    worseBy: 0.01,
    forMs: 5000,
  });
  const answer = (world: World, failed: number) => () => {
    world.counts.west = {
      answered: world.counts.west.answered + 20,
      failed: world.counts.west.failed + failed,
    };
    world.counts.central = { answered: world.counts.central.answered + 180, failed: 0 };
  };
  const good = new World();
  assert.match(String(await good.after(3, sound("west"), answer(good, 0))), /of 50 requests were answered/);
  assert.equal(await good.after(5, sound("west"), answer(good, 0)), "");
  const bad = new World();
  assert.match(String(await bad.after(12, sound("west"), answer(bad, 1))), /requests failed, elsewhere 0 of/);
  assert.equal(bad.measurements.isUnattainable(sound("west"), 12_000), true);
  assert.equal(good.measurements.isUnattainable(sound("west"), 12_000), false);

  // The same step of the next run, with a fixed version.
  assert.equal(bad.measurements.isUnattainable(sound("west"), 0), false);
  const begun = bad.now;
  const look = () => bad.measurements.whyNot(sound("west"), bad.now - begun);
  for (let second = 0; second < 10; second++)
    await bad.after(1, sound("west"), () => {
      answer(bad, 0)();
      look();
    });
  assert.equal(look(), "");
  assert.equal(bad.measurements.isUnattainable(sound("west"), bad.now - begun), false);
  assert.equal(await good.after(2, sound("central")), null, "the agent of central compares it");
});

test("counts from an abandoned measurement do not affect a later one", async () => {
  const served: Condition = { kind: "served" };
  const world = new World();
  await world.after(2, served);
  // Another agent has finished that run. A day later, every request fails.
  world.now += 86_400_000;
  world.counts.west = { answered: 1_000_000, failed: 0 };
  const fail = () => {
    world.counts.west = {
      answered: world.counts.west.answered + 10,
      failed: world.counts.west.failed + 10,
    };
  };
  for (let second = 0; second < 8; second++) assert.notEqual(await world.after(1, served, fail), "");
});

test("a new version is compared with the old one in its region, by errors and by latency", async () => {
  const sound: Condition = {
    kind: "sound",
    service,
    region: "west",
    requests: 50,
    worseBy: 0.01,
    forMs: 5000,
  };
  /** `slow`: the percentage of responses that take longer than the usual 50 ms. */
  const runOf = async (failed: number, slow: number) => {
    const world = new World();
    let seconds = 0;
    const count = () => {
      seconds++;
      const of = (
        version: string,
        answered: number,
        [bad, late]: readonly [number, number],
      ): VersionCounts => ({
        service,
        region: "west",
        version,
        answered: answered * seconds,
        failed: bad * seconds,
        within: [
          [0.05, (answered - late) * seconds],
          [1, answered * seconds],
        ],
      });
      world.versions = [of("", 900, [0, 9]), of("2", 100, [failed, slow])];
    };
    count();
    return {
      told: await world.after(9, sound, count),
      isUnattainable: world.measurements.isUnattainable(sound, 10_000),
    };
  };
  assert.deepEqual(await runOf(0, 1), { told: "", isUnattainable: false });
  const failing = await runOf(5, 1);
  assert.match(String(failing.told), /\d+ of \d+ requests failed, elsewhere 0 of/);
  assert.equal(failing.isUnattainable, true);
  const slow = await runOf(0, 40);
  assert.match(String(slow.told), /\d+ of \d+ responses took longer than 50 ms, compared with/);
  assert.equal(slow.isUnattainable, true);
});

test("row conditions are measured at the primary, and served conditions in the regions that receive traffic", () => {
  const [{ name: dataStore } = assert.fail()] = topology.dataStores;
  const rows: Condition = { kind: "rows", dataStore, database: null, query: "select 1", expect: "1" };
  const measuring = (condition: Condition, observations: Seen) =>
    topology.regions.flatMap(({ name }) =>
      isMeasuredIn(name, condition, topology, seen(observations)) ? [name] : [],
    );
  assert.deepEqual(measuring(rows, { leader: "central" }), ["central"]);
  assert.deepEqual(measuring({ kind: "served" }, {}), ["west", "central"], "north only votes");
  assert.deepEqual(measuring({ kind: "served" }, { drained: { west: 1 } }), ["central"]);
  assert.deepEqual(
    measuring({ kind: "served" }, { drained: { west: 1 }, dead: ["central"] }),
    ["west", "central", "north"],
    "somebody has to look",
  );
});
