/** Plans for regions with several hosts. They are short, because a run costs the square of its number of agents. */

import { Random } from "../core/model/primitives/random.ts";
import { nothingAblated } from "./ablation.ts";
import { type Fault, type FaultKind, fault, faultKinds } from "./fault.ts";
import { type Micros, millis, seconds } from "./kernel.ts";
import { isFair, noTimingGuarantees, type Plan } from "./plan.ts";
import { excludedFaults, faultFor } from "./random-faults.ts";
import { plainShape, type Shape } from "./shapes.ts";
import type { WorldOptions } from "./world.ts";

/** Seeds from here on have such regions. */
export const firstHostSeed = 2_000_000_000;

/** The last region is a witness. */
const layouts = [
  "ab a a",
  "ab a a",
  "ab a a",
  "ab ab a",
  "abc a a",
  "aab a a",
  "abc ab a",
  "ab a ab",
  "abcd a a",
];

/** After the first start, when all standbys are published. */
const faultsFrom = seconds(3);

export function shapeWith(layout: readonly string[], survive: "zone" | "region"): Shape {
  const members = layout.slice(0, -1).join("").length;
  const shape = { ...plainShape, layout, members, edges: members, witnesses: layout.at(-1)?.length ?? 0 };
  return survive === "zone" ? { ...shape, survive, rpoMs: 2000 } : shape;
}

export function hostPlan(seed: number, tellStory: boolean): Plan {
  const random = new Random(seed, "hosts");
  const layout = random.pick(layouts).split(" ");
  const variant = random.below(10);
  const shape: Shape = {
    ...shapeWith(layout, variant < 5 ? "zone" : "region"),
    profile: "fast",
    strict: random.chance(0.2),
    ...(variant === 8 && { hasWalCopy: true }),
    ...(variant === 9 && { replication: "asynchronous", rpoMs: 2000 }),
  };
  const world: WorldOptions = {
    seed,
    shape,
    tellStory,
    store: "etcd",
    ablation: nothingAblated,
    asText: seed % 50 === 0,
    clients: shape.members,
    thinkMs: random.pick([50, 200, 200]),
    drift: random.pick([0, 0.0049]),
  };
  const hosts = layout.flatMap((zones, region) => zones.split("").map((zone) => ({ region, zone })));
  const context: ScenarioContext = {
    chance: random,
    world,
    at: faultsFrom + random.below(millis(300)),
    where: (test) => hosts.flatMap((host, index) => (test(host) ? [index] : [])),
  };
  const scenarios =
    seed % 20 === 19
      ? [lateRenewal, slowNeighbour, onlyStandbyLost, unsuitedRegion, newStandby]
      : [oneLoss, networkPartition, networkPartition, lagThenLoss, mixedFaults, mixedFaults];
  return { ...noTimingGuarantees, world, ...random.pick(scenarios)(context) };
}

interface ScenarioContext {
  readonly chance: Random;
  readonly world: WorldOptions;
  /** When the first fault begins. */
  readonly at: Micros;
  /** Indexes of hosts. The first primary is on host 0, in zone `a` of region 0. */
  readonly where: (test: (host: { readonly region: number; readonly zone: string }) => boolean) => number[];
}

type Faults = Pick<Plan, "faults" | "healAt"> & Partial<Plan>;

/** The primary's host, zone or region is lost, or the second region. Writes must continue. */
function oneLoss({ chance: random, world: { shape }, at, where }: ScenarioContext): Faults {
  const scope = random.pick(["host", "zone", "region", "other region"] as const);
  const lost = {
    host: [0],
    zone: where(({ region, zone }) => region === 0 && zone === "a"),
    region: where(({ region }) => region === 0),
    "other region": where(({ region }) => region === 1),
  }[scope];
  const lasts = seconds(7);
  const isSynchronous = shape.replication === "synchronous";
  const faults = lost.map((a) => fault("kill-region", at, { a, lasts }));
  // A neighbour that misses the last commits, or whose agent is late.
  if (scope === "host" && random.chance(0.5))
    faults.push(
      shape.survive
        ? fault("pause-agent", at, { a: 1, lasts: seconds(2.4) })
        : fault("cut", at - millis(150), { b: 1, lasts }),
    );
  const after = scope === "other region" ? at + seconds(3) : at;
  const mayWait = scope === "other region" && shape.strict;
  return {
    faults,
    healAt: at + lasts,
    resumesWithin: mayWait ? null : { after, span: at + lasts - after },
    staysLocal: isSynchronous && scope !== "region",
  };
}

/**
 * Partitions the hosts regardless of regions. The primary's side loses the control store, and relies on
 * promises.
 */
function networkPartition({ chance: random, world, at, where }: ScenarioContext): Faults {
  const side = [...new Set([0, ...where(() => random.chance(0.5))])];
  const others = where(() => true).filter((index) => !side.includes(index));
  const lasts = millis(random.between(1200, 4000));
  const cuts = random.chance(0.5)
    ? side.flatMap((a) => others.map((b) => fault("cut", at, { a, b, lasts })))
    : [];
  const faults = [...cuts, ...side.map((a) => fault("store-deaf", at, { a, lasts }))];
  if (random.chance(0.7)) return { faults, healAt: at + lasts };
  // Meanwhile a host is added: agents read the new file one after the other.
  const restarts = where(() => true).map((a) =>
    fault("crash-agent", at - seconds(2) + random.below(lasts + seconds(1.5)), { a, lasts: millis(50) }),
  );
  return {
    world: { ...world, shape: { ...world.shape, addedHosts: 1 } },
    faults: [...faults, ...restarts],
    healAt: at + lasts,
  };
}

/** Some standbys fall behind, and then the primary is lost, alone or with its region. */
function lagThenLoss({ chance: random, at, where }: ScenarioContext): Faults {
  const lostAt = at + millis(random.between(100, 4000));
  const healAt = lostAt + seconds(4);
  const kind = random.pick(["cut", "delay"] as const);
  const lags = where(({ region }) => region < 2 && random.chance(region === 0 ? 0.3 : 0.8))
    .filter((b) => b > 0)
    .map((b) => fault(kind, at, { b, lasts: healAt - at, size: random.between(100, 4000) }));
  const lost = random.chance(0.3) ? [0] : where(({ region }) => region === 0);
  const kills = lost.map((a) =>
    fault("kill-region", lostAt + random.below(millis(50)), { a, lasts: seconds(4) }),
  );
  return { faults: [...lags, ...kills], healAt };
}

/** Faults of every kind around a change of primary. */
function mixedFaults({ chance: random, world: { shape }, at }: ScenarioContext): Faults {
  const span = seconds(4);
  const kinds = (Object.keys(faultKinds) as FaultKind[]).filter(
    (kind) => !excludedFaults.has(kind) && isFair(kind, nothingAblated, random.fraction()),
  );
  const kind = random.pick([
    "kill-region",
    "kill-postgres",
    "isolate",
    "pause-region",
    "switchover",
  ] as const);
  const first: Fault = fault(kind, at, {
    a: kind === "switchover" ? random.between(1, shape.members - 1) : 0,
    lasts: span,
  });
  const more = Array.from({ length: random.between(1, 6) }, () =>
    faultFor(random, random.pick(kinds), shape, at - seconds(1), span),
  );
  return { faults: [first, ...more], healAt: at + span };
}

function withLayout(
  world: WorldOptions,
  layout: string,
  survive: "zone" | "region",
  more: Partial<Shape> = {},
): WorldOptions {
  return {
    ...world,
    thinkMs: 50,
    shape: { ...shapeWith(layout.split(" "), survive), profile: "fast", ...more },
  };
}

/** LEASE-10. The neighbours receive the last renewal of a lost host late. */
function lateRenewal({ world, at }: ScenarioContext): Faults {
  const lasts = seconds(5);
  const storeOutages = [1, 2].map((a) => fault("store-deaf", at - millis(200), { a, lasts: millis(1300) }));
  return {
    world: withLayout(world, "abc a a", "zone"),
    faults: [...storeOutages, fault("kill-region", at, { lasts })],
    healAt: at + lasts,
    resumesWithin: { after: at, span: seconds(3) },
  };
}

/** SURVIVE-4. The neighbour's agent responds, but cannot seal its standby for longer than other regions wait. */
function slowNeighbour({ world, at }: ScenarioContext): Faults {
  const lasts = seconds(7);
  return {
    world: withLayout(world, "ab a a", "zone"),
    faults: [
      fault("kill-region", at, { lasts }),
      fault("pause-postgres", at + seconds(1), { a: 1, lasts: seconds(3) }),
    ],
    healAt: at + lasts,
    staysLocal: true,
  };
}

/** SURVIVE-5. The host of the only standby that commits wait for stops responding. */
function onlyStandbyLost({ world, at }: ScenarioContext): Faults {
  const lasts = seconds(5);
  return {
    world: withLayout(world, "ab a a", "zone"),
    faults: [fault("pause-region", at, { a: 1, lasts })],
    healAt: at + lasts,
    resumesWithin: { after: at, span: seconds(3) },
  };
}

/** CLAIM-4. Two regions can take over, and the first of them is too small or too far away. */
function unsuitedRegion({ chance: random, world, at }: ScenarioContext): Faults {
  const lasts = seconds(5);
  return {
    world: withLayout(world, "a a a a", "region", { unsuited: random.pick(["capacity", "latency"]) }),
    faults: [fault("kill-region", at, { lasts })],
    healAt: at + lasts,
  };
}

/** SURVIVE-6. A standby in the other region loses its disk. */
function newStandby({ chance: random, world, at }: ScenarioContext): Faults {
  return {
    world: withLayout(world, "ab ab a", random.pick(["zone", "region"])),
    faults: [fault("wipe", at, { a: 3 })],
    healAt: at + seconds(1),
    expects: { rule: "SURVIVE-6", event: "seeded from a neighbour" },
  };
}
