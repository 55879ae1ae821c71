/** A clock that jumps from timer to timer. */
import type { Clock } from "../../src/ports/clock.ts";

export function virtualClock() {
  let now = 0;
  const timers = new Set<{ readonly at: number; readonly run: () => void }>();
  const clock: Clock = {
    now: () => now,
    wall: () => now,
    after(ms, run) {
      const timer = { at: now + ms, run };
      timers.add(timer);
      return () => void timers.delete(timer);
    },
    timeout(ms, ...others) {
      const controller = new AbortController();
      clock.after(ms, () => controller.abort());
      return AbortSignal.any([controller.signal, ...others]);
    },
  };
  const runUntil = async (end: number) => {
    for (;;) {
      await new Promise(setImmediate);
      const [next] = [...timers].sort((a, b) => a.at - b.at);
      now = Math.min(end, next?.at ?? end);
      if (!next || end < next.at) return;
      timers.delete(next);
      next.run();
    }
  };
  return { clock, runUntil };
}
