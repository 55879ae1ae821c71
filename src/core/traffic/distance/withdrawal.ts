/**
 * Decides for which services an edge sends its users to other regions, once a second while one of its links is cut.
 *
 * It withdraws a service only if the service fails here and another region can be expected to do better: an edge there says so, or this
 * region has lost all others at once. The edge cannot tell that isolation from the failure of all other regions, so without a
 * confirmation it refuses connections only for a limited time.
 */

import type { ServiceName } from "../../model/id.ts";
import { groupBy } from "../../model/primitives/group-by.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";

/** Half of the default hold time, as for `servez`. */
const failingForMs: SpanMs = 5000;
/** Another edge may get the table of a failover a moment earlier than this one. */
const betterForMs: SpanMs = 2000;
/** Long enough for the DNS caches of resolvers and browsers to expire. */
const unconfirmedRefusalMs: SpanMs = 300_000;

export interface ServiceCheck {
  readonly service: ServiceName;
  /** Whether the edge reaches a healthy target and the primaries now. */
  readonly canServe: boolean;
  /** For how long the edge may respond from its cache instead. */
  readonly staleMaxMs: SpanMs;
  /** Totals since the edge started. */
  readonly requests: number;
  readonly successes: number;
}

export interface WithdrawalFacts {
  readonly now: InstantMs;
  /** Of all services that are switched on. */
  readonly checks: readonly ServiceCheck[];
  /** Services that a reachable edge of another region can serve. */
  readonly servedElsewhere: ReadonlySet<ServiceName>;
  /** Whether all other regions, which can elect a primary without this one, fell silent together. */
  readonly isIsolated: boolean;
}

interface Outage {
  readonly since: InstantMs;
  /** The check from which requests are counted, and its time. */
  readonly baseline: ServiceCheck;
  readonly baselineAt: InstantMs;
  readonly betterSince: InstantMs | null;
  readonly withdrawnAt: InstantMs | null;
}

export interface Withdrawal {
  readonly outages: ReadonlyMap<ServiceName, Outage>;
  /** Services whose DNS names no longer point to this region. */
  readonly services: readonly ServiceName[];
  /** All services share the listeners, so they close only if all services are withdrawn. */
  readonly isRefusing: boolean;
}

export const noWithdrawal: Withdrawal = { outages: new Map(), services: [], isRefusing: false };

export function decideWithdrawal(before: Withdrawal, facts: WithdrawalFacts): Withdrawal {
  const { checks, now, servedElsewhere } = facts;
  const outages = new Map(
    checks
      .filter(({ canServe }) => !canServe)
      .map((check) => [check.service, nextOutage(before.outages.get(check.service), check, facts)]),
  );
  const services = [...outages].flatMap(([service, { withdrawnAt }]) =>
    withdrawnAt === null ? [] : service,
  );
  const mayRefuse = ({ service }: ServiceCheck) => {
    const withdrawnAt = outages.get(service)?.withdrawnAt ?? null;
    return withdrawnAt !== null && (servedElsewhere.has(service) || now < withdrawnAt + unconfirmedRefusalMs);
  };
  return { outages, services, isRefusing: checks.length > 0 && checks.every(mayRefuse) };
}

function nextOutage(before: Outage | undefined, check: ServiceCheck, facts: WithdrawalFacts): Outage {
  const { now } = facts;
  const known = before ?? {
    since: now,
    baseline: check,
    baselineAt: now,
    betterSince: null,
    withdrawnAt: null,
  };
  if (!facts.isIsolated && !facts.servedElsewhere.has(check.service))
    return { ...known, betterSince: null, withdrawnAt: null };
  const outage = { ...known, betterSince: known.betterSince ?? now };
  if (outage.withdrawnAt !== null || now < outage.baselineAt + failingForMs) return outage;
  // Real responses overrule the check: the service may work from a replica or a cache.
  const { requests, successes } = outage.baseline;
  const stillWorks = check.requests - requests < 2 * (check.successes - successes);
  if (stillWorks) return { ...outage, baseline: check, baselineAt: now };
  // After it has worked, a pause in its requests proves nothing.
  if (outage.since < outage.baselineAt && check.requests === requests) return outage;
  const isDue = outage.betterSince + betterForMs <= now && outage.since + check.staleMaxMs <= now;
  return isDue ? { ...outage, withdrawnAt: now } : outage;
}

/** Combines the checks of an edge's workers. */
export function mergeChecks(checks: readonly ServiceCheck[]): readonly ServiceCheck[] {
  return [...groupBy(checks, ({ service }) => service).values()].map((group) =>
    group.reduce((sum, check) => ({
      service: check.service,
      staleMaxMs: check.staleMaxMs,
      canServe: sum.canServe || check.canServe,
      requests: sum.requests + check.requests,
      successes: sum.successes + check.successes,
    })),
  );
}
