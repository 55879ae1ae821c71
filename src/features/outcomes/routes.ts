/** The routes and schemas of users' outcomes. */
import { z } from "zod";
import { millis, openEnum, readRoute, text, writeRoute } from "../../runtime/routes.ts";

const count = z.number().min(0);
export const outcomeCounts = z.looseObject({
  served: count,
  failed: count,
  abandoned: count.describe("requests whose client gave up waiting"),
  slow: count.describe("responses that missed the latency objective"),
  sumMs: millis.describe("total latency of all responses"),
});
export const outcomeBuckets = z.array(outcomeCounts.extend({ at: millis }));

const kind = openEnum("http", "sql").describe("requests for a service, or connections to a data store");
const checks = z.array(
  z.looseObject({ service: text, name: text, region: text, failingMs: millis, problem: text }),
);

const versions = z
  .record(text, z.looseObject({ served: count, failed: count }))
  .optional()
  .describe("responses by the declared version of the service");

export const edgeReading = z.looseObject({
  edge: text,
  boot: text,
  uptimeMs: millis,
  counters: z.array(
    outcomeCounts.extend({
      kind,
      name: text,
      waiting: count,
      oneClientErrors: count,
      slowerThan: z.array(count),
      versions,
    }),
  ),
});

export const outcomeReport = z.looseObject({
  readings: z.array(edgeReading),
  unsupported: z.array(text),
  checks,
});

export const outcomeRoutes = {
  outcomeHistory: {
    ...readRoute,
    path: "/v1/outcomes/:id",
    responseSchema: z.looseObject({ bucketMs: millis, regions: z.record(text, outcomeBuckets) }),
    summary: "Users' outcomes in the last hour by entry region, for http-SERVICE or sql-DATASTORE",
    answers: { 200: "an OutcomeHistory", 404: "no such service or data store" },
  },
  outcomeReport: {
    ...writeRoute,
    path: "/v1/peer/outcomes",
    responseSchema: outcomeReport,
    summary: "Another agent reads the counters of edges, and the results of synthetic checks",
    needs: ["process"],
    requestSchema: z.looseObject({ edges: z.array(text) }),
    answers: { 200: "an OutcomeReport", 422: "not a valid request" },
  },
} as const;
