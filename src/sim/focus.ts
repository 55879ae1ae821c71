/**
 * Plans with a target: the faults for which P1 promises a time, disks, promotions, and the store. Pure chance seldom finds these
 * cases.
 */

import { Random } from "../core/model/primitives/random.ts";
import { nothingAblated } from "./ablation.ts";
import { type Fault, type FaultKind, fault, forever } from "./fault.ts";
import { millis, seconds } from "./kernel.ts";
import { isFair, noTimingGuarantees, type Plan } from "./plan.ts";
import { plainShape, type Shape } from "./shapes.ts";
import type { WorldOptions } from "./world.ts";

/** Tried in order; `share`: the part of all seeds that uses the plan. */
export const focusedPlans: readonly {
  readonly share: number;
  readonly plan: (chance: Random, world: WorldOptions) => Plan;
}[] = [
  { share: 0.1, plan: plainPlan },
  { share: 0.06, plan: lostDiskPlan },
  { share: 0.07, plan: badPromotionPlan },
  { share: 0.05, plan: deafPlan },
  { share: 0.02, plan: staleSealPlan },
  { share: 0.05, plan: asynchronousPlan },
  { share: 0.04, plan: handoverPlan },
  { share: 0.04, plan: slowStorePlan },
  { share: 0.02, plan: lostLeasePlan },
  { share: 0.03, plan: restartedAgentsPlan },
  { share: 0.02, plan: restoredStorePlan },
  { share: 0.02, plan: leaderlessStorePlan },
];

/** One fault in the primary's region and nothing else: the case for which P1 and P2 promise a time. */
function plainPlan(chance: Random, world: WorldOptions): Plan {
  const { shape, ablation } = world;
  const at = seconds(15) + chance.below(seconds(5));
  // Not with an embedded store, because an isolated region still reaches it, and P1 does not cover that.
  const silent = world.store === "etcd" ? (["isolate"] as const) : [];
  const kinds = [
    ...silent,
    "kill-region",
    "pause-region",
    "kill-postgres",
    "pause-agent",
    // These two cost at most one change of primary, and mostly none (SAFE-7, SAFE-12).
    "cut-one-way",
    "clock-jump",
  ] as const;
  const kind = chance.pick(kinds.filter((each) => isFair(each, ablation, 1)));
  const fast = shape.profile === "fast";
  const plain =
    shape.members >= 3 && shape.mode === "auto" && !shape.foreignRegion && !ablation.fencer && !ablation.gate;
  // The region may take the store's leader with it (SAFE-8), whose election adds to the time.
  const election = world.store === "etcd" ? seconds(1.5) : 0;
  const spans = { silence: seconds(fast ? 3 : 8) + election, crash: seconds(2) };
  const promised = plain && kind !== "cut-one-way";
  return {
    world: { ...world, thinkMs: 50 },
    faults: [fault(kind, at, { b: 1, lasts: seconds(30), size: kind === "clock-jump" ? 3_600_000 : 0 })],
    healAt: at + seconds(30),
    broken: null,
    resumesWithin: promised
      ? { after: at, span: kind === "kill-postgres" ? spans.crash : spans.silence }
      : null,
    changesMax: 1,
  };
}

/** A disk is lost, or returns to an older state, at about the time when the other members fail (TRAP-4, TRAP-6). */
function lostDiskPlan(chance: Random, world: WorldOptions): Plan {
  const { shape } = world;
  const at = seconds(14) + chance.below(seconds(4));
  const hit = (kind: FaultKind, a: number, afterMs: number) =>
    fault(kind, at + millis(afterMs), { a, lasts: seconds(chance.between(5, 40)) });
  const faults: Fault[] = [];
  const others = chance.shuffled(Array.from({ length: shape.members - 1 }, (_, index) => index + 1));
  const style = chance.below(3);
  if (style === 0) {
    const kind = chance.pick(["pause-postgres", "kill-region", "disk-hung"] as const);
    for (const other of others) if (chance.chance(0.85)) faults.push(hit(kind, other, chance.below(20)));
    faults.push(hit("rollback", 0, 30));
  } else if (style === 1) {
    faults.push(hit("wipe", others[0] as number, 0));
    if (chance.chance(0.3)) faults.push(hit("kill-region", chance.pick(others), chance.skewed(1, 10_000)));
    const kind = chance.pick(["kill-region", "kill-postgres", "pause-region", "wipe"] as const);
    faults.push(hit(kind, chance.chance(0.8) ? 0 : -1, chance.skewed(1, 12_000)));
  } else {
    // One standby is behind and one is an old backup when the primary is lost.
    for (const other of others.slice(1))
      faults.push({
        ...hit("delay", 0, -chance.between(500, 3000)),
        b: other,
        size: chance.skewed(100, 3000),
      });
    faults.push(hit("restore", others[0] as number, -chance.below(50)));
    faults.push(hit("kill-region", 0, 0));
  }
  const fair = faults.filter(({ kind }) => isFair(kind, world.ablation, 0));
  return { ...noTimingGuarantees, world, faults: fair, healAt: at + seconds(20) };
}

/** The primary's region is lost, and its successor is hit during the takeover (TRAP-3, TRAP-7, TRAP-10). */
function badPromotionPlan(chance: Random, world: WorldOptions): Plan {
  const at = seconds(14) + chance.below(seconds(4));
  const fair = (kind: FaultKind) => isFair(kind, world.ablation, 1);
  const first = chance.pick((["kill-region", "pause-region", "kill-postgres"] as const).filter(fair));
  const kinds: readonly FaultKind[] = [
    "pause-postgres",
    "disk-hung",
    "kill-postgres",
    "crash-agent",
    "pause-agent",
    "kill-region",
    "pause-region",
  ];
  const faults: Fault[] = [fault(first, at, { lasts: seconds(chance.between(10, 60)) })];
  const hits = chance.between(1, 2);
  for (let hit = 0; hit < hits; hit++) {
    const kind = chance.pick(kinds.filter(fair));
    const moment = chance.pick(["claimed", "promoted", "committed"] as const);
    faults.push(
      fault(kind, millis(chance.skewed(1, 1000)) - millis(1), {
        after: { moment, count: 2 + hit },
        a: -1,
        lasts: hits === 1 && chance.chance(0.6) ? forever : seconds(chance.between(1, 40)),
      }),
    );
  }
  return { ...noTimingGuarantees, world, faults, healAt: at + seconds(45) };
}

/**
 * The store responds to some agents and not others, and the holder is cut off. The promises of its peers must
 * hold (LEASE-6).
 */
function deafPlan(chance: Random, world: WorldOptions): Plan {
  const at = seconds(14) + chance.below(seconds(2));
  const regions = world.shape.members + world.shape.witnesses;
  const faults: Fault[] = [fault("store-deaf", at, { lasts: seconds(chance.between(2, 25)) })];
  for (let other = 1; other < regions; other++)
    for (let round = chance.below(4); round > 0; round--)
      faults.push(
        fault("store-deaf", at + (round === 1 ? chance.below(millis(200)) : chance.below(seconds(15))), {
          a: other,
          lasts: millis(chance.skewed(500, 20_000)),
        }),
      );
  if (chance.chance(0.3)) faults.push(fault("pause-agent", at + seconds(1), { lasts: seconds(6) }));
  return { ...noTimingGuarantees, world, faults, healAt: at + seconds(27) };
}

/**
 * A standby seals, follows again, and cannot report it, so that an agent may count on a seal that is no
 * longer true (a mistake in the basis). There are two witnesses, so that the others have a majority without
 * this standby.
 */
function staleSealPlan(chance: Random, world: WorldOptions): Plan {
  const shape = { ...plainShape, profile: world.shape.profile, witnesses: 2 };
  const at = seconds(14);
  const blind = shape.profile === "fast" ? seconds(3) : seconds(8);
  const deaf = (a: number, from: number, lasts: number): Fault => fault("store-deaf", from, { a, lasts });
  const later = at + blind;
  const faults: Fault[] = [
    // The holder, another member and a witness are cut off together: promises let the holder continue while member 2 seals.
    deaf(0, at, blind),
    deaf(1, at, blind),
    deaf(3, at, blind),
    fault("store-mute", later, { a: 2, lasts: seconds(20) }),
    fault("delay", later, { b: 1, lasts: seconds(20), size: chance.between(50, 400) }),
    fault("kill-region", later + millis(chance.between(1000, 3000)), { lasts: seconds(25) }),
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
function asynchronousPlan(chance: Random, world: WorldOptions): Plan {
  const shape: Shape = {
    ...plainShape,
    profile: world.shape.profile,
    witnesses: chance.pick([0, 2]),
    replication: "asynchronous",
    rpoMs: chance.pick([1000, 3000]),
  };
  const at = seconds(14) + chance.below(seconds(2));
  const faults: Fault[] = [];
  for (const other of [1, 2])
    for (let round = chance.between(1, 3); round > 0; round--)
      faults.push(
        fault(
          chance.pick(["cut", "delay", "pause-postgres", "disk-hung"] as const),
          at + chance.below(seconds(6)),
          {
            a: chance.chance(0.5) ? other : 0,
            b: other,
            lasts: millis(chance.skewed(300, 15_000)),
            size: chance.skewed(100, 4000),
          },
        ),
      );
  const last = at + chance.between(millis(500), seconds(12));
  const first = chance.pick(["kill-region", "kill-postgres", "pause-region", "kill-postgres"] as const);
  faults.push(fault(first, last, { lasts: seconds(chance.between(1, 25)) }));
  if (chance.chance(0.5))
    faults.push(
      fault(chance.pick(["kill-region", "pause-postgres"] as const), last + millis(chance.below(100)), {
        a: chance.pick([1, 2]),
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
function handoverPlan(chance: Random, world: WorldOptions): Plan {
  const at = seconds(15) + chance.below(seconds(2));
  const others = world.shape.members + world.shape.witnesses - 1;
  const faults: Fault[] = [fault("switchover", at, { a: 1 })];
  if (chance.chance(0.5) && others >= 2) {
    // The third member stops just before the clean shutdown, and the target just after it, so that the one
    // that is left may be behind.
    const hit = at + millis(chance.between(-250, 60));
    const lasts = millis(chance.between(200, 2000));
    faults.push(fault("pause-agent", hit, { a: 2, lasts }));
    faults.push(fault("kill-postgres", hit + millis(2), { a: 2 }));
    faults.push(
      fault("kill-region", millis(chance.below(50)), {
        after: { moment: "vacant", count: 1 },
        a: 1,
        lasts: seconds(25),
      }),
    );
    faults.push(
      fault("pause-agent", millis(chance.between(5, 60)), {
        after: { moment: "vacant", count: 1 },
        lasts: seconds(chance.between(4, 12)),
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
  const hits = chance.between(1, 2);
  for (let hit = 0; hit < hits; hit++) {
    const kind = chance.chance(0.4) ? "kill-region" : chance.pick(fair);
    const struck = {
      kind,
      a: chance.pick([0, 1, 1, 1, 2]),
      b: 0,
      lasts: seconds(chance.between(1, 30)),
      size: 0,
    };
    if (chance.chance(0.6))
      faults.push({
        ...struck,
        at: millis(chance.skewed(1, 300)) - millis(1),
        after: { moment: "vacant", count: 1 },
      });
    else faults.push({ ...struck, at: at + millis(chance.skewed(1, 1500)) });
  }
  return { ...noTimingGuarantees, world, faults, healAt: at + seconds(20) };
}

/**
 * The store takes about as long as the time limit of a call, so that responses arrive late, or after the
 * caller has given up.
 */
function slowStorePlan(chance: Random, world: WorldOptions): Plan {
  const at = seconds(12);
  const faults: Fault[] = [];
  for (let index = 0; index < 4; index++)
    faults.push(
      fault("store-slow", at + seconds(6 * index), {
        lasts: seconds(chance.between(1, 5)),
        size: chance.skewed(50, 1500),
      }),
    );
  faults.push(fault("store-loses-replies", at, { lasts: seconds(24), size: chance.pick([0, 0.2, 0.6]) }));
  if (chance.chance(0.5))
    faults.push(fault("store-deaf", at + chance.below(seconds(20)), { lasts: seconds(9) }));
  return { ...noTimingGuarantees, world, faults, healAt: at + seconds(26) };
}

/**
 * The lease is deleted. No agent may treat it as expired (LEASE-2) or as never written, even if every member
 * is lost (FOLLOWER-5).
 */
function lostLeasePlan(chance: Random, world: WorldOptions): Plan {
  const at = seconds(12);
  const faults: Fault[] = [fault("lose-lease", at)];
  const hits: readonly FaultKind[] = ["crash-agent", "kill-postgres", "store-loses-replies"];
  if (chance.chance(0.6))
    faults.push(
      fault(chance.pick(hits), at + chance.below(seconds(2)) - seconds(1), { lasts: seconds(3), size: 0.5 }),
    );
  if (chance.chance(0.3))
    for (let a = 0; a < world.shape.members; a++)
      faults.push(fault("wipe", at - chance.below(seconds(2)), { a }));
  return { ...noTimingGuarantees, world, faults, healAt: at + seconds(10) };
}

/** Several agents restart at about the same time, as in a hasty upgrade. */
function restartedAgentsPlan(chance: Random, world: WorldOptions): Plan {
  const regions = world.shape.members + world.shape.witnesses;
  const faults: Fault[] = [];
  for (let round = 0; round < 4; round++) {
    const at = seconds(12 + 6 * round);
    const lasts = millis(chance.between(100, 2000));
    for (let region = 0; region < regions; region++)
      if (region > 0 || chance.chance(0.4))
        faults.push(fault("crash-agent", at, { a: region, lasts: lasts + chance.below(millis(300)) }));
  }
  return { ...noTimingGuarantees, world, faults, healAt: seconds(38) };
}

/**
 * A standby leaves and returns, and then the store is restored to a state in between, so that its promise
 * relies on too few standbys.
 */
function restoredWithinEpochPlan(chance: Random, world: WorldOptions): Plan {
  const at = seconds(12);
  const lasts = seconds(chance.between(12, 25));
  const restoredAt = at + lasts + seconds(chance.between(2, 8));
  const backupAt = at + lasts - chance.below(seconds(4));
  return {
    ...noTimingGuarantees,
    world: { ...world, ablation: nothingAblated },
    faults: [
      fault("kill-region", at, { a: chance.between(1, world.shape.members - 1), lasts }),
      fault("store-restored", restoredAt, { size: (restoredAt - backupAt) / 1000 }),
    ],
    healAt: restoredAt + seconds(20),
  };
}

/**
 * A change of primary that the store forgets when it is restored from a backup. Its records about members are
 * no evidence any more.
 */
function restoredStorePlan(chance: Random, world: WorldOptions): Plan {
  // Uses its own random stream, so that the draws of the other plans stay the same.
  const own = new Random(world.seed, "restored within an epoch");
  if (own.chance(0.4)) return restoredWithinEpochPlan(own, world);
  const at = seconds(14);
  const change = chance.pick(["kill-postgres", "kill-region", "switchover"] as const);
  const restoredAt = at + seconds(chance.between(8, 20));
  const since = chance.chance(0.8) ? restoredAt - at + seconds(1) : millis(chance.skewed(100, 5000));
  const faults: Fault[] = [
    fault(change, at, { a: change === "switchover" ? 1 : 0, lasts: seconds(chance.between(1, 7)) }),
    fault("store-restored", restoredAt, { size: since / 1000 }),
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
function leaderlessStorePlan(chance: Random, world: WorldOptions): Plan {
  const at = seconds(14) + chance.below(seconds(1));
  const electedAfterMs = chance.between(200, 4000);
  return {
    world: { ...world, store: "etcd", ablation: nothingAblated },
    faults: [fault("store-leader", at, { lasts: seconds(6), size: electedAfterMs })],
    healAt: at + seconds(15),
    broken: null,
    resumesWithin: null,
    changesMax: 0,
  };
}
