/**
 * Records the outcome and latency of a request's first attempt, for traffic failover and outlier ejection. While a region
 * is suspected, some requests are sent to another one, so that the regions can be compared.
 */
import type { Readable } from "node:stream";
import type { Priority } from "../../core/model/traffic/degradation.ts";
import { hangsAfterMs } from "../../core/traffic/failover/compare.ts";
import type { OpenSample } from "../../core/traffic/failover/sampler.ts";
import type { RequestOrigin } from "../../core/traffic/failover/suspicion.ts";
import { hashOf } from "../../core/traffic/rendezvous.ts";
import { requestKindOf } from "../../core/traffic/response-tracker.ts";
import type { TryOutcome } from "../../core/traffic/retry.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { TargetPicker } from "../upstreams/target-picker.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import { type ExchangeScope, hasStreamedBody, latencyStartAt } from "./exchange-context.ts";
import { isUnstable, probeIfUnresponsive } from "./unresponsive-region.ts";
import type { UserRegion } from "./user-region.ts";

/** A later truncation is not a failure: the response is a stream or a download, which any restart of its instance interrupts. */
const truncationWindowMs = 10_000;

export class Measurement {
  readonly #scope: ExchangeScope;
  readonly #user: UserRegion;
  /** The region of the try that is measured, or null if there is none, or it has ended. */
  #region: string | null = null;
  /** The upstream of the measured try. It is set even while a canary suspends the comparison of regions. */
  #upstream: Upstream | null = null;
  #startedAt = 0;
  #uploadedAt = 0;
  /** The upstream whose response has counted as a success. */
  #succeededUpstream: Upstream | null = null;
  #affinityHash: number | null = null;
  #sample: OpenSample | null = null;
  #wasOverdue = false;
  #isConnectionLost = false;
  #hasTimedOut = false;
  /** When the headers of a gRPC response arrived whose status is still pending; otherwise null. */
  headAt: number | null = null;

  constructor(scope: ExchangeScope, user: UserRegion) {
    this.#user = user;
    this.#scope = scope;
  }

  /** Returns the upstream for the first try. `affinityHash`: the affinity hash. `isPinned`: the request must stay with `chosen`. */
  begin(chosen: Upstream, picker: TargetPicker, affinityHash: number | null, isPinned: boolean): Upstream {
    const { backend, request } = this.#scope;
    if (request.call === null && hasStreamedBody(request))
      this.#awaitUpload(request.upstream.body as Readable);
    this.#startedAt = monotonicNow();
    this.#upstream = chosen;
    this.#affinityHash = affinityHash;
    // Regions are not compared during a canary release, whose rollout evaluates the versions itself.
    if (backend.versions !== null) return chosen;
    this.#region = chosen.region;
    if (!backend.isPartlyDrained && !backend.sampler.isSuspicious(this.#startedAt)) return chosen;
    // A WebSocket would stay in the other region.
    if (isPinned || request.upstream.webSocketKey) return chosen;
    if (this.#scope.context.outages.hadOutageSince(backend.neededStores, this.#startedAt)) return chosen;
    const isSpreadOverRegions = picker.spreadsOverRegions(affinityHash !== null);
    const alternative =
      isSpreadOverRegions || affinityHash !== null || !this.#user.mayBeCompared
        ? null
        : this.#ifResponsive(alternativeTo(chosen, picker, this.#scope.class.priority));
    const placement = {
      region: chosen.region,
      alternative: alternative?.region ?? null,
      isAlternativeFull: alternative?.isSaturated(this.#startedAt) === true,
      isRandomized: isSpreadOverRegions,
    };
    this.#sample = backend.sampler.place(this.#origin(), placement, this.#startedAt);
    this.#region = this.#sample?.region ?? chosen.region;
    this.#upstream = alternative?.region === this.#region ? alternative : chosen;
    if (this.#upstream !== chosen && !this.#user.hasSession) this.#user.moveTo(this.#region);
    return this.#upstream;
  }

  /** The client sets the pace of an upload, so latency counts from its end. */
  #awaitUpload(body: Readable): void {
    this.#uploadedAt = Number.POSITIVE_INFINITY;
    body.once("end", () => {
      this.#uploadedAt = monotonicNow();
    });
  }

  /** The response body was truncated. Its sample becomes a failure; the totals keep the success of its head, and gain a failure. */
  truncated(): void {
    const { context, backend } = this.#scope;
    if (this.#succeededUpstream === null || truncationWindowMs < this.#tookMs(monotonicNow())) return;
    this.#upstream = this.#succeededUpstream;
    this.#region = backend.versions === null ? this.#succeededUpstream.region : null;
    this.failed({ kind: "no-answer" }, context.outages.hadOutageSince(backend.neededStores, this.#startedAt));
  }

  #ifResponsive(upstream: Upstream | null): Upstream | null {
    if (upstream === null || isUnstable(this.#scope, upstream)) return null;
    return probeIfUnresponsive(this.#scope, upstream) === null ? upstream : null;
  }

  /** The try has had no response for a while. */
  timedOut(): void {
    if (this.#region === null || this.#wasOverdue || this.headAt !== null) return;
    const now = monotonicNow();
    this.#wasOverdue = this.#scope.backend.sampler.overdue(
      this.#region,
      this.#tookMs(now),
      this.#origin,
      now,
    );
  }

  responded(status: number): void {
    if (500 <= status) this.#recordOutcome("failed");
    else this.#recordOutcome(400 <= status ? "rejected" : "ok", status === 429);
  }

  /** `isCausedByPrimary`: the primary caused the failure. Targets that accept no connection are left to the circuit breaker. */
  failed(end: TryOutcome, isCausedByPrimary: boolean): void {
    this.#isConnectionLost = end.kind === "no-answer";
    this.#hasTimedOut = end.kind === "too-slow" || (this.#isConnectionLost && this.#wasOverdue);
    // A request lost on the way to another region may be the fault of the link.
    const isCausedByRegion =
      end.kind === "answered" || this.#region === this.#scope.backend.sampler.ownRegion;
    if (isCausedByPrimary) this.#recordOutcome("open");
    else if (isCausedByRegion && end.kind !== "not-sent") this.#recordOutcome("failed");
    else this.#recordOutcome("rejected", end.kind !== "not-sent");
  }

  /** The exchange is over, perhaps before the try had a result. */
  finish(): void {
    if (this.#upstream === null) return;
    // A client may disconnect before the edge first inspects a slow try.
    this.timedOut();
    const { context, backend } = this.#scope;
    const hasHung = this.headAt === null && hangsAfterMs < this.#tookMs(monotonicNow());
    this.#recordOutcome(
      "open",
      hasHung && !context.outages.hadOutageSince(backend.neededStores, this.#startedAt),
    );
  }

  /**
   * Records the result. The outcome `open` means that there is none. `isUnserved`: the request got a 429, hung, or was lost on
   * its way to another region.
   */
  #recordOutcome(outcome: OpenSample["outcome"], isUnserved = false): void {
    const region = this.#region;
    const upstream = this.#upstream;
    if (upstream === null) return;
    this.#region = this.#upstream = null;
    if (outcome === "ok") this.#succeededUpstream = upstream;
    const now = monotonicNow();
    const tookMs = this.#tookMs(now);
    if (this.#sample !== null) Object.assign(this.#sample, { outcome, tookMs });
    if (outcome === "open" && !isUnserved) return;
    const { backend } = this.#scope;
    const isFailed = outcome === "failed";
    if (isFailed) this.#user.recordFailure(this.#isConnectionLost);
    if (region !== null)
      backend.sampler.tried(
        region,
        { tookMs, isFailed, isUnserved, wasOverdue: this.#wasOverdue },
        this.#origin,
        now,
      );
    // This comes last, because an ejection clears the suspicion of the region that this failure has just renewed.
    const hasHung = outcome === "open" || (isFailed && this.#hasTimedOut);
    if ((isUnserved || hasHung) && this.#mayHaveQueued(upstream, hasHung, now))
      backend.outliers?.countQueued(upstream, now);
    else backend.outliers?.count(upstream, isFailed || isUnserved, this.#affinityHash, now, hasHung);
  }

  /** An ejection would only lengthen the other queues. */
  #mayHaveQueued(upstream: Upstream, hasHung: boolean, now: number): boolean {
    const { concurrency, tracker } = upstream;
    if (upstream.isOverloaded) return true;
    const hasResponded = this.#startedAt < tracker.respondedAt;
    return hasHung && hasResponded && !concurrency.abandoned.wasOvertaken(this.#startedAt, now);
  }

  #tookMs(now: number): number {
    return Math.max(
      0,
      (this.headAt ?? now) - latencyStartAt(this.#scope.request, Math.max(this.#startedAt, this.#uploadedAt)),
    );
  }

  readonly #origin = (): RequestOrigin => {
    const { upstream, client } = this.#scope.request;
    return {
      route: hashOf(requestKindOf(upstream.method, upstream.path)),
      client: this.#affinityHash ?? hashOf(client),
    };
  };
}

/** The upstream that would get the requests if the region of `chosen` were drained, if it can take one now, and has no queue. */
function alternativeTo(chosen: Upstream, picker: TargetPicker, priority: Priority): Upstream | null {
  const next = picker.chooseOutside(chosen.region);
  return next !== null && !next.isEjected && !next.isOverloaded && next.hasCapacity(priority) ? next : null;
}
