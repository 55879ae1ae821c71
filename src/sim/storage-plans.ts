/** Plans with stalled and slow storage. Agents measure storage only in these plans. */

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
const faultsFrom = seconds(20);

/** Replaces or adds to the faults of a plan, from a random stream of its own. */
export function withStorageFaults(basePlan: Plan): Plan {
  const { seed, shape, ablation } = basePlan.world;
  const random = new Random(seed, "storage");
  const world = {
    ...basePlan.world,
    shape: { ...shape, storage: policy, ...(seed % 7 === 0 && { mode: "approve" as const }) },
    // Only the gate can fence processes that cannot be killed.
    ablation: ablation.gate ? nothingAblated : ablation,
  };
  const members = Array.from({ length: shape.members }, (_, index) => index);
  const size = random.between(400, 900);
  const planWithOnly = (
    faults: readonly Fault[],
    healAfterSeconds: number,
    changesMax: number | null,
  ): Plan => ({
    ...noTimingGuarantees,
    world: { ...world, ablation: nothingAblated },
    faults,
    healAt: faultsFrom + seconds(healAfterSeconds),
    changesMax,
  });
  switch (random.below(8)) {
    case 0: {
      // One stall, which outlasts the failover and may block queries too.
      const span = millis(policy.stalledAfterMs + longestLease(shape).leaseMs + 5000);
      const kinds: FaultKind[] = random.chance(0.5) ? ["storage-stalled"] : ["storage-stalled", "disk-hung"];
      const plan = planWithOnly(
        kinds.map((kind) => fault(kind, faultsFrom, { a: -1, lasts: seconds(25) })),
        30,
        null,
      );
      return world.shape.mode === "auto" ? { ...plan, resumesWithin: { after: faultsFrom, span } } : plan;
    }
    case 1: {
      // Each stall hits the primary of that moment.
      const intervalSeconds = random.pick([22, 40]);
      const faults = [0, 1, 2].map((n) =>
        fault("storage-stalled", faultsFrom + seconds(n * intervalSeconds), { a: -1, lasts: seconds(14) }),
      );
      return planWithOnly(faults, 2 * intervalSeconds + 15, null);
    }
    case 2: {
      const kind = random.pick(["storage-stalled", "storage-slow"] as const);
      return planWithOnly(
        members.map((a) => fault(kind, faultsFrom, { a, size, lasts: seconds(20) })),
        21,
        0,
      );
    }
    case 3: {
      // Conditions that must not be mistaken for a storage fault.
      const [kind, lasts] = random.pick<readonly [FaultKind, number]>([
        ["storage-stalled", 3],
        ["cpu-starved", 20],
        ["storage-overloaded", 20],
      ]);
      return planWithOnly(
        [fault(kind, faultsFrom, { a: -1, size: random.pick([0, size]), lasts: seconds(lasts) })],
        25,
        0,
      );
    }
    case 4:
      return planWithOnly([fault("storage-slow", faultsFrom, { a: -1, size, lasts: seconds(25) })], 30, null);
    default: {
      const faults = Array.from({ length: random.between(1, 3) }, () =>
        fault(
          random.pick(["storage-stalled", "storage-stalled", "storage-slow"] as const),
          seconds(5) + random.below(basePlan.healAt - seconds(5)),
          {
            a: random.chance(0.6) ? -1 : random.pick(members),
            size,
            lasts: millis(random.between(4000, 20_000)),
          },
        ),
      );
      return { ...basePlan, world, faults: [...basePlan.faults, ...faults] };
    }
  }
}
