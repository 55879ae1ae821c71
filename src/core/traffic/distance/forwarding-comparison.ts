/**
 * Measures at one edge whether forwarding a service's requests to its primary's region is faster than serving them locally.
 *
 * Needless forwarding costs one round trip, and needless local serving one per query. So the edge starts by forwarding, tries one local
 * request at a time, and forwards again as soon as local responses are slower.
 */
import type { InstantMs, SpanMs } from "../../model/time.ts";

export type ServingMode = "forwarded" | "local";

/** Responses of each mode that are compared. */
const compared = 20;
/** A lost comparison has delayed a user, so the next one waits for both of these. */
const rest = { responses: 1000, ms: 300_000 };
/** While requests stay local, one of so many is forwarded to keep its time current. That is too few to show in the p99. */
const forwardOneOf = 200;
/** Local responses may lose this many forwarded response times in a row, as for a new connection. */
const toleratedLoss = 5;

export class ForwardingComparison {
  /** Where ordinary requests go. */
  mode: ServingMode = "forwarded";
  #forwarded = { count: 0, meanMs: 0, slowestMs: 0 };
  #local = { count: 0, sumMs: 0, lossMs: 0 };
  #responsesUntilSample = compared;
  #sampleAt: InstantMs = Number.NEGATIVE_INFINITY;
  #isSampling = false;
  #skippedWrites = 0;

  /** A local sample that takes longer has lost, and a read should then be forwarded too. */
  get sampleLimitMs(): SpanMs {
    return 3 * this.#forwarded.meanMs + this.#forwarded.slowestMs;
  }

  /** Whether the next request should use the other mode. */
  wantsSample(now: InstantMs, isRead: boolean): boolean {
    if (this.#isSampling || 0 < this.#responsesUntilSample || now < this.#sampleAt) return false;
    // A slow write holds locks and cannot be hedged, so reads go first if there are any.
    return isRead || compared / 2 <= this.#local.count || compared < ++this.#skippedWrites;
  }

  /** The caller must call `endSample`. */
  beginSample(): void {
    this.#isSampling = true;
    if (this.mode === "local") this.#responsesUntilSample = forwardOneOf;
  }

  /** `tookMs` null: the sample failed or was abandoned. */
  endSample(mode: ServingMode, tookMs: SpanMs | null, now: InstantMs): void {
    this.#isSampling = false;
    if (mode === "forwarded") {
      if (tookMs !== null) this.#addForwarded(tookMs);
    } else if (tookMs === null || this.sampleLimitMs < tookMs) this.#keepForwarding(now);
    else this.#addLocal(tookMs, now);
  }

  /** Counts the response to an ordinary request. */
  count(mode: ServingMode, tookMs: SpanMs, now: InstantMs): void {
    if (mode !== this.mode) return;
    this.#responsesUntilSample--;
    if (mode === "local") this.#addLocal(tookMs, now);
    else this.#addForwarded(tookMs);
  }

  #addForwarded(tookMs: SpanMs): void {
    const forwarded = this.#forwarded;
    // While requests stay local, these are rare, so each weighs more.
    const window = Math.min(++forwarded.count, this.mode === "local" ? 4 : compared);
    forwarded.meanMs += (tookMs - forwarded.meanMs) / window;
    forwarded.slowestMs = Math.max(tookMs, forwarded.slowestMs * (1 - 1 / (10 * window)));
  }

  #addLocal(tookMs: SpanMs, now: InstantMs): void {
    const { meanMs, slowestMs } = this.#forwarded;
    const local = this.#local;
    local.count++;
    local.sumMs += tookMs;
    // Fast responses earn no credit, so many static files cannot hide one slow page.
    local.lossMs = Math.max(0, local.lossMs + tookMs - meanMs);
    const isComplete = local.count === compared;
    const isSlower = toleratedLoss * meanMs + slowestMs < local.lossMs;
    if (isSlower || (isComplete && compared * meanMs <= local.sumMs)) this.#keepForwarding(now);
    else if (isComplete) {
      this.mode = "local";
      this.#responsesUntilSample = forwardOneOf;
    }
  }

  #keepForwarding(now: InstantMs): void {
    this.mode = "forwarded";
    this.#skippedWrites = 0;
    this.#local = { count: 0, sumMs: 0, lossMs: 0 };
    this.#responsesUntilSample = rest.responses;
    this.#sampleAt = now + rest.ms;
  }
}
