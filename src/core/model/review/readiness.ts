/** Whether the installation would survive the failures that its topology names, from what was measured. */
import type { readinessJson } from "../diagnostic-json.ts";
import type { RegionName } from "../id.ts";
import type { SpanMs, WallMs } from "../time.ts";

/** From the best to the worst. */
export const grades = ["proven", "unproven", "weak", "down"] as const;
export type Grade = (typeof grades)[number];

const gradeTexts: Readonly<Record<Grade, string>> = {
  proven: "Ready: what the topology names was survived before, and nothing has changed much since.",
  unproven: "Nothing is wrong, but not everything was proven, or not lately.",
  weak: "Something is missing, and the next failure would cost more than it has to.",
  down: "Not ready: one more failure could stop customers until an operator acts.",
};

/** For people. Findings of what a loss would bring have the key of that loss in theirs. */
export function gradeText({ grade, findings }: Pick<ReadinessView, "grade" | "findings">): string {
  const isNow = findings.some((one) => one.grade === "down" && !/^(outlook|names)\//.test(one.key));
  return isNow ? "Not ready: something that customers need fails now." : gradeTexts[grade];
}

export interface ReadinessView {
  readonly at: WallMs;
  /** The lowest of all: there is no average. */
  readonly grade: Grade;
  readonly forecasts: readonly Forecast[];
  /** What lowers the grade. What is wrong now first, then the worst, and of each grade what is mended with the least effort. */
  readonly findings: readonly ReturnType<typeof readinessJson>[];
  /** What the topology takes for granted, as far as it was measured. */
  readonly assumptions: readonly Assumption[];
  readonly standbys: readonly StandbyView[];
  /** What no grade covers. Absent: an agent before 0.4.0 says this. */
  readonly unprotected?: readonly Unprotected[];
  /** What all of it was judged for. */
  readonly basis: {
    readonly version: string;
    /** Its digest. */
    readonly topology: string;
    /** At all edges, in the busiest hour of the last week. */
    readonly peakRps: number;
    /** Of all data stores. */
    readonly bytes: number;
  };
}

/** State that Holdfast neither replicates nor observes. */
export interface Unprotected {
  readonly key: string;
  readonly text: string;
  readonly advice: string;
}

/** What a region is ready for. */
export interface StandbyView {
  readonly region: RegionName;
  readonly mode: "active" | "hot" | "warm" | "pilot-light" | "archive" | "witness";
  /** null: not declared. */
  readonly pricePerMonth: number | null;
  /** After the loss of the region that leads. null: a part of it was never measured. */
  readonly servesAfterMs: SpanMs | null;
  readonly provenAt: WallMs | null;
  readonly text: string;
}

export interface Assumption {
  readonly what: string;
  /** By the topology. */
  readonly says: string;
  /** As measured. */
  readonly is: string;
  readonly holds: boolean;
  /** If it does not hold. */
  readonly advice: string;
}

/** The end of a forecast for a region that is gone, which has no grade for people. */
export const lostAlready = "is lost already";

/** What one failure would bring now. */
export interface Forecast {
  /** `region/eu-west`, `power/grid-north`, `crash/orders-db`, `switchover/orders-db`, `control-store` */
  readonly key: string;
  readonly grade: Grade;
  /** "eu-west lost now: writes back after 2.3 s, nothing lost, the others at 71 % of what they have carried, proven 12 days ago" */
  readonly text: string;
  /** How long writes would pause; 0: they go on; null: until a person acts, or not known. */
  readonly pauseMs: SpanMs | null;
  /** Changes of primary that the pause is the median of; 0: it is the worst case, computed. */
  readonly measured: number;
  /** Requests a second that are left to the other regions, at the peak of the last week. null: not counted. */
  readonly loadRps: number | null;
  /** That, as a share of what they have carried in the last weeks. null: not counted. */
  readonly load: number | null;
  readonly provenAt: WallMs | null;
  /** The last drill of this failure; a real one is preferred. Absent: there is none. */
  readonly drill?: { readonly id: string; readonly at: WallMs; readonly isSimulated: boolean };
}
