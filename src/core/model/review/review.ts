/** What is learnt from a trouble: the evidence of all regions, and what people add to it. */
import type { RegionName } from "../id.ts";
import type { AlarmRecord } from "../notice.ts";
import type { SpanMs, WallMs } from "../time.ts";
import type { RecentView } from "./recent.ts";

/** What one region saw of an alarm. Key `evidence/ALARM/REGION`, written when the alarm is over. */
export interface EvidenceRecord {
  readonly schema: 1;
  readonly region: RegionName;
  readonly alarm: AlarmRecord;
  readonly changes: RecentView["changes"];
  /** Requests at the edges of the region meanwhile; null: not counted. */
  readonly requests: RequestCounts | null;
}

export interface RequestCounts {
  readonly answered: number;
  readonly failed: number;
  readonly held: number;
  /** Answers later than the latency target of their class. Absent: an older agent wrote this. */
  readonly late?: number;
}

/** What people add, under the id of an alarm or of a change of primary. Key `review/ID`. */
export interface ReviewRecord {
  readonly schema: 1;
  readonly notes: readonly { readonly at: WallMs; readonly by: string; readonly text: string }[];
  readonly actions: readonly ReviewAction[];
  /** Who got which role, the oldest first. Absent: nobody. */
  readonly roles?: readonly ReviewRole[];
}

/** What somebody does while an incident lasts, such as `lead`. */
export interface ReviewRole {
  readonly role: string;
  readonly person: string;
  readonly by: string;
  readonly at: WallMs;
}

export interface ReviewAction {
  /** From 1. */
  readonly number: number;
  readonly text: string;
  readonly owner: string;
  /** `2027-01-31`; empty: no date. */
  readonly due: string;
  readonly by: string;
  readonly at: WallMs;
  /** How it was done, such as the drill that shows it; null: it is open. */
  readonly done: { readonly at: WallMs; readonly by: string; readonly how: string } | null;
}

/** One change of a review. */
export type ReviewBody =
  | { readonly add: "note"; readonly text: string }
  | { readonly add: "action"; readonly text: string; readonly owner: string; readonly due: string }
  | { readonly add: "done"; readonly number: number; readonly how: string }
  /** `person` absent: the one who asks. */
  | { readonly add: "role"; readonly role: string; readonly person?: string | undefined };

/** `roles`: who has each role now. */
export interface ReviewView extends Omit<ReviewRecord, "schema"> {
  readonly id: string;
  readonly title: string;
  /** A sentence each. Absent: an older agent says this. */
  readonly summary?: readonly string[];
  readonly beganAt: WallMs;
  /** When the last trouble had ended; null: it is not over. */
  readonly endedAt: WallMs | null;
  /** Since the beginning; null: not known, or not yet. */
  readonly acknowledgedAfterMs: SpanMs | null;
  readonly acknowledgedBy: string;
  /** The longest time without writes of all changes of primary; null: there was none. */
  readonly withoutWritesMs: SpanMs | null;
  readonly requests: RequestCounts | null;
  /** The same change seen by several regions is one line. */
  readonly timeline: readonly {
    readonly at: WallMs;
    readonly text: string;
    readonly kind: "began" | "ended" | "happened";
    readonly seenBy: readonly RegionName[];
  }[];
  /** Regions without evidence: they were down, or their agent is older. */
  readonly silent: readonly RegionName[];
}

/** `regions`: the `silent` ones of a review. Steps of a change that they recorded are there all the same. */
export function unfiledText(regions: readonly string[]): string {
  return `No report on this alert was filed by ${regions.join(", ")}: what only they saw is missing.`;
}
