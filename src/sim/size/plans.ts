/**
 * Plans for a large database: a batch job leaves standbys behind, and then the primary fails or is moved. Three plans in four
 * have one outage, which `oracle.ts` judges. The others add random faults.
 */

import { Random } from "../../core/model/primitives/random.ts";
import { nothingAblated } from "../ablation.ts";
import { type Fault, type FaultKind, fault, forever } from "../fault.ts";
import { millis, seconds } from "../kernel.ts";
import type { MemberSize } from "../member/replay.ts";
import { noTimingGuarantees, type Plan } from "../plan.ts";
import { faultFor } from "../random-faults.ts";
import { plainShape, type Shape } from "../shapes.ts";

export const firstSizeSeed = 4_000_000_000;

const pair = { members: 2, witnesses: 1 };
const shapes: readonly Partial<Shape>[] = [
  {},
  {},
  pair,
  { ...pair, hasWalCopy: true },
  { ...pair, hasWalCopy: true },
  { replication: "asynchronous", rpoMs: 5000 },
  { layout: ["ab", "a", "a"], members: 3, witnesses: 1, survive: "zone", rpoMs: 5000 },
];
/** Their outages also depend on an operator, or on a second standby. */
const unboundedShapes: readonly Partial<Shape>[] = [{ strict: true }, { mode: "approve" }];

const randomFaults: readonly FaultKind[] = [
  "kill-region",
  "kill-postgres",
  "kill-postgres",
  "pause-postgres",
  "crash-agent",
  "crash-agent",
  "pause-agent",
  "isolate",
  "cut",
  "store-down",
  "store-loses-replies",
  "switchover",
  "restart",
];

/** By then all standbys are published. */
export const batchAt = seconds(5);

export function sizePlan(seed: number, tellStory = false): Plan {
  const random = new Random(seed, "size");
  const isBounded = random.chance(0.75);
  const shape = { ...plainShape, ...random.pick(isBounded ? shapes : [...shapes, ...unboundedShapes]) };
  // Long runs cost the most, and pass no further limit of an agent, so they are rare.
  const longestMs = random.chance(0.004) ? 1_800_000 : random.chance(0.15) ? 90_000 : 12_000;
  const spanMs = (share: number) =>
    random.chance(share) ? random.between(1, longestMs) : random.skewed(1, 500);
  // At least 300 kB/s, which is far more than the clients write.
  const bytes = longestMs * random.skewed(300, 100_000);
  const members = Array.from({ length: shape.members }, () => ({
    replayBytesPerMs: bytes / spanMs(0.6),
    startMs: spanMs(0.1),
    checkpointMs: spanMs(0.5),
    stopMs: spanMs(0.1),
  }));
  const at = batchAt + millis(random.between(1, 2500));
  const plan = outagePlan(seed, shape, members, bytes, outageFaults(random, shape, at));
  const world = { ...plan.world, tellStory, store: random.pick(["etcd", "embedded"] as const) };
  if (isBounded) return { ...plan, world };
  const span = millis(Math.min(longestMs, 40_000));
  const more = Array.from({ length: random.between(1, 4) }, () =>
    faultFor(random, random.pick(randomFaults), shape, batchAt, span),
  );
  const faults = [...plan.faults.map((one) => ({ ...one, lasts: Math.min(one.lasts, span) })), ...more];
  return { ...plan, world, faults, healAt: batchAt + span, boundsOutage: false };
}

/** A batch job of `bytes`, and then the `faults` of one outage. */
export function outagePlan(
  seed: number,
  shape: Shape,
  members: readonly MemberSize[],
  bytes: number,
  faults: readonly Fault[],
): Plan {
  return {
    ...noTimingGuarantees,
    world: {
      seed,
      shape: { ...shape, edges: 3 },
      size: { from: batchAt - 1, members },
      store: "etcd",
      clients: 2,
      thinkMs: 300,
      ablation: nothingAblated,
      tellStory: false,
      drift: 0,
    },
    faults: [fault("batch", batchAt, { size: bytes }), ...faults],
    // WAL that was in flight has arrived by then.
    healAt: Math.max(...faults.map(({ at }) => at)) + millis(50),
    boundsOutage: true,
  };
}

function outageFaults(random: Random, { members }: Shape, at: number): readonly Fault[] {
  const standby = random.between(1, members - 1);
  const failure = random.pick([fault("kill-region", at, { lasts: forever }), fault("kill-postgres", at)]);
  const missed = millis(random.between(100, 1000));
  return random.pick([
    [failure],
    [failure, fault("kill-postgres", at, { a: standby })],
    [failure, fault("replication-blocked", at - missed, { b: standby, lasts: missed })],
    [fault("switchover", at, { a: standby })],
  ]);
}
