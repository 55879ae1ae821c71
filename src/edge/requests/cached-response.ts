/** Cache access for one request: a fresh response avoids the upstream, and a stale one replaces an error (TABLE-5). */
import type { AllowedRegions } from "../../core/traffic/sovereignty.ts";
import type { KeptAnswer } from "../cache/kept-answer.ts";
import type { AskedFor, Kept, Reused } from "../cache/stale-store.ts";
import type { ParsedHead } from "../clients/response-head.ts";
import { type ExchangeScope, isPlainRead } from "./exchange-world.ts";
import type { OutgoingRequest } from "./outgoing-request.ts";

export class CachedResponse {
  readonly #of: ExchangeScope;
  readonly #outgoing: OutgoingRequest;
  readonly #since: number;
  /** The cached response that the service is asked to revalidate. */
  #validating: Kept | null = null;

  constructor(of: ExchangeScope, outgoing: OutgoingRequest) {
    this.#of = of;
    this.#outgoing = outgoing;
    this.#since = of.world.stale.changes;
  }

  get asked(): AskedFor {
    const { method, path, headers } = this.#outgoing.own;
    return { service: this.#of.plan.name, method, path, headers, since: this.#since };
  }

  /** Whether a complete response to this request is stored in the cache. */
  get isKept(): boolean {
    return this.#staleMaxMs > 0 && this.#of.request.upstream.method === "GET";
  }

  /** Finds a cached response of any age up to `staleMaxMs`, from an allowed region. */
  find(because: string, allowed: AllowedRegions | null): KeptAnswer | null {
    if (this.#staleMaxMs <= 0 || !isPlainRead(this.#of.request)) return null;
    const kept = this.#of.world.stale.find(this.asked, this.#staleMaxMs, because);
    return kept === null || allowed?.has(kept.region) === false ? null : kept;
  }

  /** Returns a fresh cached response. For a stale one, adds conditional headers so that the service can revalidate it. */
  reuse(allowed: AllowedRegions | null): Extract<Reused, { kind: "answer" }> | null {
    if (this.#staleMaxMs <= 0 || !isPlainRead(this.#of.request)) return null;
    const reused = this.#of.world.stale.reuse(this.asked);
    // EXCHANGE-4 in `exchange.ts`.
    if (reused === null || allowed?.has(reused.region) === false) return null;
    if (reused.kind === "answer") return reused;
    this.#validating = reused.kept;
    this.#outgoing.add(reused.conditions);
    return null;
  }

  /** The cached response that the service has just revalidated with a 304. */
  confirmedBy({ status, headers }: ParsedHead): KeptAnswer | null {
    if (this.#validating === null || status !== 304 || !this.isKept) return null;
    return this.#of.world.stale.validated(this.#validating, this.asked, headers, this.#staleMaxMs);
  }

  keep(head: ParsedHead, body: Buffer | null, region: string): void {
    this.#of.world.stale.keep(this.asked, { ...head, body }, region, this.#staleMaxMs);
  }

  /** RFC 9111 section 4.4: a write makes the cached responses for its URL invalid. */
  invalidate(headers: readonly string[]): void {
    this.#of.world.stale.invalidate(this.asked, headers, this.#staleMaxMs);
  }

  get #staleMaxMs(): number {
    return this.#of.plan.route.rules.staleMaxMs;
  }
}
