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
    if (this.#session !== null && !affinity) this.home = this.#pinnedRegion();
    if (this.home === null && this.#overflows()) this.moveTo(backend.sampler.ownRegion);
  }

  get hasSession(): boolean {
    return this.#session !== null;
  }

  /** HOME-2. An unsafe request may be the login that creates a token. */
  get isMovable(): boolean {
    return !this.hasSession && (this.#scope.request.safe || !this.#scope.backend.habits.hasTokens);
  }

  /** HOME-2 */
  get mayBeCompared(): boolean {
    return this.isMovable || this.#scope.backend.habits.hasFailed(this.#hash, monotonicNow());
  }

  recordFailure(): void {
    if (!this.isMovable) this.#scope.backend.habits.recordFailure(this.#hash, monotonicNow());
  }

  moveTo(region: string): void {
    this.home = region;
    this.#isMoved = true;
  }

  /** HOME-3. With `affinity`, the routing cookie does this. */
  addCookie(region: string, headers: string[]): void {
    const { backend, request } = this.#scope;
    if (!this.#isMoved || region !== this.home || backend.rules.affinity) return;
    // These services spread each user over regions anyway.
    if (backend.route.prefer?.writesOnly || backend.rules.balancing.regions === "shared") return;
    if (fieldOf(headers, "set-cookie") === null) {
      // A shared cache must not give the cookie to other users.
      const isPublic = /public|s-maxage/i.test(fieldOf(headers, "cache-control") ?? "");
      if (isPublic || fieldOf(request.upstream.headers, "cookie") === null) return;
    }
    const lifetime = region === backend.sampler.ownRegion ? "" : `; Max-Age=${awayMaxS}`;
    headers.push("set-cookie", `${this.#cookieName}=${region}; Path=/; HttpOnly; SameSite=Lax${lifetime}`);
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
