/**
 * Computes how long a response is fresh, how old it is when it arrives, and whether it may serve another
 * request (RFC 9111 section 4).
 *
 * - FRESH-1. A response with an unreadable lifetime, age or date, or with two dates, counts as stale.
 * - FRESH-2. Without an explicit lifetime, a response is fresh for a tenth of the time since its last
 *   modification, at most a day. This needs a status for which it is usual (RFC 9110 section 15.1), or
 *   `public`.
 * - The edge respects the client's `no-cache`, `no-store`, `max-age`, `min-fresh` and `max-stale`.
 * - FRESH-4. A stale response is served while the edge fetches a new one, if the service allows it (RFC 5861
 *   section 3, `stale-while-revalidate`), and never when it is older than the service's rules allow.
 * - FRESH-5. Without `cache: true`, only the response to a request without credentials is fresh, and for at most five minutes.
 */
import type { InstantMs, SpanMs, WallMs } from "../../model/time.ts";
import { type Directives, isPersonal, type ResponseFacts } from "./stale.ts";

export interface FreshnessFacts extends ResponseFacts {
  /** All values of each field. */
  readonly expires: readonly string[];
  readonly date: readonly string[];
  readonly lastModified: readonly string[];
  readonly age: readonly string[];
}

export interface Freshness {
  readonly freshForMs: SpanMs;
  /** The age on arrival. */
  readonly ageMs: SpanMs;
  /** Whether the edge must revalidate before each use (`no-cache`). */
  readonly validates: boolean;
  /** How long after expiry the response may be served to a client with `max-stale`. 0 means never. */
  readonly staleForMs: SpanMs;
  /** How long after expiry the response may be served to any client during revalidation. */
  readonly refreshForMs: SpanMs;
}

const longestHeuristicMs: SpanMs = 24 * 3600 * 1000;
/** Lists only the statuses that the edge caches: complete responses, not partial ones. */
const heuristicStatuses: ReadonlySet<number> = new Set([
  200, 203, 204, 300, 301, 308, 404, 405, 410, 414, 501,
]);
/** Statuses whose meaning for a cache is defined. */
const understoodStatuses: ReadonlySet<number> = new Set([
  ...heuristicStatuses,
  ...[302, 303, 307, 400, 403, 500, 502, 503, 504],
]);

/** Returns null if the edge must not keep it for other clients (STALE-1), or could never use it. */
export function freshnessOf(facts: FreshnessFacts, wallNow: WallMs, staleMaxMs: SpanMs): Freshness | null {
  const { cacheControl, status } = facts;
  if (status < 200 || status === 206 || status === 304 || facts.vary.includes("*")) return null;
  if (isPersonal(facts)) return null;
  if (cacheControl.has("must-understand") && !understoodStatuses.has(status)) return null;
  const freshForMs = lifetimeOf(facts, wallNow);
  if (freshForMs === null) return null;
  const neverStale = ["must-revalidate", "proxy-revalidate", "s-maxage", "no-cache"];
  const staleForMs = neverStale.some((each) => cacheControl.has(each)) ? 0 : staleMaxMs;
  return {
    freshForMs,
    ageMs: ageOf(facts, wallNow),
    validates: cacheControl.has("no-cache"),
    staleForMs,
    refreshForMs: Math.min(staleForMs, parseSecondsAsMs(cacheControl.get("stale-while-revalidate")) ?? 0),
  };
}

/** FRESH-5: how long a deleted or wrong file can outlive its origin. Each edge process fetches a busy file this often. */
export const defaultLifetimeMs: SpanMs = 5 * 60_000;

/** FRESH-5. The freshness of an immutable file at an edge whose operator did not turn the cache on. */
export function defaultFreshnessOf(facts: FreshnessFacts, wallNow: WallMs): Freshness | null {
  const freshness = facts.credentials.length === 0 ? freshnessOf(facts, wallNow, 0) : null;
  if (freshness === null) return null;
  return { ...freshness, freshForMs: Math.min(freshness.freshForMs, freshness.ageMs + defaultLifetimeMs) };
}

function lifetimeOf(facts: FreshnessFacts, wallNow: WallMs): SpanMs | null {
  const { cacheControl } = facts;
  // FRESH-1.
  for (const name of ["s-maxage", "max-age"])
    if (cacheControl.has(name)) return parseSecondsAsMs(cacheControl.get(name)) ?? 0;
  const date = parseSingleDate(facts.date) ?? wallNow;
  if (facts.expires.length > 0) return Math.max(0, (parseSingleDate(facts.expires) ?? date) - date);
  if (cacheControl.has("no-cache")) return 0;
  // FRESH-2.
  const modified = parseSingleDate(facts.lastModified);
  if (!heuristicStatuses.has(facts.status) && !cacheControl.has("public")) return null;
  return modified === null ? null : Math.min(longestHeuristicMs, Math.max(0, date - modified) / 10);
}

/** Section 4.2.3. An unreadable age counts as infinite. */
function ageOf({ age, date }: FreshnessFacts, wallNow: WallMs): SpanMs {
  const headerAgeMs = age.length === 0 ? 0 : age.length === 1 ? parseSecondsAsMs(age[0]) : null;
  if (headerAgeMs === null) return Number.POSITIVE_INFINITY;
  return Math.max(headerAgeMs, wallNow - (parseSingleDate(date) ?? wallNow), 0);
}

export type Reuse =
  /** `refresh`: the edge should also fetch a new one. */
  | { readonly kind: "use"; readonly ageMs: SpanMs; readonly ttlMs: SpanMs; readonly refresh: boolean }
  /** The edge may ask the service whether it is still valid. */
  | { readonly kind: "validate" }
  | { readonly kind: "ask" };

export function mayReuse(
  freshness: Freshness,
  storedAt: InstantMs,
  now: InstantMs,
  requestDirectives: Directives,
): Reuse {
  if (requestDirectives.has("no-store")) return { kind: "ask" };
  if (freshness.validates || requestDirectives.has("no-cache")) return { kind: "validate" };
  const ageMs = freshness.ageMs + now - storedAt;
  const ttlMs = freshness.freshForMs - ageMs;
  if ((parseSecondsAsMs(requestDirectives.get("max-age")) ?? Number.POSITIVE_INFINITY) < ageMs)
    return { kind: "validate" };
  if (ttlMs < (parseSecondsAsMs(requestDirectives.get("min-fresh")) ?? Number.NEGATIVE_INFINITY))
    return { kind: "validate" };
  if (ttlMs > 0) return { kind: "use", ageMs, ttlMs, refresh: false };
  // FRESH-4.
  if (-ttlMs < freshness.refreshForMs) return { kind: "use", ageMs, ttlMs, refresh: true };
  const maxStale = requestDirectives.get("max-stale");
  const maxStaleMs = maxStale === "" ? Number.POSITIVE_INFINITY : (parseSecondsAsMs(maxStale) ?? -1);
  if (-ttlMs <= Math.min(maxStaleMs, freshness.staleForMs) && freshness.staleForMs > 0)
    return { kind: "use", ageMs, ttlMs, refresh: false };
  return { kind: "validate" };
}

function parseSingleDate(values: readonly string[]): WallMs | null {
  return values.length === 1 ? parseHttpDate(values[0] as string) : null;
}

const imfDate = /^[A-Z][a-z]{2}, (\d{2}) ([A-Z][a-z]{2}) (\d{4}) (\d{2}):(\d{2}):(\d{2}) GMT$/;
const rfc850Date = /^[A-Z][a-z]{5,8}, (\d{2})-([A-Z][a-z]{2})-(\d{2}) (\d{2}):(\d{2}):(\d{2}) GMT$/;
const asctimeDate = /^[A-Z][a-z]{2} ([A-Z][a-z]{2}) ([ \d]\d) (\d{2}):(\d{2}):(\d{2}) (\d{4})$/;
const months = "JanFebMarAprMayJunJulAugSepOctNovDec";

/** The three forms of RFC 9110 section 5.6.7, and nothing else. */
export function parseHttpDate(text: string): WallMs | null {
  const imf = imfDate.exec(text);
  if (imf) return wallMs(imf[3], imf[2], imf[1], imf.slice(4));
  const rfc850 = rfc850Date.exec(text);
  // Two-digit years map to 1970 through 2069.
  if (rfc850)
    return wallMs(`${Number(rfc850[3]) < 70 ? 20 : 19}${rfc850[3]}`, rfc850[2], rfc850[1], rfc850.slice(4));
  const asctime = asctimeDate.exec(text);
  return asctime ? wallMs(asctime[6], asctime[1], asctime[2], asctime.slice(3, 6)) : null;
}

function wallMs(
  yearText: string | undefined,
  monthName = "",
  dayText: string | undefined,
  time: readonly string[],
): WallMs | null {
  const [year, day] = [Number(yearText), Number(dayText)];
  const [hour = 0, minute = 0, second = 0] = time.map(Number);
  const month = months.indexOf(monthName) / 3;
  if (!Number.isInteger(month) || month < 0 || day < 1 || 31 < day) return null;
  if (23 < hour || 59 < minute || 60 < second) return null;
  return Date.UTC(year, month, day, hour, minute, second);
}

function parseSecondsAsMs(text: string | undefined): SpanMs | null {
  return text !== undefined && /^\d{1,15}$/.test(text) ? Math.min(Number(text), 2 ** 31) * 1000 : null;
}
