/**
 * Computes the monthly figures of incidents and drills.
 *
 * An alert and the changes of primary during it are one incident. A planned change outside an alert is not an incident.
 */

import { describeSpan } from "../model/primitives/describe.ts";
import { percentile } from "../model/primitives/percentile.ts";
import type { DrillRecord } from "../model/review/drill.ts";
import { errorsIn, type Impact } from "../model/review/outcomes.ts";
import type { EvidenceRecord, ImpactsRecord } from "../model/review/review.ts";
import type { DurationStats, TrendMonth, TrendsView } from "../model/review/trends.ts";
import type { SpanMs, WallMs } from "../model/time.ts";
import { acknowledgementsOf, firstConditionAt, timesOf } from "./alert.ts";
import { changePeriodOf, impactIn, mostComplete, noImpacts } from "./impacts.ts";
import { type IncidentRecord, incidentDurations } from "./incident.ts";
import type { Period } from "./outcomes/ledger.ts";
import { affectsCustomers } from "./verdict.ts";

/** A failover this shortly before an alert belongs to it. */
const beforeAlertMs: SpanMs = 60_000;
const monthsMax = 12;
/** A month of 30 days, as error budgets are counted. */
const monthMs: SpanMs = 30 * 86_400_000;

export interface TrendFacts {
  readonly incidents: readonly IncidentRecord[];
  readonly evidence: readonly EvidenceRecord[];
  readonly drills: readonly DrillRecord[];
  /** Of all services. */
  readonly availabilities: readonly number[];
  readonly impacts?: ImpactsRecord;
  readonly measure?: (period: Period) => Impact | null;
  /** The share of the error budget that failed requests used. Where none were measured, the duration of outages counts. */
  readonly measureBudget?: (isSelected: (day: WallMs) => boolean) => number | null;
  readonly now: WallMs;
  /** `2026-12` */
  readonly monthOf: (at: WallMs) => string;
}

interface Incident {
  readonly at: WallMs;
  readonly detectedMs: SpanMs | null;
  readonly acknowledgedMs: SpanMs | null;
  readonly recoveredMs: SpanMs | null;
  readonly hurtMs: SpanMs;
  readonly failedRequests: number;
}

export function trendsOf(facts: TrendFacts): TrendsView {
  const { drills, availabilities, now, monthOf } = facts;
  const availability = availabilities.length === 0 ? null : Math.max(...availabilities);
  const incidents = incidentsOf(facts);
  const months = monthsUntil(now, [...incidents, ...drills].map(({ at }) => at).sort(ascending)[0], monthOf);
  return {
    availability,
    months: months.map((month): TrendMonth => {
      const ours = incidents.filter(({ at }) => monthOf(at) === month);
      const conclusive = drills.filter(({ at, outcome }) => monthOf(at) === month && outcome !== "unproven");
      const impactMs = ours.reduce((sum, incident) => sum + incident.hurtMs, 0);
      return {
        month,
        incidents: {
          count: ours.length,
          detected: spreadOf(ours.map(({ detectedMs }) => detectedMs)),
          acknowledged: spreadOf(ours.map(({ acknowledgedMs }) => acknowledgedMs)),
          recovered: spreadOf(ours.map(({ recoveredMs }) => recoveredMs)),
          failedRequests: ours.reduce((sum, { failedRequests }) => sum + failedRequests, 0),
          hurtMs: impactMs,
          budget:
            facts.measureBudget?.((day) => monthOf(day) === month) ?? budgetUsed(impactMs, availabilities),
        },
        drills: {
          count: conclusive.length,
          missed: conclusive.filter(({ outcome }) => outcome === "missed").length,
          detected: spreadOf(conclusive.map(({ detectedMs }) => detectedMs)),
          recovered: spreadOf(conclusive.map(({ recoveredMs }) => recoveredMs)),
        },
      };
    }),
  };
}

/** Returns the share of a month's error budget at the strictest objective, or null if there is no budget, as at 100 %. */
export function budgetUsed(impactMs: SpanMs, availabilities: readonly number[]): number | null {
  const strictest = Math.max(...availabilities);
  return availabilities.length === 0 || strictest >= 1 ? null : impactMs / ((1 - strictest) * monthMs);
}

/** Every agent has filed its own measurement. */
export function recordedImpact(evidence: readonly EvidenceRecord[]): Impact | undefined {
  return mostComplete(evidence.map(({ impact }) => impact));
}

/** The total time for which users were affected. Overlapping outages count once. */
export function impactMsOf(
  alert: EvidenceRecord["alarm"] | undefined,
  changes: readonly IncidentRecord[],
  now: WallMs,
): SpanMs {
  const times = [
    ...changes.map(({ impactAt, chronicle }) => [impactAt, impactAt + (chronicle.t5Writable ?? 0)] as const),
    ...Object.entries(alert?.conditions ?? {}).flatMap(([key, one]) =>
      affectsCustomers(key) ? timesOf(one, now) : [],
    ),
  ];
  let [sum, counted] = [0, Number.NEGATIVE_INFINITY];
  for (const [from, to] of times.toSorted(([a], [b]) => a - b)) {
    sum += Math.max(0, to - Math.max(from, counted));
    counted = Math.max(counted, to);
  }
  return sum;
}

/** The changes of primary that belong to an alert. A failover before it does not, if a planned change came between the two. */
export function changesDuring(
  alert: EvidenceRecord["alarm"],
  incidents: readonly IncidentRecord[],
  now: WallMs,
): readonly IncidentRecord[] {
  const beganAt = firstConditionAt(alert);
  const endOf = ({ impactAt, chronicle }: IncidentRecord) => impactAt + (chronicle.t5Writable ?? 0);
  const planned = incidents.filter((one) => one.kind !== "failover" && endOf(one) < beganAt);
  const earliest = Math.min(beganAt, alert.openedAt - beforeAlertMs);
  return incidents.filter((one) => {
    if (endOf(one) < earliest || (alert.closedAt ?? now) < one.impactAt) return false;
    const isFollowed = planned.some(
      ({ dataStore, impactAt }) => dataStore === one.dataStore && one.impactAt < impactAt,
    );
    const from = one.kind === "failover" && !isFollowed ? alert.openedAt - beforeAlertMs : beganAt;
    return from <= endOf(one);
  });
}

/** Returns, by the ID of each change of primary, the alert whose review includes it. `alerts` are sorted newest first. */
export function alertsOfChanges(
  alerts: readonly EvidenceRecord["alarm"][],
  incidents: readonly IncidentRecord[],
  now: WallMs,
): ReadonlyMap<string, string> {
  const changes = incidents.filter(({ kind }) => kind !== "bootstrap");
  return new Map(
    alerts.flatMap((alert) => changesDuring(alert, changes, now).map(({ id }) => [id, alert.id])),
  );
}

/** The longest time until the fault behind a failover was noticed. Where the agent that took over does not know it, the alert does. */
export function detectionMsOf(
  alert: EvidenceRecord["alarm"] | undefined,
  changes: readonly IncidentRecord[],
): SpanMs | null {
  const signs = Object.values(alert?.conditions ?? {}).flatMap((one) =>
    timesOf(one, 0).map(([from]) => from),
  );
  return most(
    changes
      .filter(({ kind }) => kind === "failover")
      .map(({ impactAt, chronicle }) => {
        const after = signs
          .map((at) => at - impactAt)
          .filter((ms) => 0 <= ms && ms <= (chronicle.t3Decided ?? 0));
        return incidentDurations(chronicle).ttdMs ?? (after.length === 0 ? null : Math.min(...after));
      }),
  );
}

function incidentsOf({
  incidents,
  evidence,
  impacts = noImpacts,
  measure,
  now,
}: TrendFacts): readonly Incident[] {
  const failovers = incidents.filter(({ kind }) => kind === "failover");
  const alerts = new Map(evidence.map(({ alarm }) => [alarm.id, alarm]));
  const during = (alert: EvidenceRecord["alarm"]) =>
    changesDuring(alert, incidents, now).filter(({ kind }) => kind !== "bootstrap");
  const alerted = [...alerts.values()].map((alert): Incident => {
    const changes = during(alert);
    const impacting = Object.entries(alert.conditions).filter(([key]) => affectsCustomers(key));
    const at = Math.min(firstConditionAt(alert), ...changes.map(({ impactAt }) => impactAt));
    const ends = impacting.flatMap(([, one]) => timesOf(one, now)).map(([from, to]) => to - from);
    const times = changes.map(({ chronicle }) => incidentDurations(chronicle));
    const failed = evidence.filter((one) => one.alarm.id === alert.id);
    const impact = mostComplete([recordedImpact(failed), impactIn(impacts, alert.id)]);
    const [acknowledged] = acknowledgementsOf(alert);
    return {
      at,
      detectedMs: detectionMsOf(alert, changes),
      acknowledgedMs: acknowledged ? acknowledged.at - at : null,
      recoveredMs: most([...times.map(({ writableMs }) => writableMs), ...ends]),
      hurtMs: impactMsOf(alert, changes, now),
      failedRequests: impact
        ? errorsIn(impact.http)
        : failed.reduce((sum, { requests }) => sum + (requests?.failed ?? 0), 0),
    };
  });
  const known = new Set([...alerts.values()].flatMap((alert) => during(alert).map(({ id }) => id)));
  const unalerted = failovers
    .filter(({ id }) => !known.has(id))
    .map((failover): Incident => {
      const { id, impactAt, chronicle } = failover;
      const { ttdMs, writableMs } = incidentDurations(chronicle);
      const impactMs = writableMs ?? 0;
      const impact = impactIn(impacts, id) ?? measure?.(changePeriodOf(failover));
      const failedRequests = impact ? errorsIn(impact.http) : 0;
      return {
        at: impactAt,
        detectedMs: ttdMs,
        recoveredMs: writableMs,
        acknowledgedMs: null,
        hurtMs: impactMs,
        failedRequests,
      };
    });
  return [...alerted, ...unalerted];
}

function most(values: readonly (SpanMs | null)[]): SpanMs | null {
  const known = values.filter((value) => value !== null);
  return known.length === 0 ? null : Math.max(...known);
}

function spreadOf(values: readonly (SpanMs | null)[]): DurationStats | null {
  const sorted = values.filter((value) => value !== null).sort(ascending);
  const medianMs = percentile(sorted, 0.5);
  if (medianMs === null) return null;
  return { of: sorted.length, medianMs, worstMs: sorted.at(-1) ?? medianMs };
}

const ascending = (a: number, b: number) => a - b;

/** The newest first, back to the month of `first`. */
function monthsUntil(
  now: WallMs,
  first: WallMs | undefined,
  monthOf: TrendFacts["monthOf"],
): readonly string[] {
  if (first === undefined) return [];
  const months: string[] = [];
  // Steps of less than the shortest month miss none.
  for (let at = now; months.length < monthsMax; at -= 27 * 86_400_000) {
    const month = monthOf(Math.max(at, Math.min(first, now)));
    if (months.at(-1) !== month) months.push(month);
    if (at <= first) break;
  }
  return months;
}

/** "1.6 s", "1.6 s and 4 s", "1.6 s, at worst 4 s of 7": as much as so few values can say. */
export function describeSpread(spread: DurationStats | null): string {
  if (spread === null) return "";
  const { of, medianMs, worstMs } = spread;
  const median = describeSpan(Math.round(medianMs));
  const worst = describeSpan(Math.round(worstMs));
  if (of === 1) return median;
  return of === 2 ? `${median} and ${worst}` : `${median}, at worst ${worst}`;
}

/** "0.4 %" */
export function describeBudget(budget: number | null): string {
  if (budget === null) return "";
  const percent = budget * 100;
  return percent === 0 ? "0 %" : percent < 0.1 ? "< 0.1 %" : `${Number(percent.toPrecision(2))} %`;
}
