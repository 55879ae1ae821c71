/**
 * Learns which routes of a service are long polls, from their slow successes. An overloaded route has such successes too, so a
 * route is not learned while it is known to be fast, and is forgotten when its requests stop succeeding.
 */
import type { InstantMs, SpanMs } from "../../core/model/time.ts";

export const longPollMs: SpanMs = 15_000;
const rememberedMs: SpanMs = 3_600_000;
/** A route is fast after this long without a slow response. Every long poll would have timed out once by then. */
const fastAfterMs: SpanMs = 120_000;
/** Fast responses are sampled, because finding their route costs time. */
const sampleEveryMs: SpanMs = 50;
const creditMax = 50;
const routesMax = 1000;

interface Routed {
  readonly route: string;
}

export class LongPolls {
  /** Each slow success earns a credit, and each stalled request that is given up costs one. */
  readonly #polls = new Map<string, { credit: number; readonly at: InstantMs }>();
  /** `since`: the start of the route's current run of fast responses. */
  readonly #fast = new Map<string, { readonly since: InstantMs; readonly knownUntil: InstantMs }>();
  #sampledAt: InstantMs = Number.NEGATIVE_INFINITY;

  has(request: Routed, now: InstantMs): boolean {
    const poll = 0 < this.#polls.size ? this.#polls.get(request.route) : undefined;
    return poll !== undefined && 0 < poll.credit && now - poll.at < rememberedMs;
  }

  succeeded(request: Routed, tookMs: SpanMs, now: InstantMs): void {
    if (tookMs < longPollMs && now - this.#sampledAt < sampleEveryMs) return;
    this.#sampledAt = now;
    const { route } = request;
    const { since = now, knownUntil = now } = this.#fast.get(route) ?? {};
    if (tookMs < longPollMs) {
      const isFast = fastAfterMs <= now - since && !this.has(request, now);
      return remember(this.#fast, route, { since, knownUntil: isFast ? now + rememberedMs : knownUntil });
    }
    remember(this.#fast, route, { since: now, knownUntil });
    const credit = Math.min(creditMax, (this.#polls.get(route)?.credit ?? 0) + 1);
    if (knownUntil <= now) remember(this.#polls, route, { credit, at: now });
  }

  givenUp({ route }: Routed): void {
    const poll = this.#polls.get(route);
    if (poll && 0 < poll.credit) poll.credit--;
  }
}

/** Evicts the route that was used least recently. */
function remember<T>(routes: Map<string, T>, route: string, value: T): void {
  routes.delete(route);
  routes.set(route, value);
  if (routesMax < routes.size) routes.delete(routes.keys().next().value as string);
}
