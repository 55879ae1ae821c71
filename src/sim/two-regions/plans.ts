/** Plans for exactly two regions, of which the first has three hosts and all votes (VOTER-6). */

import { Random } from "../../core/model/primitives/random.ts";
import { nothingAblated } from "../ablation.ts";
import { type Fault, type FaultKind, fault, faultKinds } from "../fault.ts";
import { type Micros, millis, seconds } from "../kernel.ts";
import { isFair, noTimingGuarantees, type Plan } from "../plan.ts";
import { excludedFaults, faultFor } from "../random-faults.ts";
import { plainShape, type Shape } from "../shapes.ts";

/** Seeds from here on have two regions. */
export const firstTwoRegionSeed = 2_100_000_000;

const home = [0, 1, 2];
/** After the first start, when all standbys are published. */
const faultsFrom = seconds(3);

export function twoRegionShape(remoteZones: string): Shape {
  const members = home.length + remoteZones.length;
  return {
    ...plainShape,
    profile: "fast",
    layout: ["abc", remoteZones],
    votesAtHome: true,
    members,
    edges: members,
    survive: "zone",
    rpoMs: 2000,
  };
}

export function twoRegionPlan(seed: number, tellStory: boolean): Plan {
  const random = new Random(seed, "two regions");
  const shape = twoRegionShape(random.pick(["a", "a", "ab", "abc"]));
  const remote = Array.from({ length: shape.members - home.length }, (_, index) => home.length + index);
  const scenario = random.pick([
    remoteLost,
    cutFromRemotePrimary,
    cutFromRemotePrimary,
    partialCut,
    partialCut,
  ]);
  return {
    ...noTimingGuarantees,
    world: {
      seed,
      shape,
      tellStory,
      store: "etcd",
      ablation: nothingAblated,
      clients: shape.members,
      thinkMs: random.pick([50, 200]),
      drift: random.pick([0, 0.0049]),
    },
    ...scenario({ random, shape, remote, at: faultsFrom + random.below(millis(300)) }),
  };
}

interface ScenarioContext {
  readonly random: Random;
  readonly shape: Shape;
  /** Indexes of the remote region's hosts. */
  readonly remote: readonly number[];
  /** When the first fault begins. */
  readonly at: Micros;
}

type Faults = Pick<Plan, "faults" | "healAt"> & Partial<Plan>;

/** Cuts every link between the regions. */
export function siteCut(remote: readonly number[], at: Micros, lasts: Micros): readonly Fault[] {
  return home.flatMap((a) => remote.map((b) => fault("cut", at, { a, b, lasts })));
}

/** The remote region is lost or cut off, and later perhaps the primary's host too. Writes must continue at home. */
function remoteLost({ random, remote, at }: ScenarioContext): Faults {
  const lasts = seconds(11);
  const loss = random.chance(0.5)
    ? siteCut(remote, at, lasts)
    : remote.map((a) => fault("kill-region", at, { a, lasts }));
  const after = at + seconds(4);
  const hostLoss = random.chance(0.5) ? [fault("kill-region", after, { lasts: seconds(7) })] : [];
  return {
    faults: [...loss, ...hostLoss],
    healAt: at + lasts,
    resumesWithin: { after, span: seconds(7) },
    staysLocal: true,
  };
}

/** The sites are cut apart during or after a switchover to the remote region. Its primary must stop before another starts. */
function cutFromRemotePrimary({ random, remote, at }: ScenarioContext): Faults {
  const cutAt = at + millis(random.chance(0.5) ? random.between(0, 600) : random.between(600, 3000));
  const lasts = millis(random.between(500, 7000));
  // Without the store, the hosts at home may promise to wait.
  const storeOutage = random.chance(0.3) ? [fault("store-down", cutAt - millis(1200), { lasts })] : [];
  return {
    faults: [
      fault("switchover", at, { a: random.pick(remote) }),
      ...siteCut(remote, cutAt, lasts),
      ...storeOutage,
    ],
    healAt: cutAt + lasts,
  };
}

/** Each link between the sites fails in its own way, some hosts at home side with the remote region, and other faults add to it. */
function partialCut({ random, shape, remote, at }: ScenarioContext): Faults {
  const span = seconds(5);
  const cutAt = at + millis(random.between(0, 1500));
  const side = [...remote, ...home.filter(() => random.chance(0.25))];
  const cuts = home
    .filter((host) => !side.includes(host))
    .flatMap((one) => side.map((other) => (random.chance(0.5) ? { a: one, b: other } : { a: other, b: one })))
    .filter(() => random.chance(0.85))
    .map((link) =>
      fault(random.pick(["cut", "cut", "cut-one-way", "flap"] as const), cutAt + random.below(millis(300)), {
        ...link,
        lasts: span,
        size: random.between(100, 1500),
      }),
    );
  const kinds = (Object.keys(faultKinds) as FaultKind[]).filter(
    (kind) => !excludedFaults.has(kind) && isFair(kind, nothingAblated, random.fraction()),
  );
  const more = Array.from({ length: random.below(3) }, () =>
    faultFor(random, random.pick(kinds), shape, at, span),
  );
  const move = random.chance(0.5) ? [fault("switchover", at, { a: random.pick(remote) })] : [];
  return { faults: [...move, ...cuts, ...more], healAt: cutAt + span };
}
