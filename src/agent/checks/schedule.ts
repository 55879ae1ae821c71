/** Runs checks again and again, each at its own pace, and never all at once. */

import type { SpanMs } from "../../core/model/time.ts";
import type { Clock } from "../../ports/clock.ts";

export interface Scheduled {
  readonly everyMs: SpanMs;
  /** Never rejects. */
  readonly run: () => Promise<void>;
}

/** With more checks each runs less often: they are a look, not a load. */
const perSecondMax = 20;

export function onSchedule(clock: Clock, checks: readonly Scheduled[], signal: AbortSignal): void {
  for (const [index, { everyMs, run }] of checks.entries()) {
    const pauseMs = Math.max(everyMs, (checks.length / perSecondMax) * 1000);
    const again = async () => {
      await run();
      if (!signal.aborted) cancel = clock.after(pauseMs, () => void again());
    };
    // The edge may not have its first table yet.
    let cancel = clock.after(pauseMs * (1 + index / checks.length), () => void again());
    signal.addEventListener("abort", () => cancel(), { once: true });
  }
}
