/**
 * Keeps requests out of a region whose edges have just stopped responding to link probes, until the upstream itself responds, and out of
 * one whose link is not stable yet.
 */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { silentAfterMs } from "../links/paths.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import { type Arrival, holdLeftMs } from "./budgets.ts";
import type { ExchangeScope } from "./exchange-context.ts";

/** While the edges stay unresponsive, a response shows for this long that the upstream is alive. */
const aliveForMs: SpanMs = 500;

/** Returns the time since which the upstream may be dead, and probes it. Returns null if the upstream is alive. */
export function probeIfUnresponsive(
  { context: { paths }, backend }: ExchangeScope,
  { region, liveness }: Upstream,
): InstantMs | null {
  const since = paths.unresponsiveSince(region);
  if (since === undefined) return null;
  const hasResponded = liveness.since(since) === "answers";
  // A third region's relay is used only while it gets responses from the region.
  if (hasResponded && (paths.hasRelayTo(region) || liveness.since(monotonicNow() - aliveForMs) === "answers"))
    return null;
  liveness.probe(backend.route.rules.tryTimeoutMs);
  return hasResponded ? liveness.probingSince : since;
}

export function isRegionSilent({ context: { paths } }: ExchangeScope, { region }: Upstream): boolean {
  return paths.isSilent(region);
}

/** Whether link probes cover the region, and get responses. */
export function isRegionAlive({ context, backend }: ExchangeScope, { region }: Upstream): boolean {
  const isProbed = backend.table.sites?.some((site) => site.region === region && 0 < site.edges.length);
  return isProbed === true && context.paths.unresponsiveSince(region) === undefined;
}

/** An instance behind a hung edge passes its health check, but its queries never leave the region. */
export function isCutOffFromPrimary(scope: ExchangeScope, upstream: Upstream): boolean {
  const { route, table } = scope.backend;
  if (!isRegionSilent(scope, upstream)) return false;
  return route.dataStores.some((name) => table.stores[name]?.writer?.region !== upstream.region);
}

/** The primary's region is exempt, because the queries of every other region would cross the same link. */
export function isUnstable({ context, backend }: ExchangeScope, { region }: Upstream): boolean {
  if (!context.paths.unstableRegions.includes(region)) return false;
  return !backend.route.dataStores.some((name) => backend.table.stores[name]?.writer?.region === region);
}

export function checkResponsiveness(
  scope: ExchangeScope,
  upstream: Upstream,
  arrival: Arrival,
): "send" | "hold" | "avoid" {
  const { context, backend, request } = scope;
  const since = probeIfUnresponsive(scope, upstream);
  if (since === null) return "send";
  context.primaries.suspect(backend.neededStores);
  if (since + silentAfterMs <= monotonicNow()) return "avoid";
  return request.safe || holdLeftMs(backend, arrival) <= silentAfterMs ? "send" : "hold";
}
