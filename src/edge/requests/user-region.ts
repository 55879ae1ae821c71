/**
 * Keeps a user in one region while nothing fails.
 * - HOME-1. A request has a session if it has the service's affinity key, or without `affinity` a cookie or `Authorization`.
 * - HOME-2. Load and comparisons of regions move only requests without a session. The exceptions are OVERFLOW-3, and a session whose own
 *   requests fail.
 * - HOME-3. If a moved request has or gets a cookie, the edge adds one that keeps its user in the new region.
 */
import { affinityKey, fieldOf } from "../../core/traffic/affinity.ts";
import { hashOf } from "../../core/traffic/rendezvous.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { ExchangeScope } from "./exchange-context.ts";

/** A region that is far from both the user and the primary is slow, so one busy moment must not keep a user there for good. */
const awayMaxS = 900;

export class UserRegion {
  readonly #scope: ExchangeScope;
  /** HOME-1. The text that identifies the session, or null. */
  readonly #session: string | null;
  /** The region that the request goes to while an instance there can take it, or null if the balancer chooses. */
  home: string | null = null;
  #isMoved = false;
  /** HOME-3 applies neither to tokens nor with `affinity`, which has its own cookie. */
  readonly #usesCookie: boolean;

  constructor(scope: ExchangeScope) {
    this.#scope = scope;
    const { backend, request } = scope;
    const { affinity } = backend.rules;
    const { headers } = request.upstream;
    const token = affinity ? null : fieldOf(headers, "authorization");
    this.#session = affinity
      ? affinityKey(affinity, { headers, client: request.client })
      : (token ?? fieldOf(headers, "cookie"));
    backend.habits.hasSessions ||= this.#session !== null;
    backend.habits.hasTokens ||= token !== null || affinity?.kind === "header";
    this.#usesCookie = !affinity && token === null;
    if (this.#session !== null && this.#usesCookie) this.home = this.#pinnedRegion();
    if (this.home === null && this.#overflows()) this.moveTo(backend.sampler.ownRegion);
  }

  get hasSession(): boolean {
    return this.#session !== null;
  }

  /** HOME-2. An unsafe request may be the login that creates a token. */
  get isMovable(): boolean {
    const { hasSessions, hasTokens } = this.#scope.backend.habits;
    return !this.hasSession && (this.#scope.request.safe || (hasSessions && !hasTokens));
  }

  /** Whether load may move the request there. A new session must not begin far from both its user and the primary. */
  mayMoveTo(region: string): boolean {
    const { habits, sampler } = this.#scope.backend;
    return this.isMovable && (region === sampler.ownRegion || !habits.hasSessions);
  }

  /** HOME-2 */
  get mayBeCompared(): boolean {
    const {
      backend: { habits },
      request,
    } = this.#scope;
    if (!habits.hasSessions || (request.safe && !this.hasSession)) return true;
    return habits.hasFailed(this.#hash, monotonicNow());
  }

  recordFailure(isConnectionLost: boolean): void {
    const { habits } = this.#scope.backend;
    if (isConnectionLost) habits.recordLoss(this.#hash, monotonicNow());
    else habits.recordFailure(this.#hash, monotonicNow());
  }

  moveTo(region: string): void {
    this.home = region;
    this.#isMoved = true;
  }

  /** HOME-3. The cookie is renewed with the service's own, and reaches the same hosts and frames. */
  addCookie(region: string, headers: string[]): void {
    const { backend, request } = this.#scope;
    if (region !== this.home || !this.#usesCookie) return;
    // These services spread each user over regions anyway.
    if (backend.route.prefer?.writesOnly || backend.rules.balancing.regions === "shared") return;
    const cookie = fieldOf(headers, "set-cookie");
    if (cookie === null) {
      // A shared cache must not give the cookie to other users.
      const isPublic = /public|s-maxage/i.test(fieldOf(headers, "cache-control") ?? "");
      if (!this.#isMoved || isPublic || fieldOf(request.upstream.headers, "cookie") === null) return;
    }
    const lifetime = region === backend.sampler.ownRegion ? "" : `; Max-Age=${awayMaxS}`;
    const scope = cookie?.match(/;\s*(?:domain=[^;]*|samesite=none|secure|partitioned)/gi)?.join("") ?? "";
    headers.push("set-cookie", `${this.#cookieName}=${region}; Path=/; HttpOnly${scope}${lifetime}`);
  }

  #pinnedRegion(): string | null {
    const { upstream, client } = this.#scope.request;
    const name = this.#cookieName;
    const { headers } = upstream;
    return fieldOf(headers, "cookie")?.includes(name)
      ? affinityKey({ kind: "cookie", name }, { headers, client })
      : null;
  }

  #overflows(): boolean {
    const { overflow } = this.#scope.backend;
    if (overflow === null) return false;
    const now = monotonicNow();
    const share = this.isMovable ? overflow.newUserShare(now) : overflow.sessionShare(now);
    return 0 < share && (this.hasSession ? this.#hash / 2 ** 32 : Math.random()) < share;
  }

  get #hash(): number {
    return hashOf(this.#session ?? this.#scope.request.client);
  }

  get #cookieName(): string {
    return `holdfast-region-${this.#scope.backend.name}`;
  }
}
