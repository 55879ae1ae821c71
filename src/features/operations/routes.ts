/** The routes that cancel an operation, and wait for one. The status lists them. */
import { z } from "zod";
import { type OperationKind, operationKinds } from "../../core/model/operations/operation.ts";
import { by, line, text, wholeNumber, why, writeRoute } from "../../runtime/routes.ts";
import { operationSchema } from "./record.ts";

const limit = "needed by a user who is limited to some services or regions";

const names = z.array(line.max(200)).max(1000);

export const operationRoutes = {
  queue: {
    ...writeRoute,
    path: "/v1/operations/queue",
    responseSchema: z.looseObject({
      ahead: wholeNumber.describe("waiting commands that go first"),
      blocker: text.nullable().describe("the id of the open operation that is in the way"),
    }),
    summary: "Take or renew a place among the commands that wait. It expires after 15 s, and starts nothing",
    needs: ["queue"],
    requestSchema: z.strictObject({
      ticket: text.min(1).max(100).describe("chosen by the client, and the same for as long as it waits"),
      kind: z.enum(Object.keys(operationKinds) as OperationKind[]).describe("from the scope of the refusal"),
      dataStores: names,
      places: names,
      isLeaving: z.boolean().optional().describe("give up the place"),
    }),
    answers: { 200: "the place: send the request again once nothing is ahead or in the way" },
  },
  cancelOperation: {
    ...writeRoute,
    path: "/v1/operations/:id/cancel",
    responseSchema: operationSchema,
    summary: "Cancel an open operation, up to its point of no return",
    needs: ["cancel"],
    requestSchema: z.strictObject({
      dataStore: text.optional().describe(`the operation's only data store; ${limit}`),
      region: text.optional().describe(`the operation's only region; ${limit}`),
      by,
      why,
    }),
    answers: {
      200: "the operation: its cancellation is recorded, and the status lists it until it has stopped",
      404: "no open operation has this id",
      409: "the operation has passed its point of no return",
      503: "the request could not be saved to the control store",
      504: "the control store has not confirmed the request",
    },
  },
} as const;
