/** Aligns the renewals of the leases that one agent holds, so that they share a wake-up, a commit and a request to the gates. */
import type { InstantMs, SpanMs } from "../model/time.ts";
import type { Transition } from "./turn.ts";

/** When a lease that is renewed now is due again: after `renewMs`, or earlier together with another lease, but never later. */
export function nextRenewalAt({ at, state }: Pick<Transition, "at" | "state">, renewMs: SpanMs): InstantMs {
  let dueAt = at + renewMs;
  if (!state.alignsRenewals) return dueAt;
  // Less than half, so that of any two schedules at least one joins the other.
  const earliestAt = at + renewMs / 3;
  for (const { tenure } of Object.values(state.dataStores))
    if (tenure && earliestAt <= tenure.nextRenewAt) dueAt = Math.min(dueAt, tenure.nextRenewAt);
  return dueAt;
}
