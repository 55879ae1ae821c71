/** What users get: the outcomes of their requests and SQL connections, as edges count them and agents report them. */
import type { EdgeName, RegionName, ServiceName } from "../id.ts";
import type { SpanMs, WallMs } from "../time.ts";

/** The HTTP requests of a service, or the SQL connections to a data store. */
export interface OutcomeSubject {
  readonly kind: "http" | "sql";
  readonly name: string;
}

export interface OutcomeCounts {
  /** Responses below 500, or completed logins. */
  readonly served: number;
  readonly failed: number;
  /** Requests whose client gave up waiting. They count as errors, like `failed`. */
  readonly abandoned: number;
  /** Responses that missed the latency objective. Each is also in `served` or `failed`. */
  readonly slow: number;
  /** The total latency of all responses. */
  readonly sumMs: SpanMs;
}

/** The responses of one version of a service. The edge's own and cached responses have no version. */
export type VersionCounts = Pick<OutcomeCounts, "served" | "failed">;

/** An edge's counters for one subject, since the edge started. `slow` refers to the latency targets of traffic classes. */
export interface EdgeCounters extends OutcomeSubject, OutcomeCounts {
  /** Requests that are overdue now. */
  readonly waiting: number;
  /** The errors that only one client got, while others were served. */
  readonly oneClientErrors: number;
  /** For each of `latencyBoundsMs`, the number of responses that took longer. */
  readonly slowerThan: readonly number[];
  /** Absent if the topology declares no version. */
  readonly versions?: Readonly<Record<string, VersionCounts>>;
}

export interface EdgeReading {
  readonly edge: EdgeName;
  /** Changes when the edge restarts, which resets its counters. */
  readonly boot: string;
  /** Orders the readings of one boot, which reach an agent by several paths. */
  readonly uptimeMs: SpanMs;
  readonly counters: readonly EdgeCounters[];
}

/** A synthetic check, as one agent runs it. */
export interface CheckOutcome {
  readonly service: ServiceName;
  readonly name: string;
  readonly region: RegionName;
  /** The time from the first to the last of its consecutive failures; 0 with fewer than two. */
  readonly failingMs: SpanMs;
  readonly problem: string;
}

/** What one agent passes on to another. */
export interface OutcomeReport {
  readonly readings: readonly EdgeReading[];
  /** Always empty. 0.9.0 requires the field. */
  readonly unsupported: readonly EdgeName[];
  readonly checks: readonly CheckOutcome[];
}

/** The last `recentMs` at the edges of one region. */
export interface RegionOutcomes extends OutcomeCounts {
  readonly region: RegionName;
  readonly waiting: number;
  /** Present while too many requests fail or wait. Its counts cover that whole period. */
  readonly failing?: Failing;
  /** The declared versions of the service that have responded. */
  readonly versions?: Readonly<Record<string, VersionCounts>>;
}

export interface Failing {
  /** `brief`: it may pass by itself. `lasting`: it needs an operator. `outage`: it pages. */
  readonly level: "brief" | "lasting" | "outage";
  readonly forMs: SpanMs;
  readonly errors: number;
  readonly total: number;
}

/** A pair of burn-rate windows that both exceed their limit. */
export interface Burn {
  readonly objective: "availability" | "latency";
  /** The long window, such as `1h`. */
  readonly window: string;
  readonly isUrgent: boolean;
  /** The share of bad requests in the long window, as a multiple of what the objective allows. */
  readonly rate: number;
}

export interface SubjectOutcomes extends OutcomeSubject {
  /** Regions without recent traffic are omitted. */
  readonly regions: readonly RegionOutcomes[];
  /** The share of the 30-day error budget that is left, negative if overspent. Null without an objective or traffic. */
  readonly budgetLeft: number | null;
  readonly burns: readonly Burn[];
}

export interface UnmeasuredEdge {
  readonly edge: EdgeName;
  readonly region: RegionName;
  readonly host: string;
  /**
   * `unresponsive`: the edge does not respond to its own agent. `unreachable`: this agent reaches neither of them.
   * `unsupported`: it is HAProxy. `starting`: this agent has only just started.
   */
  readonly reason: "unresponsive" | "unreachable" | "unsupported" | "starting";
}

export interface OutcomesView {
  readonly subjects: readonly SubjectOutcomes[];
  readonly checks: readonly CheckOutcome[];
  readonly unmeasured: readonly UnmeasuredEdge[];
}

/** The outcomes at all edges during an incident. */
export interface Impact {
  readonly http: OutcomeCounts;
  readonly sql: OutcomeCounts;
  /** The highest share of its 30-day error budget that a service used; null if none has a budget. */
  readonly budget: number | null;
}

export interface OutcomeBucket extends OutcomeCounts {
  /** The start of the bucket. */
  readonly at: WallMs;
}

/** The last hour of one subject, for charts. A missing bucket was not measured. */
export interface OutcomeHistory {
  readonly bucketMs: SpanMs;
  readonly regions: Readonly<Record<RegionName, readonly OutcomeBucket[]>>;
}

/** Long enough to cover the last 10 s at a client, although counters reach an agent a few seconds late. */
export const recentMs: SpanMs = 15_000;

/** The bounds of an edge's latency histograms, from a response on the same host to the longest hold. */
export const latencyBoundsMs = [1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000, 30_000];

/**
 * Paired windows, after the Site Reliability Workbook's chapter "Alerting on SLOs": the long one shows that the errors matter,
 * and the short one, a twelfth as long, that they continue. At a rate of 14.4, one hour uses 2 % of a 30-day budget.
 */
export const burnWindows = [
  { factor: 14.4, long: "1h", longMinutes: 60, isUrgent: true },
  { factor: 6, long: "6h", longMinutes: 360, isUrgent: true },
  { factor: 3, long: "1d", longMinutes: 1440, isUrgent: false },
  { factor: 1, long: "3d", longMinutes: 4320, isUrgent: false },
] as const;

export const noOutcomes: OutcomeCounts = { served: 0, failed: 0, abandoned: 0, slow: 0, sumMs: 0 };

export const errorsIn = ({ failed, abandoned }: OutcomeCounts): number => failed + abandoned;
export const totalIn = (counts: OutcomeCounts): number => counts.served + errorsIn(counts);
export const subjectId = ({ kind, name }: OutcomeSubject): string => `${kind}-${name}`;

export function sumOutcomes(all: readonly OutcomeCounts[]): OutcomeCounts {
  const sum = { ...noOutcomes };
  for (const one of all) {
    sum.served += one.served;
    sum.failed += one.failed;
    sum.abandoned += one.abandoned;
    sum.slow += one.slow;
    sum.sumMs += one.sumMs;
  }
  return sum;
}
