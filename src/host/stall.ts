/** Time limits that count from the last progress (TIMELIMIT-1). */
import type { InstantMs, SpanMs } from "../core/model/time.ts";

/** Work that shows progress for this long is taken for a process that spins. */
export const workMaxMs: SpanMs = 24 * 3_600_000;
/** Limits how often the progress is read, because reading it is costly. */
const readEveryMs: SpanMs = 500;

interface Timers {
  now(): InstantMs;
  /** Returns the function that cancels the timer. */
  after(ms: SpanMs, action: () => void): () => void;
}

const systemTimers: Timers = {
  now: () => performance.now(),
  after(ms, action) {
    const timer = setTimeout(action, ms);
    return () => clearTimeout(timer);
  },
};

/** Detects that a value has not changed within a timeout, for a caller that polls. */
export class StallDetector {
  readonly #timeoutMs: SpanMs;
  readonly #readProgress: () => string;
  readonly #timers: Timers;
  #progress: string | undefined;
  #since: InstantMs;
  #nextReadAt: InstantMs;

  /** `readProgress` is first called after half a second, so that quick work does not pay for it. */
  constructor(timeoutMs: SpanMs, readProgress: () => string, timers = systemTimers) {
    this.#timeoutMs = timeoutMs;
    this.#readProgress = readProgress;
    this.#timers = timers;
    this.#since = timers.now();
    this.#nextReadAt = this.#since + readEveryMs;
  }

  isStalled(): boolean {
    const now = this.#timers.now();
    if (now < this.#nextReadAt) return false;
    this.#nextReadAt = now + readEveryMs;
    const progress = this.#readProgress();
    if (progress !== (this.#progress ?? progress)) this.#since = now;
    this.#progress = progress;
    return this.#since + this.#timeoutMs <= now;
  }
}

export interface StallWatch extends Disposable {
  /** Aborts when the work has stalled, or has lasted `workMaxMs` longer than its timeout. */
  readonly signal: AbortSignal;
}

export function watchProgress(
  timeoutMs: SpanMs,
  readProgress: () => string,
  timers = systemTimers,
): StallWatch {
  const control = new AbortController();
  const stall = new StallDetector(timeoutMs, readProgress, timers);
  const endsAt = timers.now() + timeoutMs + workMaxMs;
  const check = () => {
    if (stall.isStalled()) control.abort(new Error(`no progress for ${Math.round(timeoutMs)} ms`));
    else if (endsAt <= timers.now())
      control.abort(new Error(`no result after ${workMaxMs / 3_600_000} hours`));
    else cancel = timers.after(readEveryMs, check);
  };
  let cancel = timers.after(readEveryMs, check);
  return { signal: control.signal, [Symbol.dispose]: () => cancel() };
}
