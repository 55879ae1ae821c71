/** Runs checks periodically, each at its own interval, and never all at once. */

import type { CheckView } from "../../core/model/review/checks.ts";
import type { SyntheticCheckView } from "../../core/model/status.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { withRun } from "../../core/review/check-history.ts";
import type { Runtime } from "../../runtime/runtime.ts";

/** With more checks, each runs less often, so that they add no significant load. */
const perSecondMax = 20;

type Check = Pick<CheckView, "service" | "name"> & { readonly everyMs: SpanMs };

/** `view` has the last result of each check, with the `details` that `run` adds. */
export function onSchedule<C extends Check, Details>(
  runtime: Runtime,
  kind: CheckView["kind"],
  checks: readonly C[],
  run: (check: C) => Promise<{ ok: boolean; tookMs: SpanMs; problem: string; details: Details }>,
) {
  const results = new Map<C, SyntheticCheckView & Details>();
  const history = new Map<C, CheckView>();
  const round = async (check: C) => {
    const { service, name } = check;
    const { ok, tookMs, problem, details } = await run(check);
    if (runtime.signal.aborted) return;
    const at = runtime.clock.wall();
    const failed = ok ? 0 : (results.get(check)?.failed ?? 0) + 1;
    results.set(check, { service, name, at, tookMs: Math.round(tookMs), failed, problem, ...details });
    history.set(check, {
      kind,
      service,
      name,
      slots: withRun(history.get(check)?.slots ?? [], at, ok, tookMs),
    });
  };
  for (const [index, check] of checks.entries()) {
    const pauseMs = Math.max(check.everyMs, (checks.length / perSecondMax) * 1000);
    // The edge may not have its first table yet.
    runtime.every("a scheduled check", pauseMs, () => round(check), pauseMs * (1 + index / checks.length));
  }
  return { view: () => [...results.values()], history: () => [...history.values()] };
}
