/** Derives a world and its faults from a seed. Each seed has its own mix of faults, so that rare combinations are common in some runs. */

import { Random } from "../core/model/primitives/random.ts";
import type { ProfileName } from "../core/model/profile.ts";
import { type Ablation, nothingAblated } from "./ablation.ts";
import { type Fault, type FaultKind, fault, faultKinds, forever } from "./fault.ts";
import { focusedPlans } from "./focus.ts";
import { firstHostSeed, hostPlan } from "./host-plans.ts";
import { millis, seconds } from "./kernel.ts";
import { isFair, noTimingGuarantees, type Plan } from "./plan.ts";
import { excludedFaults, faultFor } from "./random-faults.ts";
import { firstRpoSeed, rpoPlan } from "./rpo/plans.ts";
import { plainShape, type Shape } from "./shapes.ts";
import { firstShortDeadlineSeed, shortDeadlinePlan } from "./short-deadline/plans.ts";
import { firstSizeSeed, sizePlan } from "./size/plans.ts";
import { withStorageFaults } from "./storage-plans.ts";
import { firstTroubleSeed, troublePlan, troubleSeeds } from "./troubles/plans.ts";
import { firstTwoRegionSeed, twoRegionPlan } from "./two-regions/plans.ts";
import type { WorldOptions } from "./world.ts";

/** `profile` overrides the seed's own profile. */
export function planFor(seed: number, tellStory = false, profile?: ProfileName): Plan {
  if (firstSizeSeed <= seed) return sizePlan(seed, tellStory);
  if (firstRpoSeed <= seed) return rpoPlan(seed, tellStory);
  if (firstTwoRegionSeed <= seed) return twoRegionPlan(seed, tellStory);
  if (firstHostSeed <= seed) return hostPlan(seed, tellStory);
  if (firstShortDeadlineSeed <= seed) return shortDeadlinePlan(seed, tellStory);
  if (firstTroubleSeed <= seed && seed < firstTroubleSeed + troubleSeeds) return troublePlan(seed, tellStory);
  const random = new Random(seed, "plan");
  const ablation = ablationFor(random);
  const baseShape = shapeFor(random);
  const shape = { ...shapeVariant(seed, baseShape), ...(profile && { profile, hasShortDeadline: true }) };
  const world: WorldOptions = {
    seed,
    shape,
    store: random.chance(0.5) ? "etcd" : "embedded",
    clients: random.between(4, 12),
    thinkMs: random.pick([20, 50, 200]),
    ablation,
    tellStory,
    drift: random.chance(0.5) ? 0.0049 : 0,
    asText: seed % 10 === 0,
  };
  const basePlan = drawPlan(random, world);
  const { changesMax } = basePlan;
  const plan =
    shape.failsBack && changesMax !== null ? { ...basePlan, changesMax: changesMax + 1 } : basePlan;
  if (plan.resumesWithin !== null) return plan;
  if (seed % 80 === 34) return withTwoLosses(plan);
  if (seed % 25 === 8) return withDamage(plan);
  // A store from before the snapshot does not know that the member had more (PROOF-7).
  const isStoreRestored = plan.faults.some(({ kind }) => kind === "store-restored");
  if (seed % 25 === 3 && plan.changesMax === null && !isStoreRestored) return withSnapshots(plan);
  if ([12, 13].includes(seed % 50) && plan.changesMax === null && !isStoreRestored)
    return withStorageFaults(plan);
  if (seed % 25 === 11) return withClone(plan);
  if (seed % 25 === 22 && plan.changesMax === null) return withMemorySnapshot(plan);
  if (seed % 25 === 24 && plan.changesMax === null) return withRetransmissions(plan);
  if (seed % 25 === 21 && plan.changesMax === null) return withRestarts(plan);
  return seed % 25 === 16 && plan.changesMax === null ? withFullDisks(plan) : plan;
}

/** Depends on the seed alone, so that the draws of all other seeds stay the same. */
function shapeVariant(seed: number, baseShape: Shape): Shape {
  if (seed % 40 === 17) return { ...baseShape, failsBack: true };
  if (seed % 40 === 34)
    return {
      ...baseShape,
      members: 2,
      witnesses: 1,
      hasWalCopy: true,
      foreignRegion: false,
      replication: "synchronous",
      acknowledgements: 1,
      rpoMs: 0,
    };
  if ([18, 25, 33].includes(seed % 40)) return { ...baseShape, profile: "fitted" };
  // Simulates a topology without an explicit profile, across an upgrade that changes the default.
  if (seed % 40 === 30) return { ...baseShape, profile: "fitted", profileBefore: "balanced" };
  switch (seed % 20) {
    case 6:
      return { ...baseShape, members: 3, acknowledgements: 1, witnesses: 2, newcomers: 2 };
    case 7:
      return { ...baseShape, mode: "approve" };
    case 9:
      return { ...baseShape, bystanders: 6 };
    default:
      return baseShape;
  }
}

/** Adds restarts to a plan, from a random stream of their own, so that the other draws stay the same. */
function withRestarts(plan: Plan): Plan {
  const random = new Random(plan.world.seed, "restart");
  const from = seconds(5);
  const faults = [...plan.faults];
  for (let requests = random.between(1, 3); requests > 0; requests--)
    faults.push(fault("restart", from + random.below(plan.healAt - from), { size: random.below(2) }));
  return { ...plan, faults };
}

/**
 * Replaces the faults: one member is lost, and then the other, which was the sole primary meanwhile. The
 * first returns while the second is down, and must catch up from the WAL copy.
 */
function withTwoLosses(plan: Plan): Plan {
  const random = new Random(plan.world.seed, "two losses");
  const kinds = ["kill-region", "pause-region", "kill-region"] as const;
  const at = seconds(12) + random.below(seconds(4));
  const secondLossAfter = seconds(random.between(3, 12));
  const firstOutage = secondLossAfter + millis(random.skewed(1, 5000));
  const faults = [
    fault(random.pick(kinds), at, { a: random.below(2), lasts: firstOutage }),
    fault(random.pick(kinds), at + secondLossAfter, {
      a: -1,
      lasts: random.chance(0.5) ? forever : seconds(40),
    }),
  ];
  const world = { ...plan.world, ablation: nothingAblated };
  return { ...plan, ...noTimingGuarantees, world, faults, healAt: at + firstOutage + seconds(30) };
}

/** Adds full disks to a plan, from a random stream of their own. */
function withFullDisks(plan: Plan): Plan {
  const { seed, shape } = plan.world;
  const random = new Random(seed, "disk-full");
  const from = seconds(3);
  const faults = [...plan.faults];
  for (let disks = random.between(1, 3); disks > 0; disks--)
    faults.push(
      fault("disk-full", from + random.below(plan.healAt - from), {
        a: random.chance(0.5) ? -1 : random.below(shape.members),
        lasts: millis(random.skewed(100, 30_000)),
      }),
    );
  return { ...plan, faults };
}

/**
 * Adds the loss of the primary's host while one standby is behind and the other one comes back from a snapshot, from a random stream of
 * their own.
 */
function withSnapshots(plan: Plan): Plan {
  const { seed, shape } = plan.world;
  const random = new Random(seed, "snapshot");
  const at = seconds(12) + random.below(seconds(10));
  const [restored = 1, ...behind] = random.shuffled(
    Array.from({ length: shape.members - 1 }, (_, index) => index + 1),
  );
  const lasts = seconds(random.between(5, 30));
  const faults: Fault[] = [
    ...behind.map((b): Fault => {
      const from = at - millis(random.skewed(10, 2000));
      return fault("delay", from, { b, lasts, size: random.skewed(20, 2000) });
    }),
    fault("kill-region", at, { lasts }),
    fault("snapshot", at + millis(random.skewed(1, 3000)), {
      a: restored,
      lasts: millis(random.skewed(10, 5000)),
      size: random.skewed(500, 10_000),
    }),
  ];
  return { ...plan, faults: [...plan.faults, ...faults], healAt: Math.max(plan.healAt, at + seconds(20)) };
}

/** Adds a clone of the primary's host to a plan, from a separate random stream. */
function withClone(plan: Plan): Plan {
  const random = new Random(plan.world.seed, "clone");
  const at = seconds(5) + random.below(plan.healAt - seconds(5));
  const lasts = millis(random.skewed(500, 30_000));
  return { ...plan, faults: [...plan.faults, fault("clone", at, { a: -1, lasts })] };
}

/** Lets a link of the primary's region lose packets, from a random stream of its own. */
function withRetransmissions(plan: Plan): Plan {
  const random = new Random(plan.world.seed, "resend");
  const at = seconds(5) + random.below(plan.healAt - seconds(5));
  const link = { a: -1, b: random.below(3), lasts: plan.healAt - at, size: random.pick([0.01, 0.05, 0.1]) };
  return { ...plan, faults: [...plan.faults, fault("resend", at, link)] };
}

/** Lets the host of the first primary go back to a snapshot with its memory, from a random stream of its own. */
function withMemorySnapshot(plan: Plan): Plan {
  const random = new Random(plan.world.seed, "resume");
  const at = seconds(5) + random.below(plan.healAt - seconds(5));
  const size = random.between(2000, 15_000);
  return { ...plan, faults: [...plan.faults, fault("resume", at, { size })] };
}

/** Adds damaged members to a plan, from a random stream of their own. */
function withDamage(plan: Plan): Plan {
  const { seed, shape } = plan.world;
  const random = new Random(seed, "damage");
  const from = seconds(5);
  const faults = [...plan.faults];
  for (let remaining = random.between(1, 2); remaining > 0; remaining--) {
    const a = random.below(shape.members);
    const at = from + random.below(plan.healAt - from);
    faults.push(fault("damage", at, { a }));
    for (let requests = random.below(3); requests > 0; requests--)
      faults.push(fault("reseed", at + seconds(random.between(1, 10)), { a }));
  }
  return { ...plan, faults };
}

function drawPlan(random: Random, world: WorldOptions): Plan {
  const { ablation, shape } = world;
  // Some seeds use the targeted plans, for cases that random faults seldom reach.
  let draw = random.fraction();
  for (const { share, plan } of focusedPlans) {
    if (draw < share) return plan(random, world);
    draw -= share;
  }
  const span = seconds(random.between(10, 40));
  const healAt = seconds(8) + span;
  // Mostly after the first start, and sometimes during it.
  const from = random.chance(0.15) ? seconds(0.3) : seconds(8);
  const faults: Fault[] = [];
  const kinds = (Object.keys(faultKinds) as FaultKind[]).filter(
    (kind) => !excludedFaults.has(kind) && random.chance(0.3) && isFair(kind, ablation, random.fraction()),
  );
  if (kinds.length === 0) kinds.push("kill-region");
  const count = random.skewed(1, 25);
  for (let index = 0; index < count; index++)
    faults.push(faultFor(random, random.pick(kinds), shape, from, span));
  const broken = random.chance(0.3) ? permanentFaultFor(random, world) : null;
  return { world, faults, healAt, broken, resumesWithin: null, changesMax: null };
}

function permanentFaultFor(random: Random, { shape, ablation, store }: WorldOptions): Fault {
  const kinds = (
    ["kill-region", "isolate", "pause-region", "pause-postgres", "disk-hung", "crash-agent"] as const
  ).filter((kind) => isFair(kind, ablation, 1) && (kind !== "isolate" || store === "etcd"));
  return fault(random.pick(kinds), 0, { a: random.below(shape.members) });
}

function ablationFor(random: Random): Ablation {
  if (!random.chance(0.35)) return nothingAblated;
  const guard = random.pick(["fencer", "fencer", "gate", "seal", "synchronousSet"] as const);
  return { ...nothingAblated, [guard]: true };
}

function shapeFor(random: Random): Shape {
  const profile: ProfileName = random.pick(["fast", "balanced"]);
  const shape = { ...plainShape, profile };
  switch (random.below(8)) {
    case 0:
      return { ...shape, members: 2, witnesses: 1 };
    case 1:
      return { ...shape, members: 5, witnesses: 0, acknowledgements: 2 };
    case 2:
      return { ...shape, members: 3, witnesses: 2 };
    case 3:
      return { ...shape, replication: "asynchronous", rpoMs: 2000 };
    case 4:
      return { ...shape, foreignRegion: true };
    case 5:
      return { ...shape, strict: true };
    default:
      return shape;
  }
}
