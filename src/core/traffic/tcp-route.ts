/** Where a TCP route that follows a primary sends its connections. */
import type { MemberName, RegionName } from "../model/id.ts";
import type { StoreRoute } from "../model/routing.ts";
import type { Address } from "../model/topology.ts";

interface RouteTargets {
  readonly targets: Readonly<Record<RegionName, Address>>;
  readonly memberTargets?: Readonly<Record<MemberName, Address>> | undefined;
}

/**
 * Returns null to hold the connections, since the primary is changing or there is none. `isFenced`: this edge
 * runs the member's gate, and that is fenced (GATE-7). An edge whose agent is dead gets no new table, and would
 * otherwise keep writing to the server of a former primary.
 */
export function tcpRouteTarget(
  { targets, memberTargets }: RouteTargets,
  store: StoreRoute | undefined,
  isFenced: (member: MemberName) => boolean,
): Address | null {
  if (!store?.writer || (store.changing && store.external !== "draining") || isFenced(store.writer.member))
    return null;
  // STATE-3. Requests in flight may still use the route.
  if (store.stateHold && store.stateHold !== "requests") return null;
  return memberTargets?.[store.writer.member] ?? targets[store.writer.region] ?? null;
}
