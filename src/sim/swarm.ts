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
import { plainShape, type Shape } from "./shapes.ts";
import { withStorageFaults } from "./storage-plans.ts";
import type { WorldOptions } from "./world.ts";

/** `profile` overrides the seed's own profile. */
export function planFor(seed: number, tellStory = false, profile?: ProfileName): Plan {
  if (firstHostSeed <= seed) return hostPlan(seed, tellStory);
  const chance = new Random(seed, "plan");
  const ablation = ablationFor(chance);
  const drawn = shapeFor(chance);
  const shape = { ...changedShape(seed, drawn), ...(profile && { profile }) };
  const world: WorldOptions = {
    seed,
    shape,
    store: chance.chance(0.5) ? "etcd" : "embedded",
    clients: chance.between(4, 12),
    thinkMs: chance.pick([20, 50, 200]),
    ablation,
    tellStory,
    drift: chance.chance(0.5) ? 0.0049 : 0,
    asText: seed % 10 === 0,
  };
  const drawnPlan = drawPlan(chance, world);
  const { changesMax } = drawnPlan;
  const plan =
    shape.failsBack && changesMax !== null ? { ...drawnPlan, changesMax: changesMax + 1 } : drawnPlan;
  if (plan.resumesWithin !== null) return plan;
  if (seed % 80 === 34) return withTwoLosses(plan);
  if (seed % 25 === 8) return withDamage(plan);
  // A store from before the snapshot does not know that the member had more (PROOF-7).
  const isStorePutBack = plan.faults.some(({ kind }) => kind === "store-restored");
  if (seed % 25 === 3 && plan.changesMax === null && !isStorePutBack) return withSnapshots(plan);
  if ([12, 13].includes(seed % 50) && plan.changesMax === null && !isStorePutBack)
    return withStorageFaults(plan);
  if (seed % 25 === 11) return withClone(plan);
  if (seed % 25 === 22 && plan.changesMax === null) return withResumed(plan);
  if (seed % 25 === 24 && plan.changesMax === null) return withResends(plan);
  if (seed % 25 === 21 && plan.changesMax === null) return withRestarts(plan);
  return seed % 25 === 16 && plan.changesMax === null ? withoutRoom(plan) : plan;
}

/** Depends on the seed alone, so that the draws of all other seeds stay the same. */
function changedShape(seed: number, drawn: Shape): Shape {
  if (seed % 40 === 17) return { ...drawn, failsBack: true };
  if (seed % 40 === 34)
    return {
      ...drawn,
      members: 2,
      witnesses: 1,
      hasWalCopy: true,
      foreignRegion: false,
      replication: "synchronous",
      acknowledgements: 1,
      rpoMs: 0,
    };
  if ([18, 25, 33].includes(seed % 40)) return { ...drawn, profile: "fitted" };
  // A file that names no profile, read by a version whose default was another.
  if (seed % 40 === 30) return { ...drawn, profile: "fitted", profileBefore: "balanced" };
  switch (seed % 20) {
    case 6:
      return { ...drawn, members: 3, acknowledgements: 1, witnesses: 2, newcomers: 2 };
    case 7:
      return { ...drawn, mode: "approve" };
    case 9:
      return { ...drawn, bystanders: 6 };
    default:
      return drawn;
  }
}

/** Adds restarts to a plan, from a random stream of their own, so that the other draws stay the same. */
function withRestarts(plan: Plan): Plan {
  const chance = new Random(plan.world.seed, "restart");
  const from = seconds(5);
  const faults = [...plan.faults];
  for (let wish = chance.between(1, 3); wish > 0; wish--)
    faults.push(fault("restart", from + chance.below(plan.healAt - from), { size: chance.below(2) }));
  return { ...plan, faults };
}

/**
 * One member is lost and then the other, which is the only member and primary meanwhile, in a plan of their
 * own. The first is back while the second is away, and has what the copy of the WAL has.
 */
function withTwoLosses(plan: Plan): Plan {
  const chance = new Random(plan.world.seed, "two losses");
  const kinds = ["kill-region", "pause-region", "kill-region"] as const;
  const at = seconds(12) + chance.below(seconds(4));
  const alone = seconds(chance.between(3, 12));
  const away = alone + millis(chance.skewed(1, 5000));
  const faults = [
    fault(chance.pick(kinds), at, { a: chance.below(2), lasts: away }),
    fault(chance.pick(kinds), at + alone, { a: -1, lasts: chance.chance(0.5) ? forever : seconds(40) }),
  ];
  const world = { ...plan.world, ablation: nothingAblated };
  return { ...plan, ...noTimingGuarantees, world, faults, healAt: at + away + seconds(30) };
}

/** Adds full disks to a plan, from a random stream of their own. */
function withoutRoom(plan: Plan): Plan {
  const { seed, shape } = plan.world;
  const chance = new Random(seed, "disk-full");
  const from = seconds(3);
  const faults = [...plan.faults];
  for (let disks = chance.between(1, 3); disks > 0; disks--)
    faults.push(
      fault("disk-full", from + chance.below(plan.healAt - from), {
        a: chance.chance(0.5) ? -1 : chance.below(shape.members),
        lasts: millis(chance.skewed(100, 30_000)),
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
  const chance = new Random(seed, "snapshot");
  const at = seconds(12) + chance.below(seconds(10));
  const [back = 1, ...behind] = chance.shuffled(
    Array.from({ length: shape.members - 1 }, (_, index) => index + 1),
  );
  const lasts = seconds(chance.between(5, 30));
  const faults: Fault[] = [
    ...behind.map((b): Fault => {
      const from = at - millis(chance.skewed(10, 2000));
      return fault("delay", from, { b, lasts, size: chance.skewed(20, 2000) });
    }),
    fault("kill-region", at, { lasts }),
    fault("snapshot", at + millis(chance.skewed(1, 3000)), {
      a: back,
      lasts: millis(chance.skewed(10, 5000)),
      size: chance.skewed(500, 10_000),
    }),
  ];
  return { ...plan, faults: [...plan.faults, ...faults], healAt: Math.max(plan.healAt, at + seconds(20)) };
}

/** Adds a copy of the primary's host to a plan, from a random stream of their own. */
function withClone(plan: Plan): Plan {
  const chance = new Random(plan.world.seed, "clone");
  const at = seconds(5) + chance.below(plan.healAt - seconds(5));
  const lasts = millis(chance.skewed(500, 30_000));
  return { ...plan, faults: [...plan.faults, fault("clone", at, { a: -1, lasts })] };
}

/** Lets a link of the primary's region lose packets, from a random stream of its own. */
function withResends(plan: Plan): Plan {
  const chance = new Random(plan.world.seed, "resend");
  const at = seconds(5) + chance.below(plan.healAt - seconds(5));
  const link = { a: -1, b: chance.below(3), lasts: plan.healAt - at, size: chance.pick([0.01, 0.05, 0.1]) };
  return { ...plan, faults: [...plan.faults, fault("resend", at, link)] };
}

/** Lets the host of the first primary go back to a snapshot with its memory, from a random stream of its own. */
function withResumed(plan: Plan): Plan {
  const chance = new Random(plan.world.seed, "resume");
  const at = seconds(5) + chance.below(plan.healAt - seconds(5));
  const size = chance.between(2000, 15_000);
  return { ...plan, faults: [...plan.faults, fault("resume", at, { size })] };
}

/** Adds damaged members to a plan, from a random stream of their own. */
function withDamage(plan: Plan): Plan {
  const { seed, shape } = plan.world;
  const chance = new Random(seed, "damage");
  const from = seconds(5);
  const faults = [...plan.faults];
  for (let copy = chance.between(1, 2); copy > 0; copy--) {
    const a = chance.below(shape.members);
    const at = from + chance.below(plan.healAt - from);
    faults.push(fault("damage", at, { a }));
    for (let wish = chance.below(3); wish > 0; wish--)
      faults.push(fault("reseed", at + seconds(chance.between(1, 10)), { a }));
  }
  return { ...plan, faults };
}

function drawPlan(chance: Random, world: WorldOptions): Plan {
  const { ablation, shape } = world;
  // A third of the seeds uses plans with a target, which pure chance seldom finds.
  let style = chance.fraction();
  for (const { share, plan } of focusedPlans) {
    if (style < share) return plan(chance, world);
    style -= share;
  }
  const span = seconds(chance.between(10, 40));
  const healAt = seconds(8) + span;
  // Mostly after the first start, and sometimes during it.
  const from = chance.chance(0.15) ? seconds(0.3) : seconds(8);
  const faults: Fault[] = [];
  const kinds = (Object.keys(faultKinds) as FaultKind[]).filter(
    (kind) => !excludedFaults.has(kind) && chance.chance(0.3) && isFair(kind, ablation, chance.fraction()),
  );
  if (kinds.length === 0) kinds.push("kill-region");
  const count = chance.skewed(1, 25);
  for (let index = 0; index < count; index++)
    faults.push(faultFor(chance, chance.pick(kinds), shape, from, span));
  const broken = chance.chance(0.3) ? brokenFor(chance, world) : null;
  return { world, faults, healAt, broken, resumesWithin: null, changesMax: null };
}

function brokenFor(chance: Random, { shape, ablation, store }: WorldOptions): Fault {
  const kinds = (
    ["kill-region", "isolate", "pause-region", "pause-postgres", "disk-hung", "crash-agent"] as const
  ).filter((kind) => isFair(kind, ablation, 1) && (kind !== "isolate" || store === "etcd"));
  return fault(chance.pick(kinds), 0, { a: chance.below(shape.members) });
}

function ablationFor(chance: Random): Ablation {
  if (!chance.chance(0.35)) return nothingAblated;
  const guard = chance.pick(["fencer", "fencer", "gate", "seal", "synchronousSet"] as const);
  return { ...nothingAblated, [guard]: true };
}

function shapeFor(chance: Random): Shape {
  const profile: ProfileName = chance.pick(["fast", "balanced"]);
  const shape = { ...plainShape, profile };
  switch (chance.below(8)) {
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
