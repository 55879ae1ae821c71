/**
 * Searches one object for an order that explains all answers. If there is none, it finds the few operations that contradict one
 * another.
 */
import { type Checked, finding, found } from "./finding.ts";
import type { Linearized } from "./linearize.ts";
import type { Operation } from "./operation.ts";
import { shrink } from "./witness.ts";

/** Limits on the steps while shrinking, for one search and for all. If they are reached, the witness is larger but still valid. */
const shrinkStepsMax = 100_000;
const shrinkAllStepsMax = 500_000;

export function searchObject(
  key: string,
  operations: readonly Operation[],
  stepsMax: number,
  search: (operations: readonly Operation[], stepsMax: number) => Linearized,
  /** Selects the writes of the whole history that help to understand these few operations. */
  writersFor: (firm: readonly Operation[]) => readonly Operation[],
): Checked {
  const result = search(operations, stepsMax);
  if (result.kind === "valid") return found([], result.steps);
  if (result.kind === "unknown")
    return {
      verdict: "unknown",
      findings: [],
      because: `${key}: ${result.because} over ${operations.length} operations`,
      steps: result.steps,
    };
  const shrinkMax = Math.min(shrinkStepsMax, Math.max(10_000, 2 * result.steps));
  let left = shrinkAllStepsMax;
  const bounded = (some: readonly Operation[]): Linearized => {
    if (left <= 0) return { kind: "unknown", steps: 0, because: "shrinking reached its limit" };
    const one = search(some, Math.min(shrinkMax, left));
    left -= one.steps;
    return one;
  };
  const firm = shrink(operations, bounded).filter(({ outcome }) => outcome.kind === "ok");
  const others = writersFor(firm).filter((one) => !firm.some(({ number }) => number === one.number));
  const what =
    others.length === 0
      ? "no order of these operations explains their results"
      : `no order explains the results of ${firm.map(({ number }) => `#${number}`).join(", ")}, whenever the others took effect`;
  return found([finding("not-linearizable", key, what, [...firm, ...others])], result.steps);
}
