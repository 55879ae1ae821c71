/** Runs checks again and again, each at its own pace, and never all at once. */

import type { SpanMs } from "../../core/model/time.ts";
import type { Runtime } from "../../runtime/runtime.ts";

/** With more checks each runs less often: they are a look, not a load. */
const perSecondMax = 20;

export function onSchedule<Check extends { readonly everyMs: SpanMs }>(
  runtime: Runtime,
  checks: readonly Check[],
  run: (check: Check) => Promise<void>,
): void {
  for (const [index, check] of checks.entries()) {
    const pauseMs = Math.max(check.everyMs, (checks.length / perSecondMax) * 1000);
    // The edge may not have its first table yet.
    runtime.every("a scheduled check", pauseMs, () => run(check), pauseMs * (1 + index / checks.length));
  }
}
