/** A simulated service with a bounded worker pool and a queue, under open-loop arrivals on virtual time. */

import type { Priority } from "../../../src/core/model/traffic/degradation.ts";
import { ConcurrencyLimit, concurrencyRules } from "../../../src/core/traffic/admission/concurrency.ts";

export const newLimit = () => new ConcurrencyLimit(concurrencyRules);

/** Records a response that its client waited for. */
export function respond(
  limit: ConcurrencyLimit,
  now: number,
  tookMs: number,
  load: number,
  isInBacklog = false,
): void {
  limit.responded({ route: limit.routes.of("GET /"), now, tookMs, load, inFlight: load }, true, isInBacklog);
}

export const usualMsOf = ({ routes }: ConcurrencyLimit) => routes.usualMs(routes.of("GET /"));

export interface Pool {
  readonly workers: number;
  /** The worker time that the n-th request needs. */
  readonly serviceMs: (n: number) => number;
}

export interface Served {
  readonly limit: ConcurrencyLimit;
  readonly answered: number;
  readonly refused: number;
  readonly refusedBy: Readonly<Record<Priority, number>>;
  /** The mean and maximum of the last second. */
  readonly meanMs: number;
  readonly longestMs: number;
}

/** Simulates `forMs` from `fromMs` on, starting with an empty pool. */
export function serve(
  limit: ConcurrencyLimit,
  pool: Pool,
  load: {
    readonly fromMs: number;
    readonly forMs: number;
    readonly perSecond: number;
    /** For the n-th request, or for all. */
    readonly priority: Priority | ((n: number) => Priority);
    /** An attempt times out after this long, but the worker still completes it. */
    readonly patienceMs?: number;
  },
): Served {
  let answered = 0;
  const refusedBy = { critical: 0, standard: 0, sheddable: 0 };
  const last: number[] = [];
  // Both arrays are sorted by time.
  const freeAt = Array.from({ length: pool.workers }, () => 0);
  const under: {
    readonly began: number;
    readonly ends: number;
    readonly among: number;
    readonly dropped: boolean;
  }[] = [];
  const untilMs = load.fromMs + load.forMs;
  const arrivals = Math.floor((load.forMs * load.perSecond) / 1000);
  for (let n = 0; n < arrivals; n++) {
    const now = load.fromMs + (n * 1000) / load.perSecond;
    for (let first = under[0]; first && first.ends <= now; first = under[0]) {
      under.shift();
      const { began, ends, among, dropped } = first;
      const sample = {
        route: limit.routes.of("GET /"),
        now: ends,
        tookMs: ends - began,
        load: among,
        inFlight: under.length + 1,
      };
      if (dropped) limit.gaveUp(sample, sample.tookMs);
      else limit.responded(sample, true, false);
      if (dropped) continue;
      answered++;
      if (untilMs - 1000 <= ends) last.push(ends - began);
    }
    const priority = typeof load.priority === "function" ? load.priority(n) : load.priority;
    if (!limit.admits(under.length, priority, now)) {
      limit.reached(now, priority === "sheddable");
      refusedBy[priority]++;
      continue;
    }
    const doneAt = Math.max(now, freeAt.shift() as number) + pool.serviceMs(n);
    freeAt.splice(freeAt.findLastIndex((at) => at <= doneAt) + 1, 0, doneAt);
    const ends = Math.min(doneAt, now + (load.patienceMs ?? Number.POSITIVE_INFINITY));
    const request = { began: now, ends, among: under.length + 1, dropped: ends < doneAt };
    under.splice(under.findLastIndex((other) => other.ends <= ends) + 1, 0, request);
  }
  return {
    limit,
    answered,
    refused: refusedBy.critical + refusedBy.standard + refusedBy.sheddable,
    refusedBy,
    meanMs: last.reduce((sum, ms) => sum + ms, 0) / last.length,
    longestMs: Math.max(...last),
  };
}
