/** Tells the stalls of this process from the time that it spends on a CPU, or waiting for one (SHORT-4). */
import type { SpanMs } from "../core/model/time.ts";
import { scheduledMs } from "./cpu-overload.ts";
import { monotonicNow } from "./monotonic.ts";

const checkEveryMs: SpanMs = 250;
/** Shorter stalls would not lengthen the short deadline. */
const reportedMinMs: SpanMs = 150;
/** Long enough for the agent to ask. */
const reportedForMs: SpanMs = 30_000;

/** Returns a function that gives the time since its previous call in which the main thread ran or waited for a CPU. */
export function watchCpuDemand(): () => SpanMs {
  let before = scheduledMs();
  return () => {
    const now = scheduledMs();
    const demandMs = now.ran + now.waited - before.ran - before.waited;
    before = now;
    return demandMs;
  };
}

/** Measures how long this process was stopped, paused with its host, or blocked. */
export class StallWatch implements Disposable {
  #longest = { ms: 0, at: Number.NEGATIVE_INFINITY };
  readonly #timer: NodeJS.Timeout;

  constructor() {
    const cpuDemand = watchCpuDemand();
    let checkedAt = monotonicNow();
    this.#timer = setInterval(() => {
      const at = monotonicNow();
      const ms = Math.round(at - checkedAt - checkEveryMs - cpuDemand());
      checkedAt = at;
      if (Math.max(reportedMinMs, this.recentMs ?? 0) < ms) this.#longest = { ms, at };
    }, checkEveryMs).unref();
  }

  /** The longest recent stall, if there was one. */
  get recentMs(): SpanMs | undefined {
    return monotonicNow() < this.#longest.at + reportedForMs ? this.#longest.ms : undefined;
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
  }
}
