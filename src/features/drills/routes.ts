/** Routes for live drills: faults in Holdfast's own processes on this installation. */

import { z } from "zod";
import { by, line, readRoute, writeRoute } from "../../runtime/routes.ts";

const name = line.min(1).max(100);

const faultBodySchema = z.strictObject({
  id: name.describe("chosen by the client; a request with a known id starts no second drill"),
  fault: z.discriminatedUnion("kind", [
    z.strictObject({
      kind: z.literal("primary-crash"),
      dataStore: name,
      epoch: z.int().min(1).describe("epoch of the primary that is to be killed; refused in any other epoch"),
    }),
    z.strictObject({
      kind: z.enum(["region-errors", "region-slow"]),
      service: name,
      percent: z.int().min(1).max(100).default(100),
      delayMs: z.int().min(1).max(10_000).default(500).describe("of region-slow"),
    }),
  ]),
  region: name.describe("region of the primary, or of the affected edges"),
  forMs: z.number().min(1000).max(3_600_000).describe("the time limit"),
  by,
  why: line.min(1).max(250),
});

export const faultResponse = z.looseObject({
  id: z.string(),
  number: z.int(),
  fault: z.looseObject({
    kind: z.string(),
    dataStore: z.string().optional(),
    epoch: z.int().optional(),
    service: z.string().optional(),
    percent: z.int().optional(),
    delayMs: z.number().optional(),
  }),
  region: z.string(),
  hostName: z.string().optional().describe("the host that injects the fault"),
  boot: z.string().describe("identifies the agent process that may inject the fault"),
  rtoMs: z.number().nullable().describe("the strictest RTO of the affected services"),
  forMs: z.number(),
  by: z.string(),
  why: z.string(),
  at: z.number().describe("time of the request, as Unix time in milliseconds"),
  injectedAt: z.number().nullable(),
  ended: z.looseObject({ at: z.number(), because: z.string() }).nullable(),
  result: z
    .looseObject({
      code: z.string().describe("why the drill stopped, such as recovered, evacuated or objective"),
      outcome: z.string().describe("as in a DrillRecord"),
      because: z.string(),
      detectedMs: z.number().nullable(),
      recoveredMs: z.number().nullable(),
    })
    .nullable()
    .describe("null: the drill is running"),
});

export const faultRoutes = {
  faults: {
    ...readRoute,
    path: "/v1/faults",
    responseSchema: z.array(faultResponse),
    summary: "Live drills, the newest first",
    answers: { 200: "an array of FaultOrders" },
  },
  injectFault: {
    ...writeRoute,
    path: "/v1/faults",
    responseSchema: faultResponse,
    summary: "Start a live drill: kill a primary, or make the edges of a region fail or delay requests",
    needs: ["inject-fault"],
    requestSchema: faultBodySchema,
    answers: {
      200: "a FaultOrder",
      409: "refused: redundancy is missing, or another change is in progress",
      422: "no such data store, service or endpoint",
      503: "the control store did not accept the write",
      504: "the control store may have saved the request: send it again with the same id",
    },
  },
  stopFault: {
    ...writeRoute,
    path: "/v1/faults/stop",
    responseSchema: faultResponse,
    summary: "Stop the running live drill",
    needs: ["stop-drill"],
    requestSchema: z.strictObject({ by }),
    answers: {
      200: "a FaultOrder",
      409: "no drill is running",
      503: "the control store did not accept the write",
      504: "the control store may have saved the request",
    },
  },
} as const;
