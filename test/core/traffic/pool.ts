/** A simulated service with a bounded worker pool and a queue, under open-loop arrivals on virtual time. */
import {
  afterResponse,
  type ConcurrencyLimit,
  concurrencyRules,
  isWithinLimit,
} from "../../../src/core/traffic/concurrency.ts";

type Priority = Parameters<typeof isWithinLimit>[2];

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
  from: ConcurrencyLimit,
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
  let limit = from;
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
      const answer = { now: ends, tookMs: ends - began, inFlight: among, dropped };
      limit = afterResponse(limit, answer, concurrencyRules);
      if (dropped) continue;
      answered++;
      if (untilMs - 1000 <= ends) last.push(ends - began);
    }
    const priority = typeof load.priority === "function" ? load.priority(n) : load.priority;
    if (!isWithinLimit(limit.limit, under.length, priority)) {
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
