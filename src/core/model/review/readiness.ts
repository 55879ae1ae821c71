/** Whether the installation would survive the failures that its topology names, from what was measured. */
import type { readinessJson } from "../diagnostic-json.ts";
import type { RegionName } from "../id.ts";
import type { SpanMs, WallMs } from "../time.ts";

/** The readiness grades, from best to worst. */
export const grades = ["proven", "unproven", "weak", "down"] as const;
export type Grade = (typeof grades)[number];

const gradeTexts: Readonly<Record<Grade, string>> = {
  proven: "Ready: every failure that the topology covers was survived before, and little has changed since.",
  unproven: "Nothing is wrong, but some failures were never tested, or not recently.",
  weak: "Some protection is missing, so the next failure would have more impact than necessary.",
  down: "Not ready: one more failure could cause an outage until an operator acts.",
};

/** Summarizes the grade. Findings under `outlook/` and `names/` concern a hypothetical loss, not a current failure. */
export function gradeText({ grade, findings }: Pick<ReadinessView, "grade" | "findings">): string {
  const isFailingNow = findings.some((one) => one.grade === "down" && !/^(outlook|names)\//.test(one.key));
  return isFailingNow ? "Not ready: something that customers need fails now." : gradeTexts[grade];
}

export interface ReadinessView {
  readonly at: WallMs;
  /** The worst of all grades, not an average. */
  readonly grade: Grade;
  readonly forecasts: readonly Forecast[];
  /** What lowers the grade: current problems first, then by severity, then by the effort to fix them. */
  readonly findings: readonly ReturnType<typeof readinessJson>[];
  /** The topology's assumptions, compared with measurements. */
  readonly assumptions: readonly Assumption[];
  readonly standbys: readonly StandbyView[];
  /** What no grade covers. */
  readonly unprotected: readonly Unprotected[];
  /** Equal addresses are only a hint, so these affect no grade. */
  readonly sharedSuppliers: readonly SharedSupplier[];
  /** These affect no grade. */
  readonly savings: readonly Saving[];
  /** The conditions under which readiness was assessed. */
  readonly basis: {
    readonly version: string;
    /** The topology's digest. */
    readonly topology: string;
    /** The request rate of all edges together, in the busiest hour of the last week. */
    readonly peakRps: number;
    /** The total size of all data stores. */
    readonly bytes: number;
  };
}

/** What a setting would save. */
export interface Saving {
  readonly key: string;
  readonly text: string;
  readonly advice: string;
}

/** State that Holdfast neither replicates nor observes. */
export interface Unprotected {
  readonly key: string;
  readonly text: string;
  readonly advice: string;
}

/** A supplier that several regions rely on, and that no failure domain declares. */
export interface SharedSupplier {
  /** `resolver`, `gateway`, `time-server`, `archive` or `dependency`. */
  readonly kind: string;
  readonly name: string;
  readonly regions: readonly RegionName[];
  /** The regions with a host that has no alternative. */
  readonly soleFor: readonly RegionName[];
  readonly text: string;
}

export const sharedSupplierAdvice =
  "Give each region its own, or declare it in failureDomains to forecast their loss together.";

/** A region's disaster recovery tier, and how soon it could serve. */
export interface StandbyView {
  readonly region: RegionName;
  readonly mode: "active" | "hot" | "warm" | "pilot-light" | "archive" | "witness";
  /** The monthly price, or null if the topology declares none. */
  readonly pricePerMonth: number | null;
  /** The time until the region serves after the loss of the primary's region, or null if a step was never measured. */
  readonly servesAfterMs: SpanMs | null;
  readonly provenAt: WallMs | null;
  readonly text: string;
}

export interface Assumption {
  readonly what: string;
  /** The value in the topology. */
  readonly says: string;
  /** The measured value. */
  readonly is: string;
  readonly holds: boolean;
  /** What to do if the assumption does not hold. */
  readonly advice: string;
}

/** The suffix of the forecast for a region that is already down. Such a forecast is displayed without a grade. */
export const alreadyLostSuffix = "is lost already";

/** The predicted effect of one failure. */
export interface Forecast {
  /** `region/eu-west`, `power/grid-north`, `crash/orders-db`, `switchover/orders-db`, `control-store` */
  readonly key: string;
  readonly grade: Grade;
  /** "eu-west lost now: writes back after 2.3 s, no database write lost, the others at 71 % of what they have carried, proven 12 days ago" */
  readonly text: string;
  /** The write pause: 0 if writes continue, null if it is unknown or lasts until an operator acts. */
  readonly pauseMs: SpanMs | null;
  /** The number of measured pauses behind that median; 0 if `pauseMs` is the computed worst case. */
  readonly measured: number;
  /**
   * Requests a second that are left to the other regions, at the peak of the last week. The value is null if requests were
   * not counted.
   */
  readonly loadRps: number | null;
  /** `loadRps` as a share of the load that those regions have carried in recent weeks, or null if unmeasured. */
  readonly load: number | null;
  /** Absent if no request would wait, or requests were not counted. */
  readonly backlog?: Backlog;
  readonly provenAt: WallMs | null;
  /** The last drill of this failure; a real one is preferred. The field is absent if this failure has no drill. */
  readonly drill?: { readonly id: string; readonly at: WallMs; readonly isSimulated: boolean };
}

/** The requests that wait during a write pause at last week's peak. */
export interface Backlog {
  readonly requests: number;
  /** Whether the edges can hold all of them for that long. */
  readonly isHeld: boolean;
  /** From the end of the pause until no request waits. Null if no spare capacity is known. */
  readonly lastsMs: SpanMs | null;
}
