/** Stores the evidence of past incidents, and operators' additions, in the control store. */

import { z } from "zod";
import type { HostName } from "../../core/model/id.ts";
import type { AlertRecord } from "../../core/model/notification.ts";
import { type RequestRecord, recordKeys } from "../../core/model/record.ts";
import type {
  EvidenceRecord,
  ImpactsRecord,
  OpenAction,
  RequestCounts,
  ReviewBody,
  ReviewRecord,
  ReviewView,
} from "../../core/model/review/review.ts";
import type { Run } from "../../core/model/run.ts";
import type { Topology } from "../../core/model/topology.ts";
import { votersOf } from "../../core/model/voters.ts";
import { openActionsOf } from "../../core/review/actions.ts";
import { firstConditionAt, impactPeriodOf } from "../../core/review/alert.ts";
import { changedReview, emptyReview, entriesOf } from "../../core/review/entries.ts";
import { impactIn } from "../../core/review/impacts.ts";
import type { IncidentRecord } from "../../core/review/incident.ts";
import { countsOf, difference } from "../../core/review/request-counts.ts";
import { reviewOf } from "../../core/review/review.ts";
import { alertsOfChanges } from "../../core/review/trends.ts";
import { createDrillRecords } from "../../features/drills/record.ts";
import type { Outcomes } from "../../features/outcomes/controller.ts";
import { nameOf } from "../../features/plans/decisions/omissions.ts";
import { readAs } from "../../host/files/read-as.ts";
import type { StoredRecord } from "../../ports/store.ts";
import { millis } from "../../runtime/routes.ts";
import { failureOf, storeTimeoutMs, updateRecord, writeUntilKnown } from "../../runtime/writes.ts";
import type { AgentParts } from "../parts.ts";
import { recordIn } from "../store/decode.ts";
import { listPast, readPast } from "./past-records.ts";
import type { RecentHistory } from "./recent-history.ts";
import { readImpacts } from "./shared-impacts.ts";

export interface Reviews {
  /** All known changes of primary, the newest first. Old ones have no steps. */
  incidents(): Promise<readonly IncidentRecord[]>;
  incident(id: string): Promise<IncidentRecord | null>;
  /** All known alerts, the newest first. */
  alerts(): Promise<readonly AlertRecord[]>;
  /** All regions' evidence of closed alerts, and this agent's evidence of the open one. Old evidence has no changes. */
  evidence(): Promise<readonly EvidenceRecord[]>;
  impacts(): Promise<ImpactsRecord>;
  /** A change of primary during an alert has that alert's review. Resolves with null if no incident has this ID. */
  review(id: string, runs?: readonly Run[]): Promise<ReviewView | null>;
  /** The open actions of all reviews. */
  actions(): Promise<readonly OpenAction[]>;
  /** Resolves with an error message, or with an empty string once the change is stored. */
  change(id: string, body: ReviewBody, by: string, signal: AbortSignal): Promise<string>;
  /** Collects this region's evidence of the current alert, and files it when the alert closes. */
  collect(): Promise<void>;
}

interface Options {
  readonly topology: Topology;
  readonly region: HostName;
  readonly parts: Pick<AgentParts, "store" | "clock" | "planes" | "log" | "kept">;
  readonly recentHistory: RecentHistory;
  readonly measure: Outcomes["impact"];
  /** The latest alert, open or closed. */
  readonly alarm: () => AlertRecord | null;
}

const changesMax = 100;
/** Events this shortly before an alert belong to its evidence. */
const beforeMs = 60_000;
/** Requests of an alert that was over long ago were not counted here. */
const freshMs = 600_000;

const evidenceRecord = z.looseObject({
  schema: z.literal(1),
  alarm: z.looseObject({ openedAt: z.number() }),
});
export const reviewRecord = z.looseObject({
  schema: z.literal(1),
  notes: z.array(z.looseObject({ at: millis, by: z.string(), text: z.string() })),
  actions: z.array(
    z.looseObject({
      number: z.int(),
      text: z.string(),
      owner: z.string(),
      due: z.string(),
      by: z.string(),
      at: millis,
      done: z
        .looseObject({ at: millis, by: z.string(), how: z.string(), verifiedBy: z.string().optional() })
        .nullable(),
    }),
  ),
  roles: z
    .array(z.looseObject({ role: z.string(), person: z.string(), by: z.string(), at: millis }))
    .optional(),
  requests: z.array(z.string()).optional(),
});

export function createReviews({ topology, region, parts, recentHistory, measure, alarm }: Options): Reviews {
  const { store, clock, planes } = parts;
  let counting: {
    readonly alarm: string;
    readonly counts: RequestCounts | null;
    readonly changes: Set<EvidenceRecord["changes"][number]>;
  } | null = null;
  let written = "";

  const ownEvidence = (of: AlertRecord): EvidenceRecord => {
    return {
      schema: 1,
      region,
      alarm: of,
      changes: changesOf(recentHistory, of),
      requests: null,
    };
  };

  const evidence = async (prefix: string, detail: "whole" | "outline") =>
    (await listPast(parts, prefix, detail)).flatMap(
      ({ value }) => readAs<EvidenceRecord>(evidenceRecord, value) ?? [],
    );

  const incidents = async () =>
    (await listPast(parts, recordKeys.incident(""), "outline"))
      .flatMap((stored) => recordIn<IncidentRecord>(stored) ?? [])
      .sort((a, b) => b.impactAt - a.impactAt);

  const incident = async (id: string) => {
    const key = recordKeys.incident(id);
    // Operators also look at incidents while the control store is down.
    const found = await readPast(parts, key).catch(
      async (error: unknown) => (await parts.kept?.get(key)) ?? Promise.reject(error),
    );
    return recordIn<IncidentRecord>(found);
  };

  const alerts = async () => {
    const last = alarm();
    const all = [
      ...(await evidence("evidence/", "outline")).map((one) => one.alarm),
      ...(last ? [last] : []),
    ];
    return [...new Map(all.map((one) => [one.id, one])).values()].sort((a, b) => b.openedAt - a.openedAt);
  };

  /** The IDs of the outage to which `id` belongs: first that of its review, then those of its changes of primary. */
  const idsOf = async (id: string): Promise<readonly [string, ...string[]]> => {
    const alertOf = alertsOfChanges(await alerts(), await incidents(), clock.wall());
    const reviewId = alertOf.get(id) ?? id;
    return [reviewId, ...[...alertOf].flatMap(([change, alert]) => (alert === reviewId ? [change] : []))];
  };

  const readRecords = async (ids: readonly string[]) => {
    const stored = await Promise.all(ids.map((id) => readPast(parts, recordKeys.review(id))));
    return ids.map((id, index) => {
      const found = stored[index] ?? null;
      return { id, found, record: readAs<ReviewRecord>(reviewRecord, found?.value ?? "") ?? emptyReview };
    });
  };

  return {
    incidents,
    incident,
    alerts,
    impacts: () => readImpacts(parts),
    async evidence() {
      const known = await evidence("evidence/", "outline");
      const last = alarm();
      if (last === null || known.some((one) => one.alarm.id === last.id)) return known;
      return [...known, ownEvidence(last)];
    },
    async review(requested, runs = []) {
      const ids = await idsOf(requested);
      const [id] = ids;
      const filed = await evidence(recordKeys.evidence(id, ""), "whole");
      const last = alarm();
      const requests = await listPast(parts, recordKeys.request(""), "outline");
      const records = await readRecords(ids);
      return reviewOf({
        id,
        evidence: filed,
        // Each region files its evidence some seconds after the alert closes.
        unfiled: last?.id === id && filed.length === 0 ? ownEvidence(last) : undefined,
        impact: impactIn(await readImpacts(parts), id),
        requests: requests.flatMap((stored) => recordIn<RequestRecord>(stored) ?? []),
        runs: runs.map(withStepTexts),
        measure,
        availabilities: topology.services.map(({ objectives }) => objectives.availability),
        incidents: (await Promise.all(ids.map(incident))).filter((one) => one !== null),
        record: entriesOf(id, new Map(records.map((one) => [one.id, one.record]))),
        regions: votersOf(topology),
        now: clock.wall(),
      });
    },
    async actions() {
      const prefix = recordKeys.review("");
      const { records } = await store.list(prefix, clock.timeout(storeTimeoutMs));
      const reviews = records.map(
        ({ key, value }) =>
          [key.slice(prefix.length), readAs<ReviewRecord>(reviewRecord, value) ?? { actions: [] }] as const,
      );
      return openActionsOf(
        new Map<string, Pick<ReviewRecord, "actions">>(reviews),
        new Date(clock.wall()).toISOString().slice(0, 10),
      );
    },
    async change(id, body, by, signal) {
      const drills = body.add === "done" ? await createDrillRecords(parts).all() : [];
      // The notes of a review that has left the store must not be replaced.
      const records = await idsOf(id)
        .then(readRecords)
        .catch((error: Error) => error);
      if (records instanceof Error) return `the review's notes cannot be read: ${records.message}`;
      const numbersIn = ({ record }: (typeof records)[number]) => record.actions.map(({ number }) => number);
      // Reviews that 0.9.0 kept apart may use the same number. The requested ID then decides.
      const holders = records.filter((one) => body.add === "done" && numbersIn(one).includes(body.number));
      const target =
        holders.find((one) => one.id === id) ?? holders[0] ?? records.find((one) => one.id === id);
      const lastNumber = Math.max(0, ...records.flatMap(numbersIn));
      const change = (stored: StoredRecord | null) => {
        const found = stored ?? target?.found;
        const known = found ? readAs<ReviewRecord>(reviewRecord, found.value) : emptyReview;
        if (known === null)
          return "the review's notes cannot be read, and were not changed: a newer version may have written them";
        return changedReview(known, body, { by, at: clock.wall(), drills, lastNumber });
      };
      return failureOf(await updateRecord(parts, recordKeys.review(target?.id ?? id), change, signal));
    },
    async collect() {
      const now = alarm();
      if (now === null || now.id === written) return;
      if (counting?.alarm !== now.id) {
        const isFresh = clock.wall() - now.openedAt < freshMs && now.closedAt === null;
        const counts = isFresh ? countsOf(await planes.view(clock.timeout(storeTimeoutMs))) : null;
        counting = { alarm: now.id, counts, changes: new Set() };
      }
      // An alert may last longer than the recent history.
      for (const change of changesOf(recentHistory, now))
        if (counting.changes.size < changesMax) counting.changes.add(change);
      if (now.closedAt === null) return;
      // This agent was down throughout the alert, and has no evidence.
      if (recentHistory.recent().since > now.closedAt) {
        written = now.id;
        return;
      }
      const impact = measure(impactPeriodOf(now, clock.wall()));
      const record: EvidenceRecord = {
        ...ownEvidence(now),
        ...(impact && { impact }),
        changes: [...counting.changes],
        requests:
          counting.counts &&
          difference(counting.counts, countsOf(await planes.view(clock.timeout(storeTimeoutMs)))),
      };
      const key = recordKeys.evidence(now.id, region);
      const outcome = await writeUntilKnown(parts, key, 0, JSON.stringify(record));
      // A conflict: it was written before this agent started again.
      if (outcome.kind !== "unknown") written = now.id;
    },
  };
}

/** A reader of the timeline knows a step by its description, and not by its ID. */
function withStepTexts(run: Run): Run {
  const textOf = (id: string) => {
    const step = run.steps.find((one) => one.id === id);
    return step ? nameOf(step, run) : id;
  };
  return { ...run, answers: run.answers.map((one) => ({ ...one, step: textOf(one.step) })) };
}

function changesOf(trail: RecentHistory, alarm: AlertRecord): EvidenceRecord["changes"] {
  const from = Math.min(alarm.openedAt - beforeMs, firstConditionAt(alarm));
  const until = alarm.closedAt ?? Number.POSITIVE_INFINITY;
  return trail.recent().changes.filter(({ at }) => from <= at && at <= until);
}
