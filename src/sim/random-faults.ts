/** Draws single faults for random plans. */

import type { Random } from "../core/model/primitives/random.ts";
import type { Fault, FaultKind } from "./fault.ts";
import { millis } from "./kernel.ts";
import type { Shape } from "./shapes.ts";

/** Faults that come from plans of their own, or from a function of `swarm.ts` that adds them. */
export const excludedFaults: ReadonlySet<FaultKind> = new Set([
  "store-restored",
  "damage",
  "reseed",
  "disk-full",
  "restart",
  "snapshot",
  "clone",
  "resume",
  "resend",
  "gate-blocked",
  "replication-blocked",
  "storage-stalled",
  "storage-slow",
  "storage-overloaded",
  "cpu-starved",
]);
const lastsLong: ReadonlySet<FaultKind> = new Set(["kill-region", "isolate", "cut", "store-down"]);

export function faultFor(chance: Random, kind: FaultKind, shape: Shape, from: number, span: number): Fault {
  const regions = shape.members + shape.witnesses;
  const reactive = chance.chance(0.25);
  const struck = {
    kind,
    a: reactive && chance.chance(0.5) ? -1 : chance.chance(0.4) ? 0 : chance.below(regions),
    b: chance.below(regions),
    lasts: millis(lastsLong.has(kind) ? chance.skewed(200, 20_000) : chance.skewed(20, 15_000)),
    size: sizeFor(chance, kind),
  };
  if (!reactive) return { ...struck, at: from + chance.below(span) };
  return {
    ...struck,
    at: millis(chance.skewed(1, 2000)) - millis(1),
    after: {
      moment: chance.pick(["claimed", "promoted", "committed", "vacant"] as const),
      count: chance.between(2, 4),
    },
  };
}

function sizeFor(chance: Random, kind: FaultKind): number {
  switch (kind) {
    case "delay":
      return chance.skewed(10, 3000);
    case "loss":
      return chance.pick([0.01, 0.1, 0.5]);
    case "flap":
      return chance.skewed(20, 2000);
    case "store-slow":
      return chance.skewed(5, 2000);
    case "store-loses-replies":
      return chance.pick([0.1, 0.5, 1]);
    case "disk-slow":
      return chance.skewed(3, 100);
    case "clock-jump":
      return chance.pick([-3_600_000, 3_600_000, 1000]);
    default:
      return 0;
  }
}
