/** Tells whether this process waits for a CPU so much that its host's other processes may get none for seconds. */
import { readFileSync } from "node:fs";
import { monotonicNow } from "./monotonic.ts";

/** An agent needs a few percent of a CPU, so this share means that its work takes ten times as long. */
const waitingShareMax = 0.3;
/** Calls within one round of probes share a measurement. */
const measureEveryMs = 250;

/**
 * Returns a function that judges the time since its previous call. The load average would not do: a busy PostgreSQL raises it,
 * but does not starve Holdfast's processes where they have their higher priority.
 */
export function watchCpuOverload(): () => boolean {
  let last = { at: monotonicNow(), waitedMs: scheduledMs().waited, isOverloaded: false };
  return () => {
    const at = monotonicNow();
    if (at < last.at + measureEveryMs) return last.isOverloaded;
    const waitedMs = scheduledMs().waited;
    last = { at, waitedMs, isOverloaded: waitingShareMax * (at - last.at) < waitedMs - last.waitedMs };
    return last.isOverloaded;
  };
}

/** The time that the main thread has spent on a CPU, and on a run queue. Both are 0 if the kernel does not report them. */
export function scheduledMs(): { readonly ran: number; readonly waited: number } {
  try {
    const [ran = 0, waited = 0] = readFileSync("/proc/self/schedstat", "latin1").split(" ").map(Number);
    return { ran: ran / 1e6, waited: waited / 1e6 };
  } catch {
    return { ran: 0, waited: 0 };
  }
}
