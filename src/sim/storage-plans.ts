/** Plans with stalled and slow storage. Only in their worlds do agents measure it. */

import { defaultStoragePolicy, type StoragePolicy } from "../core/model/database/storage.ts";
import { Random } from "../core/model/primitives/random.ts";
import { nothingAblated } from "./ablation.ts";
import { type Fault, type FaultKind, fault } from "./fault.ts";
import { millis, seconds } from "./kernel.ts";
import { noTimingGuarantees, type Plan } from "./plan.ts";
import { longestLease } from "./shapes.ts";

/** Short enough for a run to reach each limit. */
const policy: StoragePolicy = { ...defaultStoragePolicy, slowForMs: 8000, holdDownMs: 30_000, perDayMax: 2 };

/** After the first start, when all standbys are published. */
const from = seconds(20);

/** Replaces or adds to the faults of a plan, from a random stream of its own. */
export function withStorageFaults(drawn: Plan): Plan {
  const { seed, shape, ablation } = drawn.world;
  const chance = new Random(seed, "storage");
  const world = {
    ...drawn.world,
    shape: { ...shape, storage: policy, ...(seed % 7 === 0 && { mode: "approve" as const }) },
    // Only the gate can fence processes that cannot be killed.
    ablation: ablation.gate ? nothingAblated : ablation,
  };
  const members = Array.from({ length: shape.members }, (_, index) => index);
  const size = chance.between(400, 900);
  const alone = (faults: readonly Fault[], until: number, changesMax: number | null): Plan => ({
    ...noTimingGuarantees,
    world: { ...world, ablation: nothingAblated },
    faults,
    healAt: from + seconds(until),
    changesMax,
  });
  switch (chance.below(8)) {
    case 0: {
      // One stall, which outlasts the failover and may block queries too.
      const span = millis(policy.stalledAfterMs + longestLease(shape).leaseMs + 5000);
      const kinds: FaultKind[] = chance.chance(0.5) ? ["storage-stalled"] : ["storage-stalled", "disk-hung"];
      const plan = alone(
        kinds.map((kind) => fault(kind, from, { a: -1, lasts: seconds(25) })),
        30,
        null,
      );
      return world.shape.mode === "auto" ? { ...plan, resumesWithin: { after: from, span } } : plan;
    }
    case 1: {
      // Each stall hits the primary of that moment.
      const apart = chance.pick([22, 40]);
      const faults = [0, 1, 2].map((n) =>
        fault("storage-stalled", from + seconds(n * apart), { a: -1, lasts: seconds(14) }),
      );
      return alone(faults, 2 * apart + 15, null);
    }
    case 2: {
      const kind = chance.pick(["storage-stalled", "storage-slow"] as const);
      return alone(
        members.map((a) => fault(kind, from, { a, size, lasts: seconds(20) })),
        21,
        0,
      );
    }
    case 3: {
      // What must not look like a fault of the storage.
      const [kind, lasts] = chance.pick<readonly [FaultKind, number]>([
        ["storage-stalled", 3],
        ["cpu-starved", 20],
        ["storage-overloaded", 20],
      ]);
      return alone(
        [fault(kind, from, { a: -1, size: chance.pick([0, size]), lasts: seconds(lasts) })],
        25,
        0,
      );
    }
    case 4:
      return alone([fault("storage-slow", from, { a: -1, size, lasts: seconds(25) })], 30, null);
    default: {
      const faults = Array.from({ length: chance.between(1, 3) }, () =>
        fault(
          chance.pick(["storage-stalled", "storage-stalled", "storage-slow"] as const),
          seconds(5) + chance.below(drawn.healAt - seconds(5)),
          {
            a: chance.chance(0.6) ? -1 : chance.pick(members),
            size,
            lasts: millis(chance.between(4000, 20_000)),
          },
        ),
      );
      return { ...drawn, world, faults: [...drawn.faults, ...faults] };
    }
  }
}
