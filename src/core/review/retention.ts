/**
 * Decides which records of past events leave the control store, which every agent loads and every recovery copies.
 *
 * - PAST-1. The store keeps the newest records of each kind, and those that a decision or a forecast still reads.
 * - PAST-2. A record is deleted only once the audit log has its exact text. Lists, reviews and trends read both.
 * - PAST-4. A copy that is made only now says nothing about the versions, the objectives or the end of its event.
 */
import { splitKey } from "../model/record.ts";
import type { ReviewRecord } from "../model/review/review.ts";
import type { SpanMs, WallMs } from "../model/time.ts";
import type { Topology } from "../model/topology.ts";
import {
  crashesIn,
  type IncidentRecord,
  plannedMovesIn,
  recoveryWithoutApprovalMs,
  regionLossesIn,
  silencesIn,
} from "./incident.ts";
import { recentMax } from "./proofs.ts";

/** PAST-1 */
export const retained = { incidents: 20, alerts: 10, reviews: 20, requests: 50 } as const;

/** A request's ID prevents a second execution for at least this long, and FAILBACK-3 counts a day's requests. */
const requestMs: SpanMs = 25 * 3_600_000;
const finalStatuses = ["succeeded", "refused", "failed", "unknown"];

interface Keyed<R> {
  readonly key: string;
  readonly record: R;
}

export interface RetentionFacts {
  readonly topology: Pick<Topology, "profile" | "dataStores">;
  readonly incidents: readonly Keyed<IncidentRecord>[];
  /** The keys of all evidence. */
  readonly evidence: readonly string[];
  readonly reviews: readonly Keyed<Pick<ReviewRecord, "notes" | "actions" | "roles">>[];
  /** `status` is as stored, so that a value of a newer version is not taken for a final one. */
  readonly requests: readonly Keyed<{ readonly at: WallMs; readonly status: string }>[];
  /** The IDs of the requests that a lease refers to. */
  readonly leaseRequests: readonly string[];
  readonly now: WallMs;
}

/** Returns the keys of the records that may leave the control store. */
export function expiredKeys(facts: RetentionFacts): readonly string[] {
  return [
    ...expiredIncidents(facts),
    ...expiredEvidence(facts),
    ...expiredReviews(facts),
    ...expiredRequests(facts),
  ];
}

function expiredIncidents({ topology, incidents }: RetentionFacts): readonly string[] {
  const all = incidents.map(({ record }) => record).sort((a, b) => b.impactAt - a.impactAt);
  const needed = topology.dataStores.flatMap(({ name }) => {
    const own = all.filter(({ dataStore }) => dataStore === name);
    const samples = [regionLossesIn(own, topology), crashesIn(own, topology), plannedMovesIn(own)];
    const isMeasured = (one: IncidentRecord) => recoveryWithoutApprovalMs(one) !== null;
    // Readiness asks when the primary last left and reached each member, and when each member was last lost.
    const routes = [own, silencesIn(own, topology)].flatMap((some) => [
      ...Map.groupBy(some, ({ from, to }) => `${from} ${to}`).values(),
    ]);
    return [
      ...samples.flatMap((some) => some.filter(isMeasured).slice(0, recentMax)),
      ...[...samples, ...routes].flatMap((some) => some.slice(0, 1)),
      // The status shows the last change, even if its host's clock was far behind.
      ...own.toSorted((a, b) => b.epoch - a.epoch).slice(0, 1),
    ];
  });
  const kept = new Set([...all.slice(0, retained.incidents), ...needed]);
  return incidents.filter(({ record }) => !kept.has(record)).map(({ key }) => key);
}

function expiredEvidence({ evidence }: RetentionFacts): readonly string[] {
  // An alert's ID begins with its time, so the oldest come first.
  const byAlert = Map.groupBy(evidence.toSorted(), (key) => key.split("/")[1] ?? "");
  return [...byAlert.values()].slice(0, -retained.alerts).flat();
}

function expiredReviews({ reviews }: RetentionFacts): readonly string[] {
  return reviews
    .filter(({ record }) => record.actions.every(({ done }) => done !== null))
    .map(({ key, record: { notes, actions, roles = [] } }) => {
      const changes = [...notes, ...roles, ...actions.flatMap(({ done }) => done ?? [])];
      return { key, changedAt: Math.max(0, ...changes.map(({ at }) => at)) };
    })
    .sort((a, b) => b.changedAt - a.changedAt)
    .slice(retained.reviews)
    .map(({ key }) => key);
}

function expiredRequests({ requests, leaseRequests, now }: RetentionFacts): readonly string[] {
  return requests
    .toSorted((a, b) => b.record.at - a.record.at)
    .slice(retained.requests)
    .filter(({ record }) => finalStatuses.includes(record.status) && record.at + requestMs < now)
    .map(({ key }) => key)
    .filter((key) => !leaseRequests.includes(splitKey(key)[1]));
}
