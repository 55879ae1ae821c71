/** Draws single faults for random plans. */

import type { Random } from "../core/model/primitives/random.ts";
import type { Fault, FaultKind } from "./fault.ts";
import { millis } from "./kernel.ts";
import type { Shape } from "./shapes.ts";

/** Faults that come from plans of their own, or from a function of `swarm.ts` that adds them. */
export const excludedFaults: ReadonlySet<FaultKind> = new Set([
  "store-restored",
  "damage",
  "batch",
  "reseed",
  "force-failover",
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
  "restart-agent",
  "saturated",
  "spinning",
  "connections-used-up",
  "datagram-loss",
]);
const lastsLong: ReadonlySet<FaultKind> = new Set(["kill-region", "isolate", "cut", "store-down"]);

export function faultFor(random: Random, kind: FaultKind, shape: Shape, from: number, span: number): Fault {
  const regions = shape.members + shape.witnesses;
  const reactive = random.chance(0.25);
  const baseFault = {
    kind,
    a: reactive && random.chance(0.5) ? -1 : random.chance(0.4) ? 0 : random.below(regions),
    b: random.below(regions),
    lasts: millis(lastsLong.has(kind) ? random.skewed(200, 20_000) : random.skewed(20, 15_000)),
    size: sizeFor(random, kind),
  };
  if (!reactive) return { ...baseFault, at: from + random.below(span) };
  return {
    ...baseFault,
    at: millis(random.skewed(1, 2000)) - millis(1),
    after: {
      moment: random.pick(["claimed", "promoted", "committed", "vacant"] as const),
      count: random.between(2, 4),
    },
  };
}

function sizeFor(random: Random, kind: FaultKind): number {
  switch (kind) {
    case "delay":
      return random.skewed(10, 3000);
    case "loss":
      return random.pick([0.01, 0.1, 0.5]);
    case "flap":
      return random.skewed(20, 2000);
    case "store-slow":
      return random.skewed(5, 2000);
    case "store-loses-replies":
      return random.pick([0.1, 0.5, 1]);
    case "disk-slow":
      return random.skewed(3, 100);
    case "clock-jump":
      return random.pick([-3_600_000, 3_600_000, 1000]);
    default:
      return 0;
  }
}
