/** Measures how long a resolver keeps a service's addresses, from its responses over time. */
import type { InstantMs, SpanMs } from "../model/time.ts";
import { isSameIp } from "../model/traffic/network.ts";

export interface CacheWatch {
  /** The valid addresses at the last response. */
  readonly valid: readonly string[];
  readonly invalid: readonly InvalidAddress[];
  /** The invalid addresses that the resolver returns although their TTL has passed. */
  readonly overdue: readonly string[];
  /** The longest recent TTL in the resolver's responses, but at least the published one. */
  readonly ttlMs: SpanMs;
  readonly ttlSeenAt: InstantMs;
  /** How long the resolver was seen to return an address after the last withdrawal. Some outlast their own TTL. */
  readonly keptMs: SpanMs;
}

interface InvalidAddress {
  readonly address: string;
  /** False for an address that was never seen to be published. */
  readonly isWithdrawn: boolean;
  /** The first check that found it invalid. Ages are therefore lower bounds, and no alert comes early. */
  readonly since: InstantMs;
  readonly returnedAt: InstantMs;
}

interface ResolverResponse {
  readonly at: InstantMs;
  readonly addresses: readonly string[];
  readonly ttlMs: SpanMs;
}

/** A routing table needs time to reach every DNS server, and a resolver counts whole seconds. */
const graceMs = 3000;
/** One address may stand for several caches, so a current response does not show that all of them are current. */
const addressMemoryMs = 60_000;
/** A cached TTL counts down, so the longest one is remembered until the resolver has certainly fetched again. */
const ttlMemoryMs = 600_000;
/** A TTL that is this much shorter shows that the resolver's settings have changed. */
const changedRatio = 0.5;

/** `earlier` is the measurement of a previous process, if there is one. */
export function startCacheWatch(now: InstantMs, earlier?: Pick<CacheWatch, "ttlMs" | "keptMs">): CacheWatch {
  const { ttlMs = 0, keptMs = 0 } = earlier ?? {};
  return { valid: [], invalid: [], overdue: [], ttlMs, ttlSeenAt: now, keptMs };
}

export function observeCache(
  before: CacheWatch,
  published: { readonly valid: readonly string[]; readonly ttlMs: SpanMs },
  { at, addresses, ttlMs }: ResolverResponse,
): CacheWatch {
  const isInvalid = (address: string) => !published.valid.some((one) => isSameIp(one, address));
  const isReturned = ({ address }: InvalidAddress) => addresses.some((one) => isSameIp(one, address));
  const found = (isWithdrawn: boolean) => (address: string) => ({
    address,
    isWithdrawn,
    since: at,
    returnedAt: at,
  });
  const known = [...before.invalid, ...before.valid.map(found(true))];
  const unknown = addresses.filter((address) => !known.some((one) => isSameIp(one.address, address)));
  const invalid = [...known, ...unknown.map(found(false))]
    .map((one) => (isReturned(one) ? { ...one, returnedAt: at } : one))
    .filter(({ address, returnedAt }) => isInvalid(address) && at - returnedAt < addressMemoryMs);
  const stale = invalid.filter(isReturned);

  const seenMs = Math.max(ttlMs, published.ttlMs);
  const isForgotten = Math.max(ttlMemoryMs, 2 * before.ttlMs) < at - before.ttlSeenAt;
  const isLongest = before.ttlMs <= seenMs || isForgotten;
  const isOutdated = before.valid.some(isInvalid) || (isLongest && seenMs < changedRatio * before.ttlMs);
  return {
    valid: published.valid,
    invalid,
    overdue: stale.flatMap(({ address, since }) => (published.ttlMs + graceMs < at - since ? [address] : [])),
    ttlMs: isLongest ? seenMs : before.ttlMs,
    ttlSeenAt: isLongest ? at : before.ttlSeenAt,
    keptMs: Math.max(
      isOutdated ? 0 : before.keptMs,
      ...stale.map(({ isWithdrawn, since }) => (isWithdrawn ? at - since : 0)),
    ),
  };
}
