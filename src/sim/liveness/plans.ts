/**
 * Plans of the liveness mode, after TigerBeetle's: faults strike everywhere, a random majority of the regions recovers, and
 * the faults of the other regions never end. `oracle.ts` judges what clients get meanwhile.
 */

import { defaultStoragePolicy } from "../../core/model/database/storage.ts";
import { hostsOf } from "../../core/model/hosts.ts";
import { Random } from "../../core/model/primitives/random.ts";
import type { ProfileName } from "../../core/model/profile.ts";
import { nothingAblated } from "../ablation.ts";
import { type Fault, type FaultKind, fault, forever } from "../fault.ts";
import { type Micros, seconds } from "../kernel.ts";
import { noTimingGuarantees, type Plan } from "../plan.ts";
import { plainShape, type Shape, topologyOf } from "../shapes.ts";
import { twoRegionShape } from "../two-regions/plans.ts";

const pair = { members: 2, witnesses: 1 };
const asynchronous = { replication: "asynchronous", rpoMs: 5000 } as const;
const zones = { layout: ["ab", "a", "a"], members: 3, witnesses: 1 };

const shapes: readonly Partial<Shape>[] = [
  {},
  { ...pair, hasWalCopy: true },
  { ...pair, hasWalCopy: true },
  pair,
  { strict: true },
  { members: 5, acknowledgements: 2 },
  { ...asynchronous, rpoMs: 2000 },
  { ...asynchronous, ...pair },
  { ...asynchronous, ...pair, strict: true },
  { ...asynchronous, ...zones },
  zones,
  { ...zones, survive: "zone", rpoMs: 5000 },
  { ...zones, survive: "zone", rpoMs: 5000 },
  twoRegionShape("a"),
];

const processFaults: readonly FaultKind[] = [
  "kill-region",
  "pause-region",
  "crash-agent",
  "pause-agent",
  "pause-postgres",
  "kill-fencer",
  "pause-fencer",
  "kill-gate",
  "pause-gate",
  "store-voter",
  "store-deaf",
  "store-mute",
];
const linkFaults: readonly FaultKind[] = [
  "gate-blocked",
  "replication-blocked",
  "cut",
  "cut-one-way",
  "delay",
  "resend",
  "flap",
];
const diskFaults: readonly FaultKind[] = ["disk-full", "disk-hung", "storage-stalled", "storage-slow"];
const transientFaults: readonly FaultKind[] = [
  ...processFaults,
  ...linkFaults,
  ...diskFaults,
  "kill-postgres",
];

/** By then all standbys are published. */
const faultsFrom = seconds(10);
const healAt = seconds(16);

export function livenessPlan(seed: number, profile?: ProfileName): Plan {
  const random = new Random(seed, "liveness");
  const shape: Shape = {
    ...plainShape,
    ...random.pick(shapes),
    profile: random.pick(["fitted", "balanced"] as const),
    mode: random.chance(0.2) ? "approve" : "auto",
    storage: defaultStoragePolicy,
    probesPorts: true,
  };
  const hosts = Array.from({ length: shape.members + shape.witnesses }, (_, index) => index);
  const startOf = () => faultsFrom + random.below(healAt - faultsFrom);
  const faults: Fault[] = [];
  for (let remaining = random.below(3); remaining > 0; remaining--) {
    const at = startOf();
    faults.push(
      ...faultsFor(random, random.pick(transientFaults), [random.pick(hosts)], hosts, at, healAt - at),
    );
  }
  const minority = drawMinority(random, shape);
  for (const group of minority)
    for (let remaining = random.between(1, 2); remaining > 0; remaining--) {
      const kinds = random.pick([processFaults, processFaults, linkFaults, linkFaults, diskFaults]);
      faults.push(...faultsFor(random, random.pick(kinds), group, hosts, startOf(), forever));
    }
  return {
    ...noTimingGuarantees,
    world: {
      seed,
      shape: { ...shape, ...(profile && { profile }), edges: hosts.length },
      store: "etcd",
      clients: hosts.length,
      thinkMs: 400,
      ablation: nothingAblated,
      tellStory: false,
      drift: random.chance(0.5) ? 0.0049 : 0,
    },
    faults,
    healAt,
    minority: minority.flat(),
  };
}

/** Groups of hosts that fail together: each is a whole region, or one of its hosts. */
function drawMinority(random: Random, shape: Shape): readonly (readonly number[])[] {
  const hosts = hostsOf(topologyOf(shape)).map(({ region }, index) => ({ region, index }));
  const [home = [], ...others] = [...Map.groupBy(hosts, ({ region }) => region).values()].map((region) =>
    region.map(({ index }) => index),
  );
  // A region that has all votes is no minority, but each of its hosts is.
  const [first = [], ...rest] = shape.votesAtHome
    ? [...home.map((host) => [host]), ...others]
    : [home, ...others];
  // The first has the primary, so its faults matter most.
  const candidates = random.chance(0.6)
    ? [first, ...random.shuffled(rest)]
    : random.shuffled([first, ...rest]);
  return candidates
    .slice(0, random.between(1, Math.floor(rest.length / 2)))
    .map((region) => (random.chance(0.5) ? region : [random.pick(region)]));
}

/** A link fault affects all or some of the group's links to other hosts, in one direction. */
function faultsFor(
  random: Random,
  kind: FaultKind,
  group: readonly number[],
  hosts: readonly number[],
  at: Micros,
  lasts: Micros,
): readonly Fault[] {
  const sizes: Partial<Record<FaultKind, number>> = {
    delay: random.skewed(50, 3000),
    resend: random.pick([0.05, 0.15, 0.3]),
    flap: random.skewed(300, 6000),
    "storage-slow": random.between(400, 900),
  };
  const size = sizes[kind] ?? 0;
  if (!linkFaults.includes(kind)) return group.map((a) => fault(kind, at, { a, lasts, size }));
  const share = random.pick([1, 1, 0.5]);
  const isReversed = random.chance(0.3);
  return hosts
    .filter((other) => !group.includes(other) && random.chance(share))
    .flatMap((other) =>
      group.map((host) => {
        const [a, b] = isReversed ? [other, host] : [host, other];
        return fault(kind, at, { a, b, lasts, size });
      }),
    );
}
