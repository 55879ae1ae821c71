/**
 * Decides whether a safe request is retried after a status 5xx, because its data store had no primary. Most frameworks respond with 500
 * when their SQL connection breaks, and do not say so in `x-holdfast-retry`.
 *
 * The request is held until there is a primary. Each retry counts against the retry budget; without budget or hold time the client gets
 * the service's response.
 */
import type { InstantMs } from "../../core/model/time.ts";
import { drainName } from "../../core/model/traffic/drain.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { type Arrival, holdLeftMs, mayResendNow } from "./budgets.ts";
import { type ExchangeScope, hasStreamedBody } from "./exchange-context.ts";

/** One retry covers the outage, and the others cover dead connections in the service's pool. */
const retriesMax = 3;

/** Whether an outage of the primary would allow a retry. `retries`: those made so far. */
export function mayRetryAfterOutage(
  { backend, request }: ExchangeScope,
  retries: number,
  arrival: Arrival,
): boolean {
  if (!request.safe || hasStreamedBody(request) || backend.route.dataStores.length === 0) return false;
  return retries < retriesMax && 0 < holdLeftMs(backend, arrival) && mayResendNow(backend);
}

/**
 * Whether requests that need the primary wait for it. They do not if the service has been evacuated from this region and the outage has
 * outlasted an ordinary failover, since the other regions may reach a primary that this edge does not.
 */
export function waitsForPrimary({ context, backend }: ExchangeScope): boolean {
  const { dataStores, rules } = backend.route;
  if (!context.primaries.isFailing(dataStores)) return false;
  const outageMs = context.outages.outageMs(dataStores);
  const isEvacuated =
    backend.table.drains?.[drainName({ region: backend.sampler.ownRegion, service: backend.name })] !==
    undefined;
  return !isEvacuated || outageMs <= rules.holdMaxMs / 2;
}

/**
 * Whether an unsafe request waits at the edge for stalled commits, so that the service keeps its workers for reads. Half of the queue
 * stays free for other reasons, and further requests are sent.
 */
export function waitsForCommits({ context: { outages, holdQueue }, backend }: ExchangeScope): boolean {
  const { dataStores, rules } = backend.route;
  if (!outages.areCommitsStalled(dataStores)) return false;
  return 0 < rules.holdMaxMs && holdQueue.held < holdQueue.slotsOf(rules.holdMaxCount) / 2;
}

/** Whether the service's SQL sessions are waiting for the next primary, or have only just continued there. */
export function sessionsAwaitFailover(scope: ExchangeScope): boolean {
  const { context, backend } = scope;
  const { dataStores, rules } = backend.route;
  const storesWithContinuity = dataStores.filter((name) => backend.table.stores[name]?.history !== undefined);
  context.primaries.suspect(storesWithContinuity);
  if (context.primaries.isFailing(storesWithContinuity)) return waitsForPrimary(scope);
  return context.outages.hadOutageSince(storesWithContinuity, monotonicNow() - rules.tryTimeoutMs);
}

/** Takes the retry from the budget if there was an outage during the try that began at `since`. */
export function chargeRetryAfterOutage({ context, backend }: ExchangeScope, since: InstantMs): boolean {
  if (!context.outages.hadOutageSince(backend.route.dataStores, since)) return false;
  backend.retryCounter.resent(monotonicNow());
  context.counters.retried("no primary");
  return true;
}
