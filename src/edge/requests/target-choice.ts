/** Chooses the instance for the next try of a request, from its user's region, the balancer, and the load of the instances. */

import { asksForShedding } from "../../core/traffic/classes.ts";
import { requestKindOf } from "../../core/traffic/response-tracker.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { TargetPicker } from "../upstreams/target-picker.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import { type Arrival, holdLeftMs } from "./budgets.ts";
import type { ExchangeScope } from "./exchange-context.ts";
import { stickyUpstream } from "./route-cookie.ts";
import { isUnstable } from "./unresponsive-region.ts";
import type { UserRegion } from "./user-region.ts";

/** A request that has waited for less is served sooner beside the primary than by a distant region, which must first log in. */
const spillAfterMs = 2000;
/** A request is sent with this much hold time left, so that it cannot expire between two readings of the clock. */
const lastChanceMs = 100;

export interface ChoiceFacts {
  readonly scope: ExchangeScope;
  readonly picker: TargetPicker;
  readonly user: UserRegion;
  readonly tried: readonly Upstream[];
  /** The hash of the affinity key. */
  readonly key: number | null;
  readonly arrival: Arrival;
}

/** The instance that the request is bound to, or null if the balancer chooses. */
export function pinnedTarget(facts: ChoiceFacts): Upstream | null {
  const { scope, picker, user, tried, key } = facts;
  const sticky = tried.length === 0 ? (loginTarget(facts) ?? stickyUpstream(scope, picker, key)) : null;
  const local = readOnlyTarget(facts);
  if (local !== null && local.region !== sticky?.region) return local;
  if (sticky !== null) {
    user.home = sticky.region;
    return sticky;
  }
  if (user.home !== null) return picker.chooseAtHome(user.home, tried, key);
  // While the primary recovers, a write tries its region first.
  const { route, table, writes } = scope.backend;
  if (scope.request.safe || key !== null || !writes.prefersPrimaryRegion) return null;
  const primary = table.stores[route.dataStores[0] ?? ""]?.writer;
  return primary ? picker.chooseIn(primary.region, tried, scope.class.priority) : null;
}

/** NTLM-3 */
function loginTarget({ scope, picker }: ChoiceFacts): Upstream | null {
  const pool = scope.request.upstream.login?.lastPool;
  return (pool && picker.healthy.find(({ upstream }) => upstream.pool === pool)?.upstream) ?? null;
}

/** During read-only service only the local instances are known to have a database, even if their health check needs a primary. */
function readOnlyTarget({ scope: { context, backend }, picker, tried, key }: ChoiceFacts): Upstream | null {
  if (!context.readOnly.includesAny(backend.route.dataStores)) return null;
  const { ownRegion } = backend.sampler;
  const isEligible = (one: Upstream) => one.region === ownRegion && !tried.includes(one);
  return picker.chooseAtHome(ownRegion, tried, key) ?? picker.ordered.find(isEligible) ?? null;
}

/** Returns `preferred`, another instance if that one is full, or null if the request has to wait. */
export function targetWithCapacity(
  preferred: Upstream,
  facts: ChoiceFacts,
  skipsPacing = false,
): Upstream | null {
  const { scope, picker, user, tried, key } = facts;
  const { priority } = scope.class;
  const { method, path } = scope.request.upstream;
  if (preferred.hasCapacity(priority)) return preferred;
  if (preferred.acceptsBeyondLimit(requestKindOf(method, path))) return preferred;
  // HOLD-6
  if (scope.request.caller?.callerBackends.some(({ upstreams }) => upstreams.includes(preferred)))
    return preferred;
  const now = monotonicNow();
  preferred.concurrency.reached(now, priority === "sheddable" || scope.class.latencyTargetMs !== undefined);
  preferred.shareEnforcement(now);
  preferred.reportFull(now);
  scope.backend.enforceLimitsIfOverloaded(now);
  const isBinding =
    !preferred.isBelowBulkhead ||
    shedsLoad(scope) ||
    isOverloaded(scope) ||
    (!skipsPacing && isInBacklog(facts));
  if (skipsPacing && !isBinding && !scope.request.caller?.isOptional)
    preferred.concurrency.onHoldExpired(now);
  const mustWait = isBinding || (!skipsPacing && preferred.concurrency.isEnforced(now));
  if (!isBinding && key !== null) return mustWait ? null : preferred;
  const sibling = key === null ? picker.chooseIn(preferred.region, tried, priority) : null;
  if (sibling !== null) return sibling;
  const other = picker.chooseWithCapacity(tried, priority, key);
  if (other === null || !(isBinding || user.mayMoveTo(other.region))) return mustWait ? null : preferred;
  if (
    isBinding &&
    !skipsPacing &&
    priority !== "sheddable" &&
    awaitsTurnBesidePrimary(preferred, other, facts)
  )
    return null;
  if (!user.hasSession) user.moveTo(other.region);
  return other;
}

/** During a failover, a distant region would only wait too. Afterwards it helps with a long backlog, once the first requests have passed. */
function awaitsTurnBesidePrimary(full: Upstream, other: Upstream, { scope, arrival }: ChoiceFacts): boolean {
  const { context, backend } = scope;
  const { prefer, dataStores, rules } = backend.route;
  if (!prefer || full.isBlocked || full.isEjected || other.region === full.region) return false;
  if (context.outages.hasOutage(dataStores))
    return (
      other.region !== backend.sampler.ownRegion && context.outages.outageMs(dataStores) < rules.holdMaxMs
    );
  if (!prefer.regions.includes(full.region) || prefer.regions.includes(other.region)) return false;
  const now = monotonicNow();
  if (context.outages.hadOutageSince(dataStores, now)) return true;
  return (
    backend.hasFailoverBacklog &&
    !shedsLoad(scope) &&
    !isOverloaded(scope) &&
    now < arrival.arrivedAt + spillAfterMs
  );
}

export function shedsLoad({ context, backend: { route } }: ExchangeScope): boolean {
  return route.classes?.some(asksForShedding) || route.levels !== undefined || context.hasConcurrencySetting;
}

/** OVERLOAD-4. Without a primary, requests wait as always. */
export function isOverloaded({ context, backend }: ExchangeScope): boolean {
  return (
    backend.overload.isActive(monotonicNow()) &&
    backend.isProtected &&
    !context.outages.hasOutage(backend.neededStores)
  );
}

/** Around a failover the limit delays requests even without a proven queue, until their hold time is nearly over. */
function isInBacklog({ scope, arrival }: ChoiceFacts): boolean {
  const { context, backend, request } = scope;
  // The first edge has already paced the request, which now occupies a worker of its caller.
  if (request.caller?.chain) return false;
  const dataStores = backend.neededStores;
  return (
    (backend.hasFailoverBacklog || context.outages.hadOutageSince(dataStores, arrival.arrivedAt)) &&
    lastChanceMs < holdLeftMs(backend, arrival)
  );
}

export function hasStableAlternative(upstream: Upstream, { scope, picker, tried }: ChoiceFacts): boolean {
  if (!isUnstable(scope, upstream)) return false;
  return picker.ordered.some(
    (other) => !other.isEjected && !tried.includes(other) && !isUnstable(scope, other),
  );
}
