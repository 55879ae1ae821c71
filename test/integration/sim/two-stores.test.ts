/** The placement of two data stores that a required call connects. Each has its own clients, and its own oracle of the safety rules. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Random } from "../../../src/core/model/primitives/random.ts";
import type { DataStore, Service } from "../../../src/core/model/topology.ts";
import { nothingAblated } from "../../../src/sim/ablation.ts";
import { fault } from "../../../src/sim/fault.ts";
import { FaultInjector } from "../../../src/sim/fault-injector.ts";
import { millis, seconds } from "../../../src/sim/kernel.ts";
import { plainShape, type Shape, topologyOf } from "../../../src/sim/shapes.ts";
import { World } from "../../../src/sim/world.ts";
import { isThorough } from "../../thorough.ts";

interface Variant {
  readonly isOptional?: boolean;
  readonly shape?: Partial<Shape>;
  /** The regions of the second data store's members, in order. */
  readonly loginRegions?: readonly string[];
  /** Prepares further faults. */
  readonly disturb?: (injector: FaultInjector, lostAt: number) => void;
}

/** Loses the first region, and returns the regions of both primaries once both take writes again. */
function loseWest(seed: number, variant: Variant = {}) {
  const { isOptional = false, loginRegions = ["west", "east", "central"] } = variant;
  const shape = { ...plainShape, edges: 3, ...variant.shape };
  const base = topologyOf(shape);
  const [ordersDb, orders] = [base.dataStores[0] as DataStore, base.services[0] as Service];
  const members = loginRegions.map((region) => ({
    ...ordersDb.members.find((one) => one.region === region)!,
    name: `login-${region}`,
  }));
  const topology = {
    ...base,
    dataStores: [ordersDb, { ...ordersDb, name: "login-db", members }],
    services: [
      { ...orders, calls: [{ service: "login", isOptional }] },
      { ...orders, name: "login", dataStores: ["login-db"], demandRps: 0 },
    ],
  };
  const world = new World({
    seed,
    shape,
    topology,
    store: "etcd",
    clients: 3,
    thinkMs: 30,
    ablation: nothingAblated,
    tellStory: false,
    drift: 0.005,
  });
  const { kernel } = world;
  const oracles = [world, ...world.furtherStores].map(({ oracle }) => oracle);
  const runUntil = (isDone: () => boolean) => {
    while (!isDone() && !kernel.violation && kernel.now < seconds(120)) kernel.run(kernel.now + millis(50));
    assert.equal(kernel.violation, null, `seed ${seed}`);
    assert.ok(isDone(), `seed ${seed} is stuck`);
  };
  runUntil(() =>
    oracles.every(
      ({ evidence }, at) => evidence?.durable.standbys.length === topology.dataStores[at]!.members.length - 1,
    ),
  );
  const random = new Random(seed, "loss");
  const lostAt = kernel.now + millis(random.between(1000, 2000));
  const injector = new FaultInjector(world);
  injector.plan([fault(random.pick(["kill-region", "pause-region"]), lostAt, { lasts: seconds(200) })]);
  variant.disturb?.(injector, lostAt);
  runUntil(() => oracles.every(({ lastAckAt }) => lostAt + seconds(1) < lastAckAt));
  const regions = oracles.map(({ evidence }) => evidence?.holder.split("-")[1]);
  return { regions, isSplit: regions[0] !== regions[1], outageMs: (kernel.now - lostAt) / 1000 };
}

const seeds = (count: number) => Array.from({ length: isThorough ? 25 * count : count }, (_, at) => at + 1);

test("GROUP-1: both primaries move to one region, which they do not if the call is optional", (context) => {
  const together = seeds(4).map((seed) => loseWest(seed));
  const alone = seeds(4).map((seed) => loseWest(seed, { isOptional: true }));
  const splits = (runs: typeof alone) => runs.filter(({ isSplit }) => isSplit).length;
  const meanMs = (runs: typeof alone) =>
    Math.round(runs.reduce((sum, run) => sum + run.outageMs, 0) / runs.length);
  context.diagnostic(
    `of ${alone.length} runs, required: ${splits(together)} split, ${meanMs(together)} ms; optional: ${splits(alone)} split, ${meanMs(alone)} ms`,
  );
  assert.equal(splits(together), 0);
  assert.ok(0 < splits(alone));
  assert.ok(meanMs(together) < 1.1 * meanMs(alone), "GROUP-2");
});

test("GROUP-1: both avoid a region that only one of them could use", () => {
  for (const seed of seeds(1)) {
    assert.deepEqual(loseWest(seed, { loginRegions: ["west", "east"] }).regions, ["east", "east"]);
    assert.deepEqual(loseWest(seed, { shape: { unsuited: "capacity" } }).regions, ["east", "east"]);
  }
});

test("GROUP-1: a primary that fails alone joins the other one", () => {
  for (const seed of seeds(1))
    assert.deepEqual(loseWest(seed, { loginRegions: ["east", "central", "west"] }).regions, ["east", "east"]);
});

test("GROUP-2: an asynchronous data store takes the standby with the most writes, even away from the other primary", () => {
  for (const seed of seeds(1)) {
    const { regions } = loseWest(seed, {
      shape: { replication: "asynchronous", rpoMs: 5000 },
      loginRegions: ["east", "central", "west"],
      disturb: (injector, lostAt) =>
        injector.plan([fault("cut", lostAt - millis(500), { a: 0, b: 2, lasts: seconds(200) })]),
    });
    assert.deepEqual(regions, ["central", "east"]);
  }
});
