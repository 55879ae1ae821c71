/** Stores the evidence of past incidents, and operators' additions, in the control store. */

import { z } from "zod";
import type { HostName } from "../../core/model/id.ts";
import type { AlertRecord } from "../../core/model/notification.ts";
import { type RequestRecord, recordKeys } from "../../core/model/record.ts";
import type {
  EvidenceRecord,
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
import type { IncidentRecord } from "../../core/review/incident.ts";
import { countsOf, difference } from "../../core/review/request-counts.ts";
import { changedReview, reviewOf } from "../../core/review/review.ts";
import { changesDuring } from "../../core/review/trends.ts";
import { createDrillRecords } from "../../features/drills/record.ts";
import type { Outcomes } from "../../features/outcomes/controller.ts";
import { readAs } from "../../host/files/read-as.ts";
import type { StoredRecord } from "../../ports/store.ts";
import { millis } from "../../runtime/routes.ts";
import { failureOf, storeTimeoutMs, updateRecord, writeUntilKnown } from "../../runtime/writes.ts";
import type { AgentParts } from "../parts.ts";
import { recordIn } from "../store/decode.ts";
import { listPast, readPast } from "./past-records.ts";
import type { RecentHistory } from "./recent-history.ts";

export interface Reviews {
  /** All known changes of primary, the newest first. Old ones have no steps. */
  incidents(): Promise<readonly IncidentRecord[]>;
  incident(id: string): Promise<IncidentRecord | null>;
  /** All known alerts, the newest first. */
  alerts(): Promise<readonly AlertRecord[]>;
  /** All regions' evidence of closed alerts, and this agent's evidence of the open one. Old evidence has no changes. */
  evidence(): Promise<readonly EvidenceRecord[]>;
  /** Resolves with null if no incident has this ID. */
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
    const impact = measure(impactPeriodOf(of, clock.wall()));
    return {
      schema: 1,
      region,
      alarm: of,
      changes: changesOf(recentHistory, of),
      requests: null,
      ...(impact && { impact }),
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

  return {
    incidents,
    incident,
    async alerts() {
      const last = alarm();
      const all = [
        ...(await evidence("evidence/", "outline")).map((one) => one.alarm),
        ...(last ? [last] : []),
      ];
      return [...new Map(all.map((one) => [one.id, one])).values()].sort((a, b) => b.openedAt - a.openedAt);
    },
    async evidence() {
      const known = await evidence("evidence/", "outline");
      const last = alarm();
      if (last === null || known.some((one) => one.alarm.id === last.id)) return known;
      return [...known, ownEvidence(last)];
    },
    async review(id, runs = []) {
      const filed = await evidence(recordKeys.evidence(id, ""), "whole");
      const last = alarm();
      // Each region files its evidence some seconds after the alert closes.
      const seen: readonly EvidenceRecord[] =
        last?.id === id && !filed.some((one) => one.region === region)
          ? [...filed, ownEvidence(last)]
          : filed;
      const during = seen[0]?.alarm;
      const found = await readPast(parts, recordKeys.review(id));
      const ids = during ? changesDuring(during, await incidents(), clock.wall()).map((one) => one.id) : [id];
      const requests = await listPast(parts, recordKeys.request(""), "outline");
      return reviewOf({
        id,
        evidence: seen,
        requests: requests.flatMap((stored) => recordIn<RequestRecord>(stored) ?? []),
        runs,
        measure,
        availabilities: topology.services.map(({ objectives }) => objectives.availability),
        incidents: (await Promise.all(ids.map(incident))).filter((one) => one !== null),
        record: readAs<ReviewRecord>(reviewRecord, found?.value ?? ""),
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
      const key = recordKeys.review(id);
      // The notes of a review that has left the store must not be replaced.
      const old = await readPast(parts, key).catch((error: Error) => error);
      if (old instanceof Error) return `the review's notes cannot be read: ${old.message}`;
      const change = (stored: StoredRecord | null) => {
        const found = stored ?? old;
        const known = readAs<ReviewRecord>(reviewRecord, found?.value ?? "");
        if (found && known === null)
          return "the review's notes cannot be read, and were not changed: a newer version may have written them";
        return (
          changedReview(known, body, by, clock.wall(), drills) ?? "there is no open action with this number"
        );
      };
      return failureOf(await updateRecord(parts, key, change, signal));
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
      const record: EvidenceRecord = {
        ...ownEvidence(now),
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

function changesOf(trail: RecentHistory, alarm: AlertRecord): EvidenceRecord["changes"] {
  const from = Math.min(alarm.openedAt - beforeMs, firstConditionAt(alarm));
  const until = alarm.closedAt ?? Number.POSITIVE_INFINITY;
  return trail.recent().changes.filter(({ at }) => from <= at && at <= until);
}
