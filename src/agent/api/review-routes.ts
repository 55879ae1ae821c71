/**
 * Routes for history and forecasts: recent status, incident reviews, drills, monthly trends and readiness.
 */

import { z } from "zod";
import { drillRecord } from "../../features/drills/record.ts";
import {
  idempotencyKey,
  millis,
  openEnum,
  readRoute,
  text,
  wholeNumber,
  writeRoute,
} from "../../runtime/routes.ts";
import { reviewRecord } from "../history/reviews.ts";
import { drillBodySchema, reviewBodySchema, settleBodySchema, settleVersionBodySchema } from "./schema.ts";

const urgency = openEnum("page", "look", "note");

const recentResponse = z.looseObject({
  since: millis.describe("when the agent began to record, as Unix time"),
  changes: z
    .array(
      z.looseObject({ at: millis, kind: openEnum("began", "ended", "happened"), key: text, urgency, text }),
    )
    .describe("the oldest first"),
  samples: z.array(
    z.looseObject({
      at: millis,
      stores: z.record(
        text,
        z.looseObject({
          epoch: wholeNumber,
          primary: text.nullable(),
          behind: z
            .record(text, z.looseObject({ bytes: z.number().nullable(), replayMs: millis }))
            .describe("standby -> how far it is behind the primary"),
        }),
      ),
    }),
  ),
});

const checksResponse = z.looseObject({
  checks: z.array(
    z.looseObject({
      kind: openEnum("journey", "dependency"),
      service: text,
      name: text,
      slots: z
        .array(z.looseObject({ at: millis, runs: wholeNumber, failed: wholeNumber, slowestMs: millis }))
        .describe("five-minute intervals, oldest first"),
    }),
  ),
});

const outlookResponse = z.looseObject({
  regions: z.array(
    z.looseObject({
      region: text,
      severity: openEnum("fine", "pause", "worse", "down", "gone"),
      writesWithinMs: millis
        .nullable()
        .describe("worst-case write pause; null: writes continue, or do not resume without an operator"),
      effects: z.array(text),
      needsApproval: z.literal(true).optional().describe("the failover would only wait for an approval"),
    }),
  ),
});

const reviewResponse = z.looseObject({
  id: text,
  title: text,
  summary: z.array(text).optional().describe("one sentence per item"),
  beganAt: millis,
  endedAt: millis.nullable(),
  acknowledgedAfterMs: millis.nullable(),
  acknowledgedBy: text,
  withoutWritesMs: millis.nullable().describe("the longest write outage among all changes of primary"),
  requests: z
    .looseObject({
      answered: wholeNumber,
      failed: wholeNumber,
      held: wholeNumber,
      late: wholeNumber.optional(),
    })
    .nullable(),
  timeline: z.array(
    z.looseObject({ at: millis, text, kind: openEnum("began", "ended", "happened"), seenBy: z.array(text) }),
  ),
  silent: z.array(text).describe("regions that have filed no report"),
  notes: reviewRecord.shape.notes,
  actions: z.array(
    reviewRecord.shape.actions.element.extend({
      incident: text
        .optional()
        .describe("the ID under which the action is stored, if it is not the review's"),
    }),
  ),
  roles: reviewRecord.shape.roles.describe("the current holder of each incident role"),
});

const nullableMillis = millis.nullable();

const row = z
  .record(text, text.nullable())
  .nullable()
  .describe("column -> value in PostgreSQL's text format; null: the row was deleted");
const lostVersionsResponse = z.array(
  z.looseObject({
    id: text,
    dataStore: text,
    table: text,
    key: z.array(text),
    values: row,
    instead: row,
    from: text,
    at: millis,
    winner: text,
    rule: text,
    settled: text,
  }),
);

const drillsResponse = z.array(drillRecord.extend({ schema: wholeNumber }));

const durationSummary = z.looseObject({ of: wholeNumber, medianMs: millis, worstMs: millis }).nullable();

const trendsResponse = z.looseObject({
  availability: z
    .number()
    .nullable()
    .describe("availability objective of the strictest service, which defines the error budget"),
  months: z
    .array(
      z.looseObject({
        month: text.describe("2026-12, in UTC"),
        incidents: z.looseObject({
          count: wholeNumber,
          detected: durationSummary,
          acknowledged: durationSummary,
          recovered: durationSummary,
          failedRequests: wholeNumber,
          hurtMs: millis.describe("total duration of customer impact"),
          budget: z
            .number()
            .nullable()
            .describe(
              "share of the error budget that was used: by failed requests, or by time if none were measured",
            ),
        }),
        drills: z.looseObject({
          count: wholeNumber,
          missed: wholeNumber,
          detected: durationSummary,
          recovered: durationSummary,
        }),
      }),
    )
    .describe("the newest first"),
});

const grade = openEnum("proven", "unproven", "weak", "down");

export const readinessResponse = z.looseObject({
  at: millis.describe("time of the assessment, as Unix time"),
  grade: grade.describe("the lowest grade of all findings"),
  forecasts: z
    .array(
      z.looseObject({
        key: text.describe("region/eu-west, power/grid-north, crash/orders-db, control-store"),
        grade,
        text,
        pauseMs: nullableMillis.describe(
          "how long writes would pause; null: until an operator acts, or not known",
        ),
        measured: wholeNumber.describe(
          "number of changes of primary behind this median; 0: the value is computed",
        ),
        backlog: z
          .object({ requests: z.number(), isHeld: z.boolean(), lastsMs: z.number().nullable() })
          .optional()
          .describe(
            "the requests that would wait at the peak, and how long they take to clear; null: no spare capacity is known",
          ),
        loadRps: z.number().nullable().describe("requests a second that the other regions would get"),
        load: z
          .number()
          .nullable()
          .describe("that request rate, as a share of the highest rate that those regions have served"),
        provenAt: nullableMillis,
        drill: z
          .looseObject({ id: text, at: millis, isSimulated: z.boolean() })
          .optional()
          .describe("the last drill of this failure; a real one is preferred"),
      }),
    )
    .describe("the predicted impact of each failure"),
  findings: z
    .array(z.looseObject({ key: text, grade, text, advice: text }))
    .describe("findings that lower the grade, each with its fix; current problems first, then by severity"),
  assumptions: z
    .array(z.looseObject({ what: text, says: text, is: text, holds: z.boolean(), advice: text }))
    .describe("the topology's assumptions, and the measured values"),
  standbys: z
    .array(
      z.looseObject({
        region: text,
        mode: openEnum("active", "hot", "warm", "pilot-light", "archive", "witness"),
        pricePerMonth: z.number().nullable(),
        servesAfterMs: nullableMillis.describe(
          "time until this region serves after the loss of the primary's region; null: not measured",
        ),
        provenAt: nullableMillis,
        text,
      }),
    )
    .describe("the standby mode of each region"),
  unprotected: z
    .array(z.looseObject({ key: text, text, advice: text }))
    .optional()
    .describe("state that Holdfast neither replicates nor observes, and that no grade covers"),
  sharedSuppliers: z
    .array(
      z.looseObject({
        kind: text.describe("resolver, gateway, time-server, archive or dependency"),
        name: text,
        regions: z.array(text),
        soleFor: z.array(text).describe("the regions with a host that has no alternative"),
        text,
      }),
    )
    .optional()
    .describe("what several regions rely on, although no failure domain declares it"),
  savings: z
    .array(z.looseObject({ key: text, text, advice: text }))
    .optional()
    .describe("what a setting would save"),
  basis: z
    .looseObject({ version: text, topology: text, peakRps: z.number(), bytes: z.number() })
    .describe(
      "basis of the assessment: the topology's digest, last week's peak load, and the total data size",
    ),
});

export const reviewRoutes = {
  recent: {
    ...readRoute,
    path: "/v1/recent",
    responseSchema: recentResponse,
    summary: "Status history of the last hour, as recorded by this agent",
    answers: { 200: "a RecentView" },
  },
  outlook: {
    ...readRoute,
    path: "/v1/outlook",
    responseSchema: outlookResponse,
    summary: "What would happen if a region died now, for each region",
    answers: { 200: "an OutlookView" },
  },
  checks: {
    ...readRoute,
    path: "/v1/checks",
    responseSchema: checksResponse,
    summary: "Results of synthetic checks and dependency checks in this region over the last day",
    answers: { 200: "a ChecksView" },
  },
  review: {
    ...readRoute,
    path: "/v1/reviews/:id",
    responseSchema: reviewResponse,
    summary: "An alert or a change of primary with the evidence of all regions, notes and actions",
    answers: { 200: "a ReviewView", 404: "no incident has this id" },
  },
  actions: {
    ...readRoute,
    path: "/v1/actions",
    responseSchema: z.array(
      reviewRecord.shape.actions.element.extend({ incident: text, isOverdue: z.boolean() }),
    ),
    summary: "The open actions of all reviews, by due date",
    answers: { 200: "an array of OpenActions" },
  },
  changeReview: {
    ...writeRoute,
    path: "/v1/reviews/:id",
    responseSchema: null,
    summary: "Add a note or an action to a review, mark an action as done, or assign a role",
    needs: ["review"],
    requestSchema: reviewBodySchema,
    reads: [idempotencyKey("the entry is added")],
    answers: {
      204: "accepted",
      409: "the change was refused; the response gives the reason",
      422: "the body is not a valid change to a review",
    },
  },
  lostVersions: {
    ...readRoute,
    path: "/v1/lost-versions",
    responseSchema: lostVersionsResponse,
    summary: "Row versions that lost a replication conflict and are stored in this region",
    // The response contains customer data.
    needs: ["review"],
    answers: { 200: "an array of LostVersions" },
  },
  settleVersion: {
    ...writeRoute,
    path: "/v1/lost-versions/:id",
    responseSchema: null,
    summary: "Resolve a conflict: restore the losing row version, or keep the current row",
    needs: ["review"],
    requestSchema: settleVersionBodySchema,
    answers: {
      204: "done",
      409: "the conflict was not resolved; the response gives the reason",
      422: "the body is not a valid decision",
    },
  },
  settle: {
    ...writeRoute,
    path: "/v1/losses/:id",
    responseSchema: null,
    summary: "Settle a loss of writes: status and notifications no longer report it",
    needs: ["review"],
    requestSchema: settleBodySchema,
    answers: {
      204: "settled",
      409: "the change was refused; the response gives the reason",
      422: "the reason is missing",
    },
  },
  drills: {
    ...readRoute,
    path: "/v1/drills",
    responseSchema: drillsResponse,
    summary: "Recorded drills, the newest first",
    answers: { 200: "an array of DrillRecords" },
  },
  fileDrill: {
    ...writeRoute,
    path: "/v1/drills",
    responseSchema: null,
    summary: "Record a drill, so that all regions know when this failure was tested",
    needs: ["review"],
    requestSchema: drillBodySchema,
    answers: {
      204: "the drill is recorded; duplicates are ignored",
      409: "the change was refused; the response gives the reason",
      422: "the body is not a valid drill record",
    },
  },
  readiness: {
    ...readRoute,
    path: "/v1/readiness",
    responseSchema: readinessResponse,
    summary: "The predicted impact of each failure in the topology, and the evidence for it",
    answers: { 200: "a ReadinessView" },
  },
  trends: {
    ...readRoute,
    path: "/v1/trends",
    responseSchema: trendsResponse,
    summary: "Incidents and drills of each month: how many, how long, and how much of the error budget",
    answers: { 200: "a TrendsView" },
  },
} as const;
