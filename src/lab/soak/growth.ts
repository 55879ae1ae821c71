/** Decides from samples whether a resource grows without a bound. Pure. */
import type { SpanMs } from "../../core/model/time.ts";

const mebibyte = 2 ** 20;

/**
 * `noise`: a rise between two windows that means nothing. `budget`: what the product fills by design before it reuses the space. Data,
 * diverged WAL and archives grow with the writes and failovers, and are only reported.
 */
const limits = {
  memory: { noise: 16 * mebibyte, budget: 0 },
  descriptors: { noise: 8, budget: 0 },
  // Five minutes of revisions, which etcd compacts late after a restart.
  etcd: { noise: 16 * mebibyte, budget: 0 },
  // The agent's journal has eight files of 16 MiB.
  state: { noise: mebibyte, budget: 136 * mebibyte },
  // The lab's `max_wal_size`, and the default `wal_keep_size`.
  wal: { noise: 16 * mebibyte, budget: 768 * mebibyte },
  data: null,
  diverged: null,
  archive: null,
} as const;

export interface Series {
  readonly resource: keyof typeof limits;
  /** A process, host or archive destination. */
  readonly of: string;
  /** A restarted process begins a new series, so that a restart cannot hide a leak. */
  readonly pid?: number;
  /** `value`: bytes, or a number of descriptors. */
  readonly samples: readonly { readonly atMs: SpanMs; readonly value: number }[];
}

/** `rising`: still within its budget, so the run cannot tell. */
export type Growth = "bounded" | "rising" | "unbounded" | "too-short" | "not-judged";

/** Heaps, pools and etcd's history fill during this time. */
const warmUpMs = 5 * 60_000;
const windowMinMs = 4 * 60_000;

/** Compares the minima of three windows. A leak raises both later ones; a peak, a sawtooth or a single step does not. */
export function judgeGrowth({ resource, samples }: Series): Growth {
  const limit = limits[resource];
  if (limit === null) return "not-judged";
  const from = (samples[0]?.atMs ?? 0) + warmUpMs;
  const windowMs = ((samples.at(-1)?.atMs ?? 0) - from) / 3;
  const minimumOf = (window: number) => {
    const own = samples.filter(({ atMs }) => Math.min(2, Math.floor((atMs - from) / windowMs)) === window);
    return Math.min(...own.map(({ value }) => value));
  };
  const [first, second, third] = [minimumOf(0), minimumOf(1), minimumOf(2)];
  if (windowMs < windowMinMs || !Number.isFinite(first + second + third)) return "too-short";
  const keepsRising = first + limit.noise < second && second + limit.noise < third;
  if (!keepsRising) return "bounded";
  return limit.budget < (samples.at(-1)?.value ?? 0) ? "unbounded" : "rising";
}
