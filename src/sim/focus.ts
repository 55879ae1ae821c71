/**
 * Targeted plans for cases that random plans seldom reach: the faults that P1 covers, disks, promotions, and
 * the store.
 */

import { Random } from "../core/model/primitives/random.ts";
import { nothingAblated } from "./ablation.ts";
import { type Fault, type FaultKind, fault, forever } from "./fault.ts";
import { millis, seconds } from "./kernel.ts";
import { isFair, noTimingGuarantees, type Plan } from "./plan.ts";
import { plainShape, type Shape } from "./shapes.ts";
import type { WorldOptions } from "./world.ts";

/** `share` is the fraction of all seeds that uses the plan. */
export const focusedPlans: readonly {
  readonly share: number;
  readonly plan: (random: Random, world: WorldOptions) => Plan;
}[] = [
  { share: 0.1, plan: singleFaultPlan },
  { share: 0.06, plan: lostDiskPlan },
  { share: 0.07, plan: badPromotionPlan },
  { share: 0.05, plan: partialStoreOutagePlan },
  { share: 0.02, plan: staleSealPlan },
  { share: 0.05, plan: asynchronousPlan },
  { share: 0.04, plan: interruptedSwitchoverPlan },
  { share: 0.04, plan: slowStorePlan },
  { share: 0.02, plan: lostLeasePlan },
  { share: 0.03, plan: restartedAgentsPlan },
  { share: 0.02, plan: restoredStorePlan },
  { share: 0.02, plan: leaderlessStorePlan },
];

/** One fault in the primary's region and nothing else: the case for which P1 and P2 promise a time. */
function singleFaultPlan(random: Random, world: WorldOptions): Plan {
  const { shape, ablation } = world;
  const at = seconds(15) + random.below(seconds(5));
  // Not with an embedded store, because an isolated region still reaches it, and P1 does not cover that.
  const isolation = world.store === "etcd" ? (["isolate"] as const) : [];
  const kinds = [
    ...isolation,
    "kill-region",
    "pause-region",
    "kill-postgres",
    "pause-agent",
    // These two cost at most one change of primary, and mostly none (SAFE-7, SAFE-12).
    "cut-one-way",
    "clock-jump",
  ] as const;
  const kind = random.pick(kinds.filter((each) => isFair(each, ablation, 1)));
  const fast = shape.profile === "fast";
  const isCovered =
    shape.members >= 3 && shape.mode === "auto" && !shape.foreignRegion && !ablation.fencer && !ablation.gate;
  // The region may take the store's leader with it (SAFE-8), whose election adds to the time.
  const election = world.store === "etcd" ? seconds(1.5) : 0;
  const spans = { silence: seconds(fast ? 3 : 8) + election, crash: seconds(2) };
  const hasRecoveryBound = isCovered && kind !== "cut-one-way";
  return {
    world: { ...world, thinkMs: 50 },
    faults: [fault(kind, at, { b: 1, lasts: seconds(30), size: kind === "clock-jump" ? 3_600_000 : 0 })],
    healAt: at + seconds(30),
    broken: null,
    resumesWithin: hasRecoveryBound
      ? { after: at, span: kind === "kill-postgres" ? spans.crash : spans.silence }
      : null,
    changesMax: 1,
  };
}

/** A disk is lost, or returns to an older state, at about the time when the other members fail (TRAP-4, TRAP-6). */
function lostDiskPlan(random: Random, world: WorldOptions): Plan {
  const { shape } = world;
  const at = seconds(14) + random.below(seconds(4));
  const hit = (kind: FaultKind, a: number, afterMs: number) =>
    fault(kind, at + millis(afterMs), { a, lasts: seconds(random.between(5, 40)) });
  const faults: Fault[] = [];
  const others = random.shuffled(Array.from({ length: shape.members - 1 }, (_, index) => index + 1));
  const variant = random.below(3);
  if (variant === 0) {
    const kind = random.pick(["pause-postgres", "kill-region", "disk-hung"] as const);
    for (const other of others) if (random.chance(0.85)) faults.push(hit(kind, other, random.below(20)));
    faults.push(hit("rollback", 0, 30));
  } else if (variant === 1) {
    faults.push(hit("wipe", others[0] as number, 0));
    if (random.chance(0.3)) faults.push(hit("kill-region", random.pick(others), random.skewed(1, 10_000)));
    const kind = random.pick(["kill-region", "kill-postgres", "pause-region", "wipe"] as const);
    faults.push(hit(kind, random.chance(0.8) ? 0 : -1, random.skewed(1, 12_000)));
  } else {
    // One standby is behind and one is an old backup when the primary is lost.
    for (const other of others.slice(1))
      faults.push({
        ...hit("delay", 0, -random.between(500, 3000)),
        b: other,
        size: random.skewed(100, 3000),
      });
    faults.push(hit("restore", others[0] as number, -random.below(50)));
    faults.push(hit("kill-region", 0, 0));
  }
  const fair = faults.filter(({ kind }) => isFair(kind, world.ablation, 0));
  return { ...noTimingGuarantees, world, faults: fair, healAt: at + seconds(20) };
}

/** The primary's region is lost, and its successor is hit during the takeover (TRAP-3, TRAP-7, TRAP-10). */
function badPromotionPlan(random: Random, world: WorldOptions): Plan {
  const at = seconds(14) + random.below(seconds(4));
  const fair = (kind: FaultKind) => isFair(kind, world.ablation, 1);
  const first = random.pick((["kill-region", "pause-region", "kill-postgres"] as const).filter(fair));
  const kinds: readonly FaultKind[] = [
    "pause-postgres",
    "disk-hung",
    "kill-postgres",
    "crash-agent",
    "pause-agent",
    "kill-region",
    "pause-region",
  ];
  const faults: Fault[] = [fault(first, at, { lasts: seconds(random.between(10, 60)) })];
  const hits = random.between(1, 2);
  for (let hit = 0; hit < hits; hit++) {
    const kind = random.pick(kinds.filter(fair));
    const moment = random.pick(["claimed", "promoted", "committed"] as const);
    faults.push(
      fault(kind, millis(random.skewed(1, 1000)) - millis(1), {
        after: { moment, count: 2 + hit },
        a: -1,
        lasts: hits === 1 && random.chance(0.6) ? forever : seconds(random.between(1, 40)),
      }),
    );
  }
  return { ...noTimingGuarantees, world, faults, healAt: at + seconds(45) };
}

/**
 * The store responds to some agents and not others, and the holder is cut off. The promises of its peers must
 * hold (LEASE-6).
 */
function partialStoreOutagePlan(random: Random, world: WorldOptions): Plan {
  const at = seconds(14) + random.below(seconds(2));
  const regions = world.shape.members + world.shape.witnesses;
  const faults: Fault[] = [fault("store-deaf", at, { lasts: seconds(random.between(2, 25)) })];
  for (let other = 1; other < regions; other++)
    for (let round = random.below(4); round > 0; round--)
      faults.push(
        fault("store-deaf", at + (round === 1 ? random.below(millis(200)) : random.below(seconds(15))), {
          a: other,
          lasts: millis(random.skewed(500, 20_000)),
        }),
      );
  if (random.chance(0.3)) faults.push(fault("pause-agent", at + seconds(1), { lasts: seconds(6) }));
  return { ...noTimingGuarantees, world, faults, healAt: at + seconds(27) };
}

/**
 * A standby seals, follows again, and cannot report it, so that an agent may count on a seal that is no
 * longer true (a mistake in the basis). There are two witnesses, so that the others have a majority without
 * this standby.
 */
function staleSealPlan(random: Random, world: WorldOptions): Plan {
  const shape = { ...plainShape, profile: world.shape.profile, witnesses: 2 };
  const at = seconds(14);
  const outageDuration = shape.profile === "fast" ? seconds(3) : seconds(8);
  const storeOutage = (a: number, from: number, lasts: number): Fault =>
    fault("store-deaf", from, { a, lasts });
  const later = at + outageDuration;
  const faults: Fault[] = [
    // The holder, another member and a witness are cut off together: promises let the holder continue while member 2 seals.
    storeOutage(0, at, outageDuration),
    storeOutage(1, at, outageDuration),
    storeOutage(3, at, outageDuration),
    fault("store-mute", later, { a: 2, lasts: seconds(20) }),
    fault("delay", later, { b: 1, lasts: seconds(20), size: random.between(50, 400) }),
    fault("kill-region", later + millis(random.between(1000, 3000)), { lasts: seconds(25) }),
  ];
  return {
    ...noTimingGuarantees,
    world: { ...world, shape, ablation: nothingAblated },
    faults,
    healAt: later + seconds(22),
  };
}

/**
 * The standbys of an asynchronous primary fall behind, and then the primary is lost, or they are (TRAP-1).
 */
function asynchronousPlan(random: Random, world: WorldOptions): Plan {
  const shape: Shape = {
    ...plainShape,
    profile: world.shape.profile,
    witnesses: random.pick([0, 2]),
    replication: "asynchronous",
    strict: world.seed % 3 !== 0,
    rpoMs: random.pick([1000, 3000]),
  };
  const at = seconds(14) + random.below(seconds(2));
  const faults: Fault[] = [];
  for (const other of [1, 2])
    for (let round = random.between(1, 3); round > 0; round--)
      faults.push(
        fault(
          random.pick(["cut", "delay", "pause-postgres", "disk-hung"] as const),
          at + random.below(seconds(6)),
          {
            a: random.chance(0.5) ? other : 0,
            b: other,
            lasts: millis(random.skewed(300, 15_000)),
            size: random.skewed(100, 4000),
          },
        ),
      );
  const last = at + random.between(millis(500), seconds(12));
  const first = random.pick(["kill-region", "kill-postgres", "pause-region", "kill-postgres"] as const);
  faults.push(fault(first, last, { lasts: seconds(random.between(1, 25)) }));
  if (random.chance(0.5))
    faults.push(
      fault(random.pick(["kill-region", "pause-postgres"] as const), last + millis(random.below(100)), {
        a: random.pick([1, 2]),
        lasts: seconds(25),
      }),
    );
  return {
    ...noTimingGuarantees,
    world: { ...world, shape, ablation: nothingAblated },
    faults,
    healAt: last + seconds(20),
  };
}

/** A switchover during which something is lost: the target, the third member, the edge that holds requests, or the agent in charge. */
function interruptedSwitchoverPlan(random: Random, world: WorldOptions): Plan {
  const at = seconds(15) + random.below(seconds(2));
  const others = world.shape.members + world.shape.witnesses - 1;
  const faults: Fault[] = [fault("switchover", at, { a: 1 })];
  if (random.chance(0.5) && others >= 2) {
    // The third member stops just before the clean shutdown, and the target just after it, so that the one
    // that is left may be behind.
    const hit = at + millis(random.between(-250, 60));
    const lasts = millis(random.between(200, 2000));
    faults.push(fault("pause-agent", hit, { a: 2, lasts }));
    faults.push(fault("kill-postgres", hit + millis(2), { a: 2 }));
    faults.push(
      fault("kill-region", millis(random.below(50)), {
        after: { moment: "vacant", count: 1 },
        a: 1,
        lasts: seconds(25),
      }),
    );
    faults.push(
      fault("pause-agent", millis(random.between(5, 60)), {
        after: { moment: "vacant", count: 1 },
        lasts: seconds(random.between(4, 12)),
      }),
    );
    return { ...noTimingGuarantees, world, faults, healAt: at + seconds(20) };
  }
  const kinds: readonly FaultKind[] = [
    "kill-region",
    "pause-region",
    "crash-agent",
    "kill-postgres",
    "store-down",
    "kill-edge",
    "pause-agent",
  ];
  const fair = kinds.filter((kind) => isFair(kind, world.ablation, 1));
  const hits = random.between(1, 2);
  for (let hit = 0; hit < hits; hit++) {
    const kind = random.chance(0.4) ? "kill-region" : random.pick(fair);
    const baseFault = {
      kind,
      a: random.pick([0, 1, 1, 1, 2]),
      b: 0,
      lasts: seconds(random.between(1, 30)),
      size: 0,
    };
    if (random.chance(0.6))
      faults.push({
        ...baseFault,
        at: millis(random.skewed(1, 300)) - millis(1),
        after: { moment: "vacant", count: 1 },
      });
    else faults.push({ ...baseFault, at: at + millis(random.skewed(1, 1500)) });
  }
  return { ...noTimingGuarantees, world, faults, healAt: at + seconds(20) };
}

/**
 * The store takes about as long as the time limit of a call, so that responses arrive late, or after the
 * caller has given up.
 */
function slowStorePlan(random: Random, world: WorldOptions): Plan {
  const at = seconds(12);
  const faults: Fault[] = [];
  for (let index = 0; index < 4; index++)
    faults.push(
      fault("store-slow", at + seconds(6 * index), {
        lasts: seconds(random.between(1, 5)),
        size: random.skewed(50, 1500),
      }),
    );
  faults.push(fault("store-loses-replies", at, { lasts: seconds(24), size: random.pick([0, 0.2, 0.6]) }));
  if (random.chance(0.5))
    faults.push(fault("store-deaf", at + random.below(seconds(20)), { lasts: seconds(9) }));
  return { ...noTimingGuarantees, world, faults, healAt: at + seconds(26) };
}

/**
 * The lease is deleted. No agent may treat it as expired (LEASE-2) or as never written, even if every member
 * is lost (FOLLOWER-5).
 */
function lostLeasePlan(random: Random, world: WorldOptions): Plan {
  const at = seconds(12);
  const faults: Fault[] = [fault("lose-lease", at)];
  const hits: readonly FaultKind[] = ["crash-agent", "kill-postgres", "store-loses-replies"];
  if (random.chance(0.6))
    faults.push(
      fault(random.pick(hits), at + random.below(seconds(2)) - seconds(1), { lasts: seconds(3), size: 0.5 }),
    );
  if (random.chance(0.3))
    for (let a = 0; a < world.shape.members; a++)
      faults.push(fault("wipe", at - random.below(seconds(2)), { a }));
  return { ...noTimingGuarantees, world, faults, healAt: at + seconds(10) };
}

/** Several agents restart at about the same time, as in a hasty upgrade. */
function restartedAgentsPlan(random: Random, world: WorldOptions): Plan {
  const regions = world.shape.members + world.shape.witnesses;
  const faults: Fault[] = [];
  for (let round = 0; round < 4; round++) {
    const at = seconds(12 + 6 * round);
    const lasts = millis(random.between(100, 2000));
    for (let region = 0; region < regions; region++)
      if (region > 0 || random.chance(0.4))
        faults.push(fault("crash-agent", at, { a: region, lasts: lasts + random.below(millis(300)) }));
  }
  return { ...noTimingGuarantees, world, faults, healAt: seconds(38) };
}

/**
 * A standby leaves and returns, and then the store is restored to a state in between, so that its promise
 * relies on too few standbys.
 */
function restoredWithinEpochPlan(random: Random, world: WorldOptions): Plan {
  const at = seconds(12);
  const lasts = seconds(random.between(12, 25));
  const restoredAt = at + lasts + seconds(random.between(2, 8));
  const backupAt = at + lasts - random.below(seconds(4));
  return {
    ...noTimingGuarantees,
    world: { ...world, ablation: nothingAblated },
    faults: [
      fault("kill-region", at, { a: random.between(1, world.shape.members - 1), lasts }),
      fault("store-restored", restoredAt, { size: (restoredAt - backupAt) / 1000 }),
    ],
    healAt: restoredAt + seconds(20),
  };
}

/**
 * A change of primary that the store forgets when it is restored from a backup. Its records about members are
 * no evidence any more.
 */
function restoredStorePlan(random: Random, world: WorldOptions): Plan {
  // Uses its own random stream, so that the draws of the other plans stay the same.
  const variantRandom = new Random(world.seed, "restored within an epoch");
  if (variantRandom.chance(0.4)) return restoredWithinEpochPlan(variantRandom, world);
  const at = seconds(14);
  const change = random.pick(["kill-postgres", "kill-region", "switchover"] as const);
  const restoredAt = at + seconds(random.between(8, 20));
  const backupAge = random.chance(0.8) ? restoredAt - at + seconds(1) : millis(random.skewed(100, 5000));
  const faults: Fault[] = [
    fault(change, at, { a: change === "switchover" ? 1 : 0, lasts: seconds(random.between(1, 7)) }),
    fault("store-restored", restoredAt, { size: backupAge / 1000 }),
  ];
  return {
    ...noTimingGuarantees,
    world: { ...world, ablation: nothingAblated },
    faults,
    healAt: restoredAt + seconds(20),
  };
}

/**
 * The store has no leader for a while, and its remaining voters keep reporting that nothing is new. No member may be promoted
 * because of that (LEASE-6).
 */
function leaderlessStorePlan(random: Random, world: WorldOptions): Plan {
  const at = seconds(14) + random.below(seconds(1));
  const electedAfterMs = random.between(200, 4000);
  return {
    world: { ...world, store: "etcd", ablation: nothingAblated },
    faults: [fault("store-leader", at, { lasts: seconds(6), size: electedAfterMs })],
    healAt: at + seconds(15),
    broken: null,
    resumesWithin: null,
    changesMax: 0,
  };
}
