/**
 * Tries every combination of first fault, second fault, moment and length around one failover: bounded and exhaustive.
 *
 * Random plans need minutes to find some of these pairs.
 */
import { nothingAblated } from "./ablation.ts";
import { type Fault, type FaultKind, fault } from "./fault.ts";
import { millis, seconds } from "./kernel.ts";
import { isFair, type Plan } from "./plan.ts";
import { plainShape } from "./shapes.ts";

const firstFaults: readonly FaultKind[] = [
  "kill-region",
  "pause-region",
  "isolate",
  "kill-postgres",
  "pause-agent",
  "pause-postgres",
  "crash-agent",
  "switchover",
];
const secondFaults: readonly FaultKind[] = [
  "kill-region",
  "pause-region",
  "isolate",
  "kill-postgres",
  "crash-agent",
  "pause-agent",
  "store-down",
  "store-leader",
  "store-loses-replies",
  "cut-one-way",
  "disk-hung",
];
/** Times after the first fault: before the freeze, at it, before the claim, during the promotion, and after the first writes. */
const momentsMs = [30, 700, 1350, 1560, 1700, 1850, 2200, 3500];
const lengthsMs = [60, 1200, 6000];
/** The region of the second fault: that of the first, or another one. */
const regionIndexes = [0, 1];

export const scanSize =
  firstFaults.length * secondFaults.length * momentsMs.length * lengthsMs.length * regionIndexes.length;

/** The plan of number `index`, 0 <= index < `scanSize`. */
export function scanPlan(index: number): Plan {
  let rest = index;
  const nextChoice = <T>(list: readonly T[]): T => {
    const value = list[rest % list.length] as T;
    rest = Math.floor(rest / list.length);
    return value;
  };
  const kind = nextChoice(firstFaults);
  const secondKind = nextChoice(secondFaults);
  const afterMs = nextChoice(momentsMs);
  const lengthMs = nextChoice(lengthsMs);
  const regionIndex = nextChoice(regionIndexes);
  const at = seconds(10);
  const faults: Fault[] = [
    fault(kind, at, { a: kind === "switchover" ? 1 : 0, b: 1, lasts: seconds(8) }),
    fault(secondKind, at + millis(afterMs), {
      a: regionIndex,
      b: regionIndex === 0 ? 1 : 2,
      lasts: millis(lengthMs),
      size: 0.5,
    }),
  ];
  return {
    world: {
      seed: 1_000_000 + index,
      shape: { ...plainShape, profile: "fast" },
      store: index % 2 === 0 ? "etcd" : "embedded",
      clients: 4,
      thinkMs: 50,
      ablation: nothingAblated,
      tellStory: false,
      drift: 0,
    },
    faults: faults.filter((fault) => isFair(fault.kind, nothingAblated, 1)),
    healAt: at + seconds(12),
    broken: null,
    resumesWithin: null,
    changesMax: null,
  };
}
