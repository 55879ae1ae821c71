/**
 * Why a service's requests are held, and for how long waiting can help. When a reason may have ended, its source wakes the
 * service's queue (`HoldQueues.wake`).
 *
 * PACING-1. A hold that only spreads the load refuses no request. One that cannot wait, or wait any longer, is sent.
 */

import type { InstantMs } from "../../core/model/time.ts";
import { drainName } from "../../core/model/traffic/drain.ts";
import { calleeWaitMs, restartWaitMs } from "../../core/traffic/hold.ts";
import { holdForPrimary } from "../../core/traffic/mode.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { ExchangeScope } from "./exchange-context.ts";

export interface Hold {
  /** A label of `holdfast_edge_held_total`. */
  readonly because: string;
  /**
   * - `free`: the request would wait as long in its service, so the wait does not count towards `holdMaxMs`.
   * - `paced`: only I/O shows whether the reason has ended, so one request at a time finds out.
   * - `pause`: only a resend shows that, so the request backs off.
   */
  readonly kind?: "free" | "paced" | "pause";
  /** PACING-1 */
  readonly onlyPaces?: boolean;
  /** The request is refused at this time, even if it has hold time left. */
  readonly until?: InstantMs;
  /** The request is examined again at this time. */
  readonly reviewAt?: InstantMs;
  /** OVERLOAD-4 */
  readonly isNewestFirst?: boolean;
}

export const holds = {
  stalledCommits: { because: "commits wait for a standby", kind: "free", onlyPaces: true },
  writeRamp: { because: "the primary is coming back", onlyPaces: true },
  lostPrimary: { because: "the primary was lost during the request", kind: "pause" },
  failedTargets: { because: "every target failed", kind: "pause" },
  fullTargets: { because: "every target is full" },
  silentRegion: { because: "the region is silent" },
  laggingStandby: { because: "the standby may lack the user's last write", kind: "paced" },
  hungService: { because: "the service has stopped responding" },
  retryBudget: { because: "the retry budget is spent" },
} as const satisfies Record<string, Hold>;

/** Why the request may go to no instance now, or null. `needsPrimary`: it is unsafe, or has already failed for lack of a primary. */
export function serviceHold(scope: ExchangeScope, needsPrimary: boolean): Hold | null {
  const { table, route, writes } = scope.backend;
  const { safe, idempotent } = scope.request;
  const forCallee = calleeHold(scope) ?? optionalReadHold(scope);
  if (forCallee !== null) return forCallee;
  const primaryFailing = needsPrimary && waitsForPrimary(scope);
  const isCalledByPrimaryOnly =
    scope.request.caller?.callerBackends.some((one) => one.route.isPrimaryOnly) === true;
  const admission = holdForPrimary(table, route, {
    safe: !needsPrimary,
    idempotent,
    primaryFailing,
    isCalledByPrimaryOnly,
  });
  if (admission.kind === "hold") return { because: admission.because };
  if (safe) return null;
  if (waitsForCommits(scope)) return holds.stalledCommits;
  // The first edge has already paced a call, and its caller may hold the place that it would wait for (HOLD-6).
  return writes.hasCapacity || scope.request.caller?.chain ? null : holds.writeRamp;
}

/** HOLD-4 */
export function calleeHold({ context, backend: { route } }: ExchangeScope): Hold | null {
  if (route.graph === undefined) return null;
  const waitMs = calleeWaitMs(route.rules);
  const { requiredStores } = route.graph;
  const { outages } = context;
  const isAwaited = (name: string) => (outages.changingMs(name) ?? waitMs) < waitMs;
  // Requests that left with the first of two new primaries would all fail at the second.
  const wasLostWithCallee = (name: string) =>
    isAwaited(name) &&
    outages.sawOutageSince(requiredStores, monotonicNow() - (outages.changingMs(name) ?? 0));
  const store = requiredStores.find(isAwaited) ?? route.dataStores.find(wasLostWithCallee);
  return store === undefined ? null : { because: `the primary of ${store} is changing`, kind: "free" };
}

/** HOLD-5. An optional read would wait inside its service for the primary, unless that service reads from standbys. */
function optionalReadHold({ context, backend, request }: ExchangeScope): Hold | null {
  if (!request.caller?.isOptional || backend.route.traffic?.balance?.regions === "writes-follow-primary")
    return null;
  const store = backend.route.dataStores.find((name) => context.outages.isChanging(name));
  return store === undefined ? null : { because: `the primary of ${store} is changing` };
}

/**
 * A failover or the end of a drain (DRAIN-5) may bring other targets, and gets the full hold time (HOLD-3). So does the restart of
 * a `primary-only` service, which no other region can cover.
 */
export function restartHold({ context, backend }: ExchangeScope, downSince: InstantMs): Hold {
  const { rules, dataStores, isPrimaryOnly } = backend.route;
  const mayBeRerouted = backend.reliesOnOtherRegions || context.outages.sawOutageSince(dataStores, downSince);
  const until = downSince + (mayBeRerouted || isPrimaryOnly ? rules.holdMaxMs : restartWaitMs(rules));
  return { because: holds.failedTargets.because, until };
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
function waitsForCommits({ context: { outages, holdQueues }, backend }: ExchangeScope): boolean {
  if (!outages.areCommitsStalled(backend.neededStores)) return false;
  return 0 < backend.route.rules.holdMaxMs && !holdQueues.isHalfFull(backend);
}
