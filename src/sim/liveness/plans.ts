/**
 * Plans of the liveness mode, after TigerBeetle's: faults strike everywhere, a random majority of the regions recovers, and
 * the faults of the other regions never end. `oracle.ts` judges what clients get meanwhile.
 */

import { Random } from "../../core/model/primitives/random.ts";
import type { ProfileName } from "../../core/model/profile.ts";
import { nothingAblated } from "../ablation.ts";
import { type Fault, type FaultKind, fault, forever } from "../fault.ts";
import { type Micros, seconds } from "../kernel.ts";
import { noTimingGuarantees, type Plan } from "../plan.ts";
import { plainShape, type Shape } from "../shapes.ts";

const shapes: readonly Partial<Shape>[] = [
  {},
  {},
  { members: 2, witnesses: 1, hasWalCopy: true },
  { members: 2, witnesses: 1, hasWalCopy: true },
  { members: 2, witnesses: 1 },
  { strict: true },
  { replication: "asynchronous", rpoMs: 2000 },
  { members: 5, acknowledgements: 2 },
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
const transientFaults: readonly FaultKind[] = [...processFaults, ...linkFaults, "kill-postgres"];

/** By then all standbys are published. */
const faultsFrom = seconds(10);
const healAt = seconds(16);

export function livenessPlan(seed: number, profile?: ProfileName): Plan {
  const random = new Random(seed, "liveness");
  const baseShape = {
    ...plainShape,
    ...random.pick(shapes),
    profile: random.pick(["fitted", "balanced"] as const),
  };
  const count = baseShape.members + baseShape.witnesses;
  const regions = Array.from({ length: count }, (_, index) => index);
  // The first region has the primary, so its faults matter most.
  const candidates = random.chance(0.6)
    ? [0, ...random.shuffled(regions.slice(1))]
    : random.shuffled(regions);
  const minority = candidates.slice(0, random.between(1, Math.floor(count / 2)));
  const faults: Fault[] = [];
  for (let remaining = random.below(3); remaining > 0; remaining--) {
    const at = faultsFrom + random.below(healAt - faultsFrom);
    faults.push(
      ...faultsForRegion(
        random,
        random.pick(transientFaults),
        random.pick(regions),
        regions,
        at,
        healAt - at,
      ),
    );
  }
  for (const region of minority)
    for (let remaining = random.between(1, 2); remaining > 0; remaining--) {
      const kind = random.pick(random.chance(0.5) ? processFaults : linkFaults);
      faults.push(
        ...faultsForRegion(
          random,
          kind,
          region,
          regions,
          faultsFrom + random.below(healAt - faultsFrom),
          forever,
        ),
      );
    }
  return {
    ...noTimingGuarantees,
    world: {
      seed,
      shape: { ...baseShape, ...(profile && { profile }), edges: count, probesPorts: true },
      store: "etcd",
      clients: count,
      thinkMs: 400,
      ablation: nothingAblated,
      tellStory: false,
      drift: random.chance(0.5) ? 0.0049 : 0,
    },
    faults,
    healAt,
    minority,
  };
}

/** A link fault affects all or some of the region's links, in one direction. */
function faultsForRegion(
  random: Random,
  kind: FaultKind,
  region: number,
  regions: readonly number[],
  at: Micros,
  lasts: Micros,
): readonly Fault[] {
  if (!linkFaults.includes(kind)) return [fault(kind, at, { a: region, lasts })];
  const sizes: Partial<Record<FaultKind, number>> = {
    // A synchronous commit takes up to two round trips here, so longer delays to an only standby exceed the bound of LIVE-1.
    delay: random.skewed(50, 1000),
    resend: random.pick([0.05, 0.15, 0.3]),
    flap: random.skewed(300, 6000),
  };
  const share = random.pick([1, 1, 0.5]);
  const isReversed = random.chance(0.3);
  return regions
    .filter((other) => other !== region && random.chance(share))
    .map((other) => {
      const [a, b] = isReversed ? [other, region] : [region, other];
      return fault(kind, at, { a, b, lasts, size: sizes[kind] ?? 0 });
    });
}
