/** The monotonic clock of the host (CLOCK_MONOTONIC), which all its processes share. */

// The global of this name is an accessor, which costs more than the clock itself.
import { performance } from "node:perf_hooks";

/** Milliseconds; wall clock changes do not affect it. `performance.now()` costs a third of reading the clock as a BigInt. */
export function monotonicNow(): number {
  return originMs + performance.now();
}

const originMs = findOrigin();

/**
 * Finds the instant at which `performance.now()` was 0. Preemption between the two readings would skew every
 * deadline that this process shares, so the closest of several pairs is used.
 */
function findOrigin(): number {
  let closestMs = Number.POSITIVE_INFINITY;
  let origin = 0;
  for (let pair = 0; pair < 10; pair++) {
    const before = performance.now();
    const at = Number(process.hrtime.bigint()) / 1e6;
    const gapMs = performance.now() - before;
    if (closestMs <= gapMs) continue;
    closestMs = gapMs;
    origin = at - before;
  }
  return origin;
}
