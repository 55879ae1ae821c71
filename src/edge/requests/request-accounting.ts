/** The accounting of one exchange: response headers, counters, and the entry in the access log. */

import type { InstantMs } from "../../core/model/time.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { Outcome } from "./access-log.ts";
import { type ExchangeScope, waitsSince } from "./exchange-world.ts";

/** Refusals that a mode or a degradation level asks for. They count neither as served nor as failed. */
const intended: ReadonlySet<string> = new Set([
  "HOLDFAST_READ_ONLY",
  "HOLDFAST_STATIC",
  "HOLDFAST_OFF",
  "HOLDFAST_DEGRADED",
]);

export class RequestAccounting {
  readonly #of: ExchangeScope;
  readonly arrivedAt = monotonicNow();
  tries = 0;
  heldMs = 0;

  constructor(of: ExchangeScope) {
    this.#of = of;
    of.request.record?.isFor(of.plan.name, of.plan.table, of.class);
  }

  /** Adds the edge's diagnostic headers to a response. */
  sign(headers: string[]): void {
    const { world, plan, request, level } = this.#of;
    headers.push("x-holdfast-edge", world.edge);
    headers.push("x-holdfast-generation", String(plan.table.generation));
    headers.push("x-request-id", request.requestId);
    headers.push("x-holdfast-tries", String(this.tries));
    headers.push("x-holdfast-held-ms", String(Math.round(this.heldMs)));
    if (plan.route.levels !== undefined) headers.push("x-holdfast-level", String(level.stand.level));
  }

  /**
   * Counts a response. `code`: the edge's error code, a gRPC status name, or empty. `headAt`: when the headers arrived, for a
   * response that is counted on completion.
   */
  count(region: string, status: number, code = "", headAt?: InstantMs): void {
    const { world, plan, request } = this.#of;
    request.record?.answered(region, status);
    request.span?.answered(region, status);
    const { name: service, table } = plan;
    const { name, latencyTargetMs } = this.#of.class;
    const now = monotonicNow();
    const tookMs = Math.max(0, (headAt ?? now) - waitsSince(request, this.arrivedAt));
    if (!intended.has(code)) plan.sampler.responded(500 <= status, tookMs, now);
    if (status < 400) plan.successes++;
    const isLate = latencyTargetMs !== undefined && latencyTargetMs < tookMs;
    const about = { service, region, class: name, generation: table.generation };
    world.counters.answered(about, { status, code, seconds: tookMs / 1000, isLate });
  }

  took(upstreamMs: number): void {
    if (this.#of.request.record !== null) this.#of.request.record.upstreamMs = upstreamMs;
  }

  gave(bytes: number): void {
    if (this.#of.request.record !== null) this.#of.request.record.bytes += bytes;
  }

  ends(outcome: Outcome, code: string | null = null): void {
    const { record } = this.#of.request;
    if (record === null) return;
    record.outcome = outcome;
    record.code = code;
  }

  over(): void {
    const { request, plan } = this.#of;
    request.record?.over(this.tries, this.heldMs);
    request.span?.over({
      service: plan.name,
      epoch: plan.table.epoch,
      generation: plan.table.generation,
      tries: this.tries,
      heldMs: this.heldMs,
    });
  }
}
