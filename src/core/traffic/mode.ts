/** Decides which requests the mode of a service allows, and which wait while its primary changes. */
import type { RoutingTable, ServiceMode, ServiceRoute } from "../model/routing.ts";

export type Admission =
  | { readonly kind: "admit" }
  | { readonly kind: "hold"; readonly because: string }
  | { readonly kind: "refuse"; readonly code: RefusalCode; readonly because: string };

export type RefusalCode = "HOLDFAST_READ_ONLY" | "HOLDFAST_STATIC" | "HOLDFAST_OFF";

export function admitByMode(mode: ServiceMode, safe: boolean): Admission {
  switch (mode) {
    case "rw":
      return { kind: "admit" };
    case "ro":
      if (safe) return { kind: "admit" };
      return { kind: "refuse", code: "HOLDFAST_READ_ONLY", because: "the service is read-only for now" };
    case "static":
      return { kind: "refuse", code: "HOLDFAST_STATIC", because: "the service serves fixed content for now" };
    case "off":
      return { kind: "refuse", code: "HOLDFAST_OFF", because: "the service is switched off for now" };
    default:
      return mode satisfies never;
  }
}

export interface WriteFacts {
  readonly safe: boolean;
  readonly idempotent: boolean;
  /** Whether a primary of this service currently fails from the edge's point of view. */
  readonly primaryFailing: boolean;
  /** A request to a `primary-only` service is waiting for this one. */
  readonly isCalledByPrimaryOnly?: boolean;
}

/**
 * Holds every unsafe request before it is sent, while the table announces a change, or the primary fails from the edge's point of view. A
 * single watch checks whether the primary is back. Hundreds of repeated requests could otherwise keep it down (SAFE-16).
 */
export function holdForPrimary(table: RoutingTable, service: ServiceRoute, facts: WriteFacts): Admission {
  if (service.isPrimaryOnly) {
    const [name = ""] = service.dataStores;
    const { changing, stateHold } = table.stores[name] ?? {};
    // The change waits for the caller's request, so holding its call would block both.
    const isAwaited = stateHold === "requests" && facts.isCalledByPrimaryOnly;
    // STATE-3. Reads wait too, because the two hosts differ in their files.
    if (changing || (stateHold && !isAwaited))
      return { kind: "hold", because: `the primary of ${name} is changing` };
  }
  for (const name of service.dataStores) {
    const store = table.stores[name];
    // In a long pause, reads would outlast the service's own timeouts, and then the retry budget.
    if (store?.changing && (!facts.safe || store.holdMs))
      return { kind: "hold", because: `the primary of ${name} is changing` };
  }
  if (!facts.safe && facts.primaryFailing)
    return { kind: "hold", because: "the primary appears to have failed" };
  return { kind: "admit" };
}
