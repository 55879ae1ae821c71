/**
 * Decides for which services an edge sends its users to other regions. It runs once a second while a link is
 * down.
 *
 * The edge withdraws a service only if it fails here and another region is likely to do better: either an
 * edge there confirms that it can serve, or this region has lost its links to all others at once. Such
 * isolation looks the same as the failure of all other regions. Without a confirmation, the edge therefore
 * refuses connections only for a limited time, and not during its turn to listen. A read-only service is
 * withdrawn only with a confirmation, because this may be the last region.
 */

import type { RegionName, ServiceName } from "../../model/id.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";
import { disconnectAfterProbes, type PeerLink, probeEveryMs } from "./link-health.ts";

/** Half of the default hold time, as for `servez`. */
const failingForMs: SpanMs = 5000;
/** Well below half, because the static files of a failing page still load. */
const failingShare = 0.25;
/** Links that fail within this time belong to one outage, since tunnels and BGP sessions time out one by one. */
const sameOutageWithinMs: SpanMs = 60_000;
/** Another edge may get the table of a failover a moment earlier than this one. */
const confirmationDelayMs: SpanMs = 2000;
/** Long enough for the DNS caches of resolvers and browsers to expire. */
const unconfirmedRefusalMs: SpanMs = 300_000;
/** How long each region listens (`isTurnToListen`). Longer turns keep users on an isolated edge for longer. */
const turnMs: SpanMs = 3000;
/** Allows for clock skew between regions, and for the time to open a listener. */
const turnOverlapMs: SpanMs = 300;

export interface ServiceCheck {
  readonly service: ServiceName;
  /** Whether the edge reaches a healthy target and the primaries now. */
  readonly canServe: boolean;
  /** Set while the edge serves its reads from a standby, because there is no primary. */
  readonly isReadOnly?: boolean;
  /** For how long the edge may respond from its cache instead. */
  readonly staleMaxMs: SpanMs;
  /** Totals since the edge started. */
  readonly requests: number;
  readonly successes: number;
  /** Requests in flight. */
  readonly active: number;
}

export interface WithdrawalFacts {
  readonly now: InstantMs;
  /** The checks of all enabled services. */
  readonly checks: readonly ServiceCheck[];
  /** Services that a reachable edge of another region can serve. */
  readonly servedElsewhere: ReadonlySet<ServiceName>;
  /** Whether `hasLostMajority` holds, and no host of another region responds. */
  readonly isIsolated: boolean;
}

interface Outage {
  readonly since: InstantMs;
  /** The check from which requests are counted, and its time. */
  readonly baseline: ServiceCheck;
  readonly baselineAt: InstantMs;
  readonly previous: ServiceCheck;
  /** What its requests have shown. */
  readonly evidence: "none" | "works" | "fails";
  readonly betterSince: InstantMs | null;
  readonly withdrawnAt: InstantMs | null;
}

export interface Withdrawal {
  readonly outages: ReadonlyMap<ServiceName, Outage>;
  /** Services whose DNS names no longer point to this region. */
  readonly services: readonly ServiceName[];
  /** All services share the listeners, so they close only if all services are withdrawn, and requests have failed. */
  readonly isRefusing: boolean;
  /** Whether another edge is known to serve. */
  readonly isConfirmed: boolean;
}

export const noWithdrawal: Withdrawal = {
  outages: new Map(),
  services: [],
  isRefusing: false,
  isConfirmed: false,
};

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
    if (withdrawnAt === null) return false;
    return servedElsewhere.has(service) || now < withdrawnAt + unconfirmedRefusalMs;
  };
  const isRefusing =
    [...outages.values()].some(({ evidence }) => evidence === "fails") && checks.every(mayRefuse);
  return { outages, services, isRefusing, isConfirmed: servedElsewhere.size > 0 };
}

/** If all links fail, every edge finds itself isolated. The regions take turns by the wall clock, so that one always accepts connections. */
export function isTurnToListen(own: RegionName, others: readonly RegionName[], wallMs: number): boolean {
  const position = others.filter((region) => region < own).length;
  return (wallMs - position * turnMs) % ((others.length + 1) * turnMs) < turnMs + turnOverlapMs;
}

/**
 * Whether all links are down, and the regions that were lost last can elect a primary. Regions that were lost
 * much earlier have probably failed.
 */
export function hasLostMajority(
  others: readonly { readonly region: RegionName }[],
  links: readonly Pick<PeerLink, "region" | "health">[],
): boolean {
  // Nothing is known about a witness, or a region whose edge is stopped.
  const measuredLinks = links.filter(({ health }) => health.roundTripsMs.length > 0);
  const unansweredByRegion = [...Map.groupBy(measuredLinks, ({ region }) => region).values()].map((all) =>
    Math.min(...all.map(({ health }) => health.unanswered)),
  );
  const fewestUnanswered = Math.min(...unansweredByRegion);
  if (unansweredByRegion.length === 0 || fewestUnanswered < disconnectAfterProbes) return false;
  const lostEarlier = unansweredByRegion.filter(
    (probes) => sameOutageWithinMs < (probes - fewestUnanswered) * probeEveryMs,
  );
  return others.length + 1 < 2 * (others.length - lostEarlier.length);
}

function nextOutage(before: Outage | undefined, check: ServiceCheck, facts: WithdrawalFacts): Outage {
  const { now } = facts;
  const current: Outage = before ?? {
    since: now,
    baseline: check,
    baselineAt: now,
    previous: check,
    evidence: "none",
    betterSince: null,
    withdrawnAt: null,
  };
  const outage = { ...withEvidence(current, check, now), previous: check };
  if ((!facts.isIsolated || check.isReadOnly) && !facts.servedElsewhere.has(check.service))
    return { ...outage, betterSince: null, withdrawnAt: null };
  const betterSince = outage.betterSince ?? now;
  const dueAt = Math.max(
    betterSince + confirmationDelayMs,
    outage.since + Math.max(failingForMs, check.staleMaxMs),
  );
  const isWithdrawn = dueAt <= now && outage.evidence !== "works";
  return { ...outage, betterSince, withdrawnAt: isWithdrawn ? (outage.withdrawnAt ?? now) : null };
}

/** Real responses overrule the check: the service may work from a replica or a cache. */
function withEvidence(outage: Outage, check: ServiceCheck, now: InstantMs): Outage {
  const { baseline, baselineAt, previous } = outage;
  if (check.isReadOnly) return { ...outage, evidence: "fails" };
  // The few requests that still arrive after users were sent away are not typical.
  const isSettled = outage.evidence === "fails" && outage.withdrawnAt !== null;
  if (isSettled || now < baselineAt + failingForMs) return outage;
  // Requests of the last second may still succeed.
  const pending = Math.min(check.active, check.requests - previous.requests);
  const requests = check.requests - pending - baseline.requests;
  const successes = check.successes - baseline.successes;
  const isStuck = 0 < baseline.active && 0 < check.active;
  if (requests === 0 && successes === 0 && !isStuck) return outage;
  const evidence = successes <= (1 - failingShare) * requests ? "fails" : "works";
  return { ...outage, evidence, baseline: check, baselineAt: now };
}

/** Combines the checks of an edge's workers. */
export function mergeChecks(checks: readonly ServiceCheck[]): readonly ServiceCheck[] {
  return [...Map.groupBy(checks, ({ service }) => service).values()].map((group) =>
    group.reduce((sum, check) => ({
      service: check.service,
      staleMaxMs: check.staleMaxMs,
      canServe: sum.canServe || check.canServe,
      ...((sum.isReadOnly || check.isReadOnly) && { isReadOnly: true }),
      requests: sum.requests + check.requests,
      active: sum.active + check.active,
      successes: sum.successes + check.successes,
    })),
  );
}
