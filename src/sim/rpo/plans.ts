/** Plans for data stores with an RPO: standbys that are lost or lag, outages of the control store, and the loss of the primary. */

import { Random } from "../../core/model/primitives/random.ts";
import { nothingAblated } from "../ablation.ts";
import { type Fault, fault } from "../fault.ts";
import { shapeWith } from "../host-plans.ts";
import { type Micros, millis, seconds } from "../kernel.ts";
import { noTimingGuarantees, type Plan } from "../plan.ts";
import { plainShape, type Shape } from "../shapes.ts";
import type { WorldOptions } from "../world.ts";

/** Seeds from here on have these plans. */
export const firstRpoSeed = 3_000_000_000;

/** `home` is the number of hosts in the first primary's region. They come first, and the other members follow. */
const layouts: readonly { readonly shape: Shape; readonly home: number }[] = [
  { home: 1, shape: { ...plainShape, members: 2, witnesses: 1, replication: "asynchronous" } },
  { home: 1, shape: { ...plainShape, members: 2, witnesses: 1, replication: "asynchronous" } },
  { home: 1, shape: { ...plainShape, replication: "asynchronous" } },
  { home: 1, shape: { ...plainShape, replication: "asynchronous" } },
  { home: 2, shape: { ...shapeWith(["ab", "a", "a"], "region"), replication: "asynchronous" } },
  { home: 2, shape: shapeWith(["ab", "a", "a"], "zone") },
  { home: 2, shape: shapeWith(["ab", "a", "a"], "zone") },
  { home: 2, shape: shapeWith(["ab", "ab", "a"], "zone") },
];

interface Context {
  readonly random: Random;
  readonly shape: Shape;
  /** When the first fault begins. */
  readonly at: Micros;
  /** The indexes of the members' hosts in the first primary's region, and in the others. */
  readonly home: readonly number[];
  readonly remote: readonly number[];
}

type Faults = Pick<Plan, "faults" | "healAt"> & Partial<Plan>;

export function rpoPlan(seed: number, tellStory: boolean): Plan {
  const random = new Random(seed, "rpo");
  const layout = random.pick(layouts);
  const rpoMs = random.pick([1500, 2000]);
  const shape: Shape = {
    ...layout.shape,
    profile: "fast",
    rpoMs,
    strict: random.chance(0.2),
    edges: 2,
    probesPorts: random.chance(0.5),
  };
  const world: WorldOptions = {
    seed,
    shape,
    tellStory,
    store: "etcd",
    ablation: nothingAblated,
    asText: seed % 50 === 0,
    clients: 3,
    thinkMs: random.pick([50, 100]),
    drift: random.pick([0, 0.0049]),
  };
  const members = Array.from({ length: shape.members }, (_, index) => index);
  const scenario = [standbysLost, storeLost, lagWithoutStore, lagWithoutStore][seed % 20] ?? lagThenLoss;
  const faults = scenario({
    random,
    shape,
    at: seconds(3) + random.below(millis(300)),
    home: members.slice(0, layout.home),
    remote: members.slice(layout.home),
  });
  return { ...noTimingGuarantees, world, ...faults };
}

/** RPO-3. No standby of another region is within reach. Writes continue unless the data store is strict. */
function standbysLost({ random, shape, at, remote }: Context): Faults {
  const lasts = seconds(5);
  const kind = random.pick(["pause-postgres", "disk-hung", "kill-postgres"] as const);
  return {
    faults: remote.map((a) => fault(kind, at, { a, lasts })),
    healAt: at + lasts,
    resumesWithin: shape.strict ? null : { after: at + seconds(3), span: seconds(1.5) },
    changesMax: 0,
  };
}

/** RPO-2. The control store is down for longer than the RPO, and writes continue. */
function storeLost({ at }: Context): Faults {
  const lasts = seconds(5);
  return {
    faults: [fault("store-down", at, { lasts })],
    healAt: at + lasts,
    resumesWithin: { after: at + seconds(3), span: seconds(1.5) },
  };
}

/** RPO-1, RPO-2. Standbys are cut off while no withdrawal can be stored. Then only they are left to take over. */
function lagWithoutStore({ random, at, home, remote }: Context): Faults {
  const span = millis(random.between(2000, 4000));
  const [lostAt, lasts] = [at + span, seconds(7)];
  const cutOff = remote.filter((_, index) => index === 0 || random.chance(0.5));
  const faults = [
    fault("store-down", at, { lasts: span + millis(random.between(100, 1000)) }),
    ...cutOff.map((b) => fault("replication-blocked", at, { b, lasts: span + lasts })),
    ...home.map((a) => fault("kill-region", lostAt, { a, lasts })),
    ...remote.filter((a) => !cutOff.includes(a)).map((a) => fault("pause-postgres", lostAt, { a, lasts })),
  ];
  return { faults, healAt: lostAt + lasts };
}

/** Standbys fall behind and return while the store may lose writes or replies. Then the primary is lost, alone or with its region. */
function lagThenLoss({ random, shape, at, home, remote }: Context): Faults {
  const span = millis(random.between(300, 5000));
  const lostAt = at + span;
  const healAt = lostAt + seconds(3);
  /** Starts before the loss of the primary. Half of these faults outlast it. */
  const period = () => {
    const from = at + (random.chance(0.5) ? 0 : random.below(span));
    const until = random.chance(0.5) ? lostAt + random.below(seconds(1)) : from + random.below(span);
    return [from, { lasts: Math.max(millis(50), until - from) }] as const;
  };
  const faults: Fault[] = [];
  for (const standby of [...remote, ...home.slice(1)]) {
    if (!random.chance(remote.includes(standby) ? 0.8 : 0.2)) continue;
    const [from, lasting] = period();
    const kind = random.pick(["replication-blocked", "delay", "pause-postgres", "disk-hung"] as const);
    const isOnLink = kind === "delay" || kind === "replication-blocked";
    const link = isOnLink ? { b: standby, size: random.skewed(100, 3000) } : { a: standby };
    faults.push(fault(kind, from, { ...link, ...lasting }));
  }
  if (random.chance(0.6)) {
    const [from, lasting] = period();
    const kind = random.pick(["store-down", "store-down", "store-loses-replies", "store-slow"] as const);
    faults.push(fault(kind, from, { ...lasting, size: kind === "store-slow" ? random.between(5, 40) : 0.7 }));
  }
  if (random.chance(0.25)) {
    const kind = random.pick(["crash-agent", "pause-agent", "switchover"] as const);
    const a = kind === "switchover" ? random.between(1, shape.members - 1) : 0;
    faults.push(fault(kind, at + random.below(span), { a, lasts: millis(random.between(50, 900)) }));
  }
  const kind = random.pick(["kill-region", "kill-region", "isolate"] as const);
  for (const a of random.chance(0.8) ? home : [0]) faults.push(fault(kind, lostAt, { a, lasts: seconds(3) }));
  return { faults, healAt };
}
