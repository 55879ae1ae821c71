/** The first paragraph of a review: the impact on users, what changed, and how soon the fault was noticed. */

import { describeStateLoss } from "../model/database/following-state.ts";
import type { AlertRecord } from "../model/notification.ts";
import { describeNames, describeSpan } from "../model/primitives/describe.ts";
import type { RequestRecord } from "../model/record.ts";
import { errorsIn, type Impact, totalIn } from "../model/review/outcomes.ts";
import type { RequestCounts, ReviewView } from "../model/review/review.ts";
import type { Run } from "../model/run.ts";
import type { SpanMs } from "../model/time.ts";
import { acknowledgementsOf } from "./alert.ts";
import { type IncidentRecord, titleOf } from "./incident.ts";
import { describeBudget, detectionMsOf } from "./trends.ts";

interface Facts extends Pick<ReviewView, "withoutWritesMs" | "requests" | "acknowledgedAfterMs"> {
  /** Changes of primary, the oldest first. */
  readonly incidents: readonly IncidentRecord[];
  /** Operators' requests during the incident. */
  readonly operatorRequests: readonly RequestRecord[];
  /** Plans that were carried out meanwhile. */
  readonly runs: readonly Run[];
  readonly alarm: AlertRecord | null;
  /** Null for incidents from before 0.6.0, and without traffic at an edge. */
  readonly impact: Impact | null;
  /** How often writes stopped. */
  readonly stops: number;
  /** How long users were affected. */
  readonly impactMs: SpanMs;
  /** The share of a month's error budget that it used, by time; null if no service has a budget. */
  readonly budget: number | null;
}

/** A shorter delay is no more than the latency of a commit. */
const noticeableMs = 100;

/** A sentence each. */
export function summaryOf(facts: Facts): readonly string[] {
  const { incidents, operatorRequests, runs, alarm, impactMs, budget, withoutWritesMs, requests, impact } =
    facts;
  const noticedMs = detectionMsOf(alarm ?? undefined, incidents);
  const titles = Map.groupBy(incidents, titleOf);
  // A full disk takes writes for as long as they fit into its files.
  const upTo = incidents.some(({ stuckMs }) => stuckMs) ? "up to " : "";
  return [
    // Only the last lease renewal of a lost primary is known, so the time is approximate.
    writesText(facts.stops, withoutWritesMs, upTo || "about "),
    ...edgesText(incidents),
    ...(impact ? impactText(impact) : []),
    ...(impact || requests === null || requests.answered === 0 ? [] : [requestsText(requests)]),
    ...(typeof impact?.budget === "number" || budget === null || impactMs === 0
      ? []
      : [
          `The outage, ${upTo}${span(impactMs)}, took ${describeBudget(budget)} of a month's error budget; commits that only waited for a standby are not counted.`,
        ]),
    ...(incidents.length === 0 ? [] : [`What changed: ${describeNames([...titles].map(timesText))}.`]),
    ...incidents.flatMap(({ isRestore, because }) =>
      isRestore ? [`${because}; its previous data was set aside, including acknowledged writes.`] : [],
    ),
    ...incidents.flatMap(({ stateLoss, to }) =>
      stateLoss
        ? [`Outside the database, ${describeStateLoss(stateLoss)} may have been lost when ${to} took over.`]
        : [],
    ),
    ...incidents.flatMap((incident) => approvalText(incident, operatorRequests)),
    ...runs.map(planText),
    ...(noticedMs === null ? [] : [`Holdfast noticed the fault within ${span(noticedMs)}.`]),
    ...(alarm === null ? [] : [acknowledgedText(alarm, facts.acknowledgedAfterMs)]),
    ...(alarm?.closedAt === null ? ["The alert is still open, so these figures may grow."] : []),
  ];
}

/** An approval can take minutes, which are part of the time without writes. */
function approvalText(
  { kind, dataStore, impactAt, chronicle }: IncidentRecord,
  operatorRequests: readonly RequestRecord[],
): readonly string[] {
  const decidedAt = impactAt + (chronicle.t3Decided ?? Number.POSITIVE_INFINITY);
  const approval = operatorRequests.find(
    (one) =>
      one.kind === "approve" && one.dataStore === dataStore && impactAt <= one.at && one.at <= decidedAt,
  );
  if (kind !== "failover" || !approval) return [];
  return [`The failover waited until ${approval.by} approved it after ${span(approval.at - impactAt)}.`];
}

function planText({ plan, by, ended }: Run): string {
  return `${by} started the plan ${plan}: ${ended === null ? "it is in progress" : ended.because}.`;
}

function writesText(stops: number, longestMs: SpanMs | null, upTo: string): string {
  if (longestMs === null) return "Writes were accepted all the time.";
  return stops > 1
    ? `Writes stopped ${stops} times, for ${upTo}${span(longestMs)} at the longest.`
    : `Writes were not accepted for ${upTo}${span(longestMs)}.`;
}

/** The primary takes writes before the clients of a late edge reach it. */
function edgesText(incidents: readonly IncidentRecord[]): readonly string[] {
  const lateMs = Math.max(
    ...incidents.map(
      ({ chronicle: { t5Writable, t6Routed } }) => (t6Routed ?? 0) - (t5Writable ?? t6Routed ?? 0),
    ),
  );
  return lateMs < noticeableMs
    ? []
    : [`The last edge confirmed the new primary up to ${span(lateMs)} after that.`];
}

function timesText([title, { length }]: readonly [string, readonly unknown[]]): string {
  return length === 1 ? title : `${title} (${length} times)`;
}

function impactText({ http, sql, budget }: Impact): readonly string[] {
  const sentences = Object.entries({ "HTTP requests": http, "SQL connections": sql }).flatMap(
    ([noun, counts]) => {
      const abandoned =
        counts.abandoned === 0 ? "" : `, including ${counts.abandoned} that clients abandoned`;
      const slow = counts.slow === 0 ? "" : `; ${counts.slow} were slow`;
      return totalIn(counts) === 0
        ? []
        : `${errorsIn(counts)} of ${totalIn(counts)} ${noun} failed${abandoned}${slow}.`;
    },
  );
  return [
    ...sentences,
    ...(budget ? [`That used ${describeBudget(budget)} of a month's error budget.`] : []),
    "Requests that reached no working edge are not counted.",
  ];
}

function requestsText({ answered, failed, held, late = 0 }: RequestCounts): string {
  const others = [
    ...(held === 0 ? [] : [`${held} were held`]),
    ...(late === 0 ? [] : [`${late} were answered late`]),
  ];
  const all = `After the alert opened, edges answered ${answered} HTTP requests, ${failed === 0 ? "none" : failed} with an error`;
  return `${[all, ...others].join("; ")}. Requests that clients abandoned, or that reached no edge, are not counted.`;
}

function acknowledgedText(alert: AlertRecord, afterMs: SpanMs | null): string {
  const [acknowledged] = acknowledgementsOf(alert);
  return acknowledged === undefined || afterMs === null
    ? "The alert was not acknowledged."
    : `${acknowledged.by} acknowledged the alert after ${span(afterMs)}.`;
}

const span = (ms: SpanMs) => describeSpan(Math.round(ms));
