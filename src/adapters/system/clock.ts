/** The host's clocks and timers. */

import { monotonicNow } from "../../host/monotonic.ts";
import type { Clock } from "../../ports/clock.ts";

/** Node's timers count whole milliseconds, and fire at once beyond 24.8 days. */
const timerMs = (ms: number) => Math.min(Math.max(1, Math.ceil(ms)), 2 ** 31 - 1);

export const systemClock: Clock = {
  now: monotonicNow,
  wall: () => Date.now(),
  after(ms, callback) {
    const timer = setTimeout(callback, timerMs(ms));
    return () => clearTimeout(timer);
  },
  timeout(ms, ...others) {
    const signal = AbortSignal.timeout(timerMs(ms));
    if (others.length === 0) return signal;
    // Without a listener, older versions of Node collect a timeout that only `any` refers to, and it never fires.
    signal.addEventListener("abort", () => {}, { once: true });
    return AbortSignal.any([...others, signal]);
  },
};
