/** Tells whether this host has far more work than CPUs, so that a healthy process may get no time for seconds. */
import { readFileSync } from "node:fs";
import { cpus } from "node:os";

/** At this many runnable threads for each CPU, a process gets a fifth of one at most. */
const threadsPerCpuMax = 5;

/** Uses the current number of runnable threads, because the load average lags by a minute. It is false without `/proc`. */
export function isCpuOverloaded(): boolean {
  try {
    const runnable = Number(/(\d+)\//.exec(readFileSync("/proc/loadavg", "latin1"))?.[1]);
    return threadsPerCpuMax * Math.max(1, cpus().length) <= runnable;
  } catch {
    return false;
  }
}
