/** A `TicketPolicy` for a database that has just been checked for deferred triggers, and has none. */
import { DeferredTriggers } from "../../../../src/edge/sql/continuity/deferred-triggers.ts";
import type { TicketPolicy } from "../../../../src/edge/sql/continuity/tracker.ts";

export function ticketPolicy(isBesidePrimary = false): TicketPolicy {
  const deferredTriggers = new DeferredTriggers();
  deferredTriggers.exist = false;
  deferredTriggers.takeDueCheck(0);
  return { deferredTriggers, isBesidePrimary: () => isBesidePrimary, canFailOver: () => true, now: () => 0 };
}
