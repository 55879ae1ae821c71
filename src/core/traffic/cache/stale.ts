/**
 * Decides which responses an edge may keep, and when it may serve old ones (RFC 9111, RFC 5861).
 *
 * - STALE-1. The edge keeps no personal response: none with `private`, `no-store` or `Set-Cookie`. After a request with credentials
 *   (CREDENTIAL-1), it keeps only one that has `s-maxage` or varies by all of them. `public` is not enough, because frameworks add it
 *   to files behind a login.
 * - STALE-2. It serves no stale response with `must-revalidate`, `proxy-revalidate`, `s-maxage` or `no-cache` (RFC 9111 section 4.2.4), and
 *   none if the client asks for `no-cache` or `max-age=0`.
 * - It serves no response that is older than the service's rules allow, or than its own `stale-if-error`.
 */
import type { InstantMs, SpanMs } from "../../model/time.ts";

/** Directive (lower case) -> its argument, empty when it has none. */
export type Directives = ReadonlyMap<string, string>;

export function parseCacheControl(value: string): Directives {
  const directives = new Map<string, string>();
  for (const part of value.matchAll(/([^\s,=]+)(?:\s*=\s*(?:"([^"]*)"|([^\s,]*)))?/g))
    directives.set((part[1] as string).toLowerCase(), part[2] ?? part[3] ?? "");
  return directives;
}

export interface ResponseFacts {
  readonly status: number;
  readonly cacheControl: Directives;
  readonly setsCookie: boolean;
  /** The lower-case names of the request's credentials. */
  readonly credentials: readonly string[];
  /** Names of headers in `Vary`, lower case; `*`: any. */
  readonly vary: readonly string[];
  /** Values of `Age`: how old it was already when it arrived. */
  readonly age?: readonly string[];
}

export interface StalePolicy {
  /** How long it is fresh after its creation. */
  readonly freshForMs: SpanMs;
  /** Age on arrival, since other caches may have kept it before. */
  readonly ageMs: SpanMs;
  /** How long after expiry the response may be served if no upstream responds. */
  readonly staleForMs: SpanMs;
}

/** Only responses with these statuses are the same for all clients. */
const cacheableStatuses: ReadonlySet<number> = new Set([200, 203, 301, 404, 410]);

/** Returns null if the edge must not keep it, or could never serve it. */
export function stalePolicyOf(facts: ResponseFacts, staleMaxMs: SpanMs): StalePolicy | null {
  const { cacheControl } = facts;
  if (staleMaxMs <= 0 || !cacheableStatuses.has(facts.status) || facts.vary.includes("*")) return null;
  if (isPersonal(facts)) return null;
  // STALE-2: responses are kept for outages, so one that may never be served stale is useless.
  if (
    cacheControl.has("must-revalidate") ||
    cacheControl.has("proxy-revalidate") ||
    cacheControl.has("s-maxage") ||
    cacheControl.has("no-cache")
  )
    return null;
  const maxAgeMs = parseSecondsAsMs(cacheControl.get("max-age"));
  const ifErrorMs = parseSecondsAsMs(cacheControl.get("stale-if-error"));
  // Without any information about its lifetime, the response may not be kept.
  if (maxAgeMs === null && ifErrorMs === null && !cacheControl.has("public")) return null;
  const headerAgeMs = facts.age === undefined || facts.age.length === 0 ? 0 : parseSecondsAsMs(facts.age[0]);
  // With an unreadable age, the response may be of any age.
  if (headerAgeMs === null) return null;
  const staleForMs = Math.min(staleMaxMs, ifErrorMs ?? staleMaxMs);
  return { freshForMs: maxAgeMs ?? 0, ageMs: headerAgeMs, staleForMs };
}

/** STALE-1. */
export function isPersonal({ cacheControl, setsCookie, credentials, vary }: ResponseFacts): boolean {
  if (cacheControl.has("no-store") || cacheControl.has("private") || setsCookie) return true;
  return !cacheControl.has("s-maxage") && credentials.some((name) => !vary.includes(name));
}

export type StaleVerdict =
  | { readonly kind: "serve"; readonly ageMs: SpanMs; readonly ttlMs: SpanMs }
  | { readonly kind: "refuse"; readonly because: string };

export function mayServe(
  policy: StalePolicy,
  storedAt: InstantMs,
  now: InstantMs,
  requestDirectives: Directives,
  staleMaxMs: SpanMs,
): StaleVerdict {
  if (
    requestDirectives.has("no-cache") ||
    requestDirectives.has("no-store") ||
    requestDirectives.get("max-age") === "0"
  )
    return { kind: "refuse", because: "the client does not accept cached responses" };
  const ageMs = policy.ageMs + now - storedAt;
  const ttlMs = policy.freshForMs - ageMs;
  const staleMs = Math.max(0, -ttlMs);
  // The rules may have become stricter since then.
  if (Math.min(policy.staleForMs, staleMaxMs) < staleMs)
    return { kind: "refuse", because: `the cached response is ${Math.round(staleMs)} ms too old` };
  return { kind: "serve", ageMs, ttlMs };
}

function parseSecondsAsMs(text: string | undefined): SpanMs | null {
  return text !== undefined && /^\d{1,9}$/.test(text) ? Number(text) * 1000 : null;
}
