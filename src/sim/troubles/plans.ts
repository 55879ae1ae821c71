/**
 * Plans for an ordinary bad day, with every default. What plain PostgreSQL survives must change no primary and close no session. A real
 * hang or a lost region must still be replaced, and only once.
 */

import { Random } from "../../core/model/primitives/random.ts";
import { nothingAblated } from "../ablation.ts";
import { type Fault, fault, forever } from "../fault.ts";
import { type Micros, millis, seconds } from "../kernel.ts";
import type { Plan } from "../plan.ts";
import { plainShape, type Shape } from "../shapes.ts";

export const firstTroubleSeed = 1_800_000_000;
export const troubleSeeds = 50_000_000;

/** By then the short deadline is in force, and the agents measure silences. */
const settledAt = seconds(12);

/** Each returns its faults, which begin at `at`. The third host may be a witness. */
const troubles: readonly ((random: Random, at: Micros) => Fault[])[] = [
  // Hundreds of busy backends, sorts that spill, or a storm of logins.
  (random, at) => [
    fault("saturated", at, { size: random.skewed(200, 20_000), lasts: between(random, 3000, 25_000) }),
  ],
  (random, at) => [fault("connections-used-up", at, { lasts: between(random, 3000, 15_000) })],
  (random, at) => {
    const kind = random.pick(["pause-agent", "pause-gate", "pause-fencer", "pause-region"] as const);
    return [fault(kind, at, { a: random.below(3), size: 1, lasts: between(random, 500, 3000) })];
  },
  (random, at) => [fault("restart-agent", at, { a: random.below(3), lasts: between(random, 300, 7000) })],
  (random, at) => [fault("kill-region", at, { a: 2, lasts: between(random, 2000, 15_000) })],
  // A clone fills the link to one standby.
  (random, at) => [
    fault("delay", at, { b: 1, size: random.between(100, 1000), lasts: between(random, 3000, 15_000) }),
  ],
  (random, at) => [fault("datagram-loss", at, { size: 0.05, lasts: between(random, 5000, 25_000) })],
  // Slow commits.
  (random, at) => [
    fault("storage-overloaded", at, { size: random.between(20, 500), lasts: between(random, 3000, 15_000) }),
  ],
];

export function troublePlan(seed: number, tellStory: boolean): Plan {
  const random = new Random(seed, "troubles");
  const layout = random.pick([
    {},
    { members: 2, witnesses: 1 },
    { members: 2, witnesses: 1, hasWalCopy: true },
  ]);
  const shape: Shape = { ...plainShape, ...layout, profile: "fitted", hasShortDeadline: true };
  const world = {
    seed,
    shape,
    tellStory,
    ablation: nothingAblated,
    store: "etcd",
    clients: 3,
    thinkMs: 200,
    drift: 0,
  } as const;
  const at = settledAt + random.below(seconds(1));
  if (random.chance(0.3)) {
    const lasts = seconds(20);
    const loss = random.pick(["pause-postgres", "disk-hung", "kill-region"] as const);
    // The load moves with the primary.
    const load = [0, 1, 2].map((a) =>
      fault("saturated", at - seconds(1), { a, size: random.between(0, 700), lasts }),
    );
    const faults = [...(loss === "kill-region" ? load : []), fault(loss, at, { lasts })];
    return {
      world,
      faults,
      healAt: at + lasts,
      broken: null,
      changesMax: 1,
      resumesWithin: { after: at, span: seconds(8) },
    };
  }
  const faults = random.pick(troubles)(random, at);
  const end = Math.max(...faults.map((one) => one.at + one.lasts));
  // The trouble may also strike a database that is saturated already.
  if (random.chance(0.3))
    faults.push(
      fault("saturated", at - seconds(1), { size: random.skewed(200, 20_000), lasts: forever / 2 }),
    );
  return {
    world,
    faults,
    healAt: end + seconds(6),
    broken: null,
    changesMax: 0,
    resumesWithin: null,
    keepsSessionsFrom: settledAt,
  };
}

const between = (random: Random, fromMs: number, toMs: number): Micros =>
  millis(random.between(fromMs, toMs));
