/** Post-incident reviews: the evidence from all regions, and the notes and action items that operators add. */

import type { HostName } from "../id.ts";
import type { AlertRecord } from "../notification.ts";
import type { SpanMs, WallMs } from "../time.ts";
import type { Impact } from "./outcomes.ts";
import type { RecentView } from "./recent.ts";

/** One region's observations during an alert, written to `evidence/ALARM/REGION` when the alert closes. */
export interface EvidenceRecord {
  readonly schema: 1;
  readonly region: HostName;
  readonly alarm: AlertRecord;
  readonly changes: RecentView["changes"];
  /** The requests at the region's edges during this period, or null if they were not counted. */
  readonly requests: RequestCounts | null;
  /** The outcomes in all regions, as this agent measured them. Absent before 0.6.0, and without traffic. */
  readonly impact?: Impact;
}

export interface RequestCounts {
  /** The number of responses. In a review, this and `failed` include abandoned requests. */
  readonly answered: number;
  readonly failed: number;
  readonly held: number;
  /** Responses slower than their class's latency target. */
  readonly late?: number;
}

/** Operators' additions, stored at `review/ID` under the ID of an alert or a change of primary. */
export interface ReviewRecord {
  readonly schema: 1;
  readonly notes: readonly { readonly at: WallMs; readonly by: string; readonly text: string }[];
  readonly actions: readonly ReviewAction[];
  /** Role assignments, oldest first. */
  readonly roles?: readonly ReviewRole[];
  /** The IDs of the latest requests that changed this record, so that a retry adds nothing. */
  readonly requests?: readonly string[];
}

/**
 * What the latest incidents have cost users, stored at `impacts`. Every agent measures all regions, but each has its own
 * gaps. They keep the most complete measurement here, so that all of them report the same figures.
 */
export interface ImpactsRecord {
  readonly schema: 1;
  /** Oldest first. `id` is that of the review, and `at` the time of the measurement. */
  readonly impacts: readonly { readonly id: string; readonly at: WallMs; readonly impact: Impact }[];
}

/** An incident response role, such as `lead`. */
export interface ReviewRole {
  readonly role: string;
  readonly person: string;
  readonly by: string;
  readonly at: WallMs;
}

export interface ReviewAction {
  /** Numbering starts at 1. */
  readonly number: number;
  readonly text: string;
  readonly owner: string;
  /** The due date, such as `2027-01-31`. The string is empty if no date is set. */
  readonly due: string;
  readonly by: string;
  readonly at: WallMs;
  /** How the action was completed, such as the drill that verifies it. The value is null if the action is still open. */
  readonly done: {
    readonly at: WallMs;
    readonly by: string;
    readonly how: string;
    /** The drill that `how` names, if it ran after the action was added and met its objectives. */
    readonly verifiedBy?: string;
  } | null;
}

export interface OpenAction extends ReviewAction {
  readonly incident: string;
  readonly isOverdue: boolean;
}

export function completionText({ how, verifiedBy }: NonNullable<ReviewAction["done"]>): string {
  return `${how} (${verifiedBy === undefined ? "not verified by a drill" : "verified"})`;
}

/** One change of a review. `request` is derived from the idempotency key. */
export type ReviewBody = ReviewChange & { readonly request?: string };

type ReviewChange =
  | { readonly add: "note"; readonly text: string }
  | { readonly add: "action"; readonly text: string; readonly owner: string; readonly due: string }
  | { readonly add: "done"; readonly number: number; readonly how: string }
  /** `person` defaults to the requesting user. */
  | { readonly add: "role"; readonly role: string; readonly person?: string | undefined };

/** A complete review. `roles` lists only the current assignment of each role. */
export interface ReviewView extends Pick<ReviewRecord, "notes" | "roles"> {
  /** The alert's ID, also if the review was requested for a change of primary during that alert. */
  readonly id: string;
  /** `incident` is set if the action is stored under the ID of such a change, where its number is unique. */
  readonly actions: readonly (ReviewAction & { readonly incident?: string })[];
  readonly title: string;
  /** One sentence per item. */
  readonly summary?: readonly string[];
  readonly beganAt: WallMs;
  /** When the last condition was resolved, or null while the incident is open. */
  readonly endedAt: WallMs | null;
  /** The time from the start of the incident to its acknowledgement, or null if no acknowledgement is known. */
  readonly acknowledgedAfterMs: SpanMs | null;
  readonly acknowledgedBy: string;
  /** The longest write outage among all changes of primary, or null if there was none. */
  readonly withoutWritesMs: SpanMs | null;
  readonly requests: RequestCounts | null;
  /** The same change seen by several regions is one line. */
  readonly timeline: readonly {
    readonly at: WallMs;
    readonly text: string;
    readonly kind: "began" | "ended" | "happened";
    readonly seenBy: readonly HostName[];
  }[];
  /** Regions without evidence: they were down, or their agent is older. */
  readonly silent: readonly HostName[];
}

/** Explains missing evidence from a review's `silent` regions. Failover steps that they recorded are still included. */
export function missingEvidenceText(regions: readonly string[]): string {
  return `No report on this alert was filed by ${regions.join(", ")}: their observations are missing.`;
}
