/** Routes for what was, and for what would be: the last hour and day, reviews, drills, months, and the loss of a region. */

import { z } from "zod";
import { drillRecord } from "../../features/drills/record.ts";
import { acts, looks, millis, text, whole, word } from "../../runtime/routes.ts";
import { reviewRecord } from "../history/reviews.ts";
import { drillBodySchema, reviewBodySchema, settleBodySchema, settleVersionBodySchema } from "./schema.ts";

const urgency = word("page", "look", "note");

const recentAnswer = z.looseObject({
  since: millis.describe("when the agent began to look, since 1970"),
  changes: z
    .array(z.looseObject({ at: millis, kind: word("began", "ended", "happened"), key: text, urgency, text }))
    .describe("the oldest first"),
  samples: z.array(
    z.looseObject({
      at: millis,
      stores: z.record(
        text,
        z.looseObject({
          epoch: whole,
          primary: text.nullable(),
          behind: z
            .record(text, z.looseObject({ bytes: z.number().nullable(), replayMs: millis }))
            .describe("standby -> how far it is behind the primary"),
        }),
      ),
    }),
  ),
});

const checksAnswer = z.looseObject({
  checks: z.array(
    z.looseObject({
      kind: word("journey", "dependency"),
      service: text,
      name: text,
      slots: z
        .array(z.looseObject({ at: millis, runs: whole, failed: whole, slowestMs: millis }))
        .describe("five minutes each, the oldest first"),
    }),
  ),
});

const outlookAnswer = z.looseObject({
  regions: z.array(
    z.looseObject({
      region: text,
      severity: word("fine", "pause", "worse", "down", "gone"),
      writesWithinMs: millis
        .nullable()
        .describe("at worst; null: they go on, or do not come back by themselves"),
      effects: z.array(text),
      needsApproval: z.literal(true).optional().describe("the outage would only wait for an approval"),
    }),
  ),
});

const reviewAnswer = z.looseObject({
  id: text,
  title: text,
  summary: z.array(text).optional().describe("a sentence each"),
  beganAt: millis,
  endedAt: millis.nullable(),
  acknowledgedAfterMs: millis.nullable(),
  acknowledgedBy: text,
  withoutWritesMs: millis.nullable().describe("the longest of all changes of primary"),
  requests: z.looseObject({ answered: whole, failed: whole, held: whole, late: whole.optional() }).nullable(),
  timeline: z.array(
    z.looseObject({ at: millis, text, kind: word("began", "ended", "happened"), seenBy: z.array(text) }),
  ),
  silent: z.array(text).describe("regions that nothing is known from"),
  notes: reviewRecord.shape.notes,
  actions: reviewRecord.shape.actions,
  roles: reviewRecord.shape.roles.describe("who has each role now"),
});

const span = millis.nullable();

const row = z
  .record(text, text.nullable())
  .nullable()
  .describe("column -> text of PostgreSQL; null: a removal");
const lostVersionsAnswer = z.array(
  z.looseObject({
    ...{ id: text, dataStore: text, table: text, key: z.array(text) },
    ...{ values: row, instead: row, from: text, at: millis, winner: text, rule: text, settled: text },
  }),
);

const drillsAnswer = z.array(drillRecord.extend({ schema: whole }));

const spread = z.looseObject({ of: whole, medianMs: millis, worstMs: millis }).nullable();

const trendsAnswer = z.looseObject({
  availability: z.number().nullable().describe("of the strictest service; the budget is measured by it"),
  months: z
    .array(
      z.looseObject({
        month: text.describe("2026-12, in UTC"),
        incidents: z.looseObject({
          count: whole,
          detected: spread,
          acknowledged: spread,
          recovered: spread,
          failedRequests: whole,
          hurtMs: millis.describe("how long customers were hurt, all together"),
          budget: z.number().nullable().describe("share of the error budget that it used, by time"),
        }),
        drills: z.looseObject({ count: whole, missed: whole, detected: spread, recovered: spread }),
      }),
    )
    .describe("the newest first"),
});

const grade = word("proven", "unproven", "weak", "down");

export const readinessAnswer = z.looseObject({
  at: millis.describe("when it was judged, since 1970"),
  grade: grade.describe("the lowest of all"),
  forecasts: z
    .array(
      z.looseObject({
        key: text.describe("region/eu-west, power/grid-north, crash/orders-db, control-store"),
        grade,
        text,
        pauseMs: span.describe("how long writes would pause; null: until an operator acts, or not known"),
        measured: whole.describe("changes of primary that this is the median of; 0: computed"),
        loadRps: z.number().nullable().describe("requests a second that the other regions would get"),
        load: z.number().nullable().describe("that, as a share of what they have carried"),
        provenAt: span,
        drill: z
          .looseObject({ id: text, at: millis, isSimulated: z.boolean() })
          .optional()
          .describe("the last drill of this failure; a real one is preferred"),
      }),
    )
    .describe("what each failure would bring now"),
  findings: z
    .array(z.looseObject({ key: text, grade, text, advice: text }))
    .describe("what lowers the grade, with its fix; what is wrong now first, then the worst"),
  assumptions: z
    .array(z.looseObject({ what: text, says: text, is: text, holds: z.boolean(), advice: text }))
    .describe("what the topology takes for granted, and what was measured of it"),
  standbys: z
    .array(
      z.looseObject({
        region: text,
        mode: word("active", "hot", "warm", "pilot-light", "archive", "witness"),
        pricePerMonth: z.number().nullable(),
        servesAfterMs: span.describe("after the loss of the primary's region; null: not measured"),
        provenAt: span,
        text,
      }),
    )
    .describe("what each region is ready for"),
  unprotected: z
    .array(z.looseObject({ key: text, text, advice: text }))
    .optional()
    .describe("state that Holdfast neither replicates nor observes, and that no grade covers"),
  basis: z
    .looseObject({ version: text, topology: text, peakRps: z.number(), bytes: z.number() })
    .describe(
      "what all of it was judged for: the digest of the topology, the peak of the last week, all data",
    ),
});

export const reviewRoutes = {
  recent: {
    ...looks,
    path: "/v1/recent",
    gives: recentAnswer,
    summary: "What this agent has seen in the last hour",
    answers: { 200: "a RecentView" },
  },
  outlook: {
    ...looks,
    path: "/v1/outlook",
    gives: outlookAnswer,
    summary: "What would happen if a region died now, for each region",
    answers: { 200: "an OutlookView" },
  },
  checks: {
    ...looks,
    path: "/v1/checks",
    gives: checksAnswer,
    summary: "The last day of journeys, and of what services need of others, as this region sees it",
    answers: { 200: "a ChecksView" },
  },
  review: {
    ...looks,
    path: "/v1/reviews/:id",
    gives: reviewAnswer,
    summary: "An alert or a change of primary with the evidence of all regions, notes and actions",
    answers: { 200: "a ReviewView", 404: "nothing is known under this id" },
  },
  changeReview: {
    ...acts,
    path: "/v1/reviews/:id",
    gives: null,
    summary: "Add a note or an action to a review, say that an action is done, or assign a role",
    needs: ["review"],
    takes: reviewBodySchema,
    answers: { 204: "taken", 409: "not taken, and why", 422: "none of them" },
  },
  lostVersions: {
    ...looks,
    path: "/v1/lost-versions",
    gives: lostVersionsAnswer,
    summary: "Versions of rows that lost against another region's, as this region keeps them",
    // Rows of customers.
    needs: ["review"],
    answers: { 200: "an array of LostVersions" },
  },
  settleVersion: {
    ...acts,
    path: "/v1/lost-versions/:id",
    gives: null,
    summary: "Write a version that lost over the row as it is now, or leave the row as it is",
    needs: ["review"],
    takes: settleVersionBodySchema,
    answers: { 204: "done", 409: "not done, and why", 422: "neither of the two" },
  },
  settle: {
    ...acts,
    path: "/v1/losses/:id",
    gives: null,
    summary: "Settle a loss of writes: status and messages no longer name it",
    needs: ["review"],
    takes: settleBodySchema,
    answers: { 204: "settled", 409: "not taken, and why", 422: "without a reason" },
  },
  drills: {
    ...looks,
    path: "/v1/drills",
    gives: drillsAnswer,
    summary: "Drills that were filed, the newest first",
    answers: { 200: "an array of DrillRecords" },
  },
  fileDrill: {
    ...acts,
    path: "/v1/drills",
    gives: null,
    summary: "File a drill, so that all regions know when this failure was rehearsed",
    needs: ["review"],
    takes: drillBodySchema,
    answers: {
      204: "it is there; the same drill is filed once",
      409: "not taken, and why",
      422: "not a drill",
    },
  },
  readiness: {
    ...looks,
    path: "/v1/readiness",
    gives: readinessAnswer,
    summary: "What each failure that the topology names would bring now, and how well that is known",
    answers: { 200: "a ReadinessView" },
  },
  trends: {
    ...looks,
    path: "/v1/trends",
    gives: trendsAnswer,
    summary: "Incidents and drills of each month: how many, how long, and how much of the error budget",
    answers: { 200: "a TrendsView" },
  },
} as const;
