/** Request and response schemas of the topology routes. */

import { z } from "zod";
import { by, readRoute, text, why, writeRoute } from "../../runtime/routes.ts";
import { topologyBytesMax } from "./record.ts";

/** A rollout that is unconfirmed for more than a day is considered abandoned. */
const confirmMaxMs = 86_400_000;

const topologyBodySchema = z.discriminatedUnion("act", [
  z.strictObject({
    act: z.literal("apply"),
    text: z.string().min(1).max(topologyBytesMax).describe("holdfast.yaml"),
    after: z.string().describe("refused unless this is the digest of the topology that the agent runs"),
    confirmWithinMs: z
      .number()
      .min(0)
      .max(confirmMaxMs)
      .default(0)
      .describe(
        "rolled back unless confirmed within this time after the last region is healthy; 0: no confirmation is needed",
      ),
    by,
    why,
  }),
  z.strictObject({
    act: z.literal("try").describe("dry run: reports what this agent's host lacks for the topology"),
    text: z.string().min(1).max(topologyBytesMax).describe("holdfast.yaml"),
  }),
  z.strictObject({
    act: z.enum(["confirm", "take-back"]),
    number: z.int().min(1).describe("number of the topology that is being rolled out"),
    isNamed: z
      .boolean()
      .optional()
      .describe("act even on another user's rollout; only a client that sends Holdfast-Origin needs it"),
    by,
    why,
  }),
]);

const wholeNumber = z.int().min(0);
const millis = z.number();

const topologyResponse = z.looseObject({
  region: text,
  digest: text,
  source: z.enum(["applied", "file"]),
  number: wholeNumber.describe("increases with each rollout; 0: the topology comes from this host's file"),
  text: text.describe("holdfast.yaml"),
  defaults: text.optional().describe("the release whose defaults apply to omitted fields; absent: 0.9.0"),
  rollout: z
    .looseObject({
      number: wholeNumber,
      digest: text,
      variant: text.optional().describe("tells topologies with the same digest apart"),
      by: text,
      why: text,
      at: millis,
      regions: z.array(text).describe("regions in rollout order"),
      reached: wholeNumber.describe("number of regions that have applied the topology or are about to"),
      isWell: z
        .boolean()
        .describe("all regions are healthy with the new topology: only the confirmation is missing"),
      known: z.array(text).describe("problems that predate the rollout"),
      wellForMs: millis.describe("how long a region must stay healthy with the new topology"),
      silentMs: millis.describe("an agent without a heartbeat for this long counts as a problem"),
      confirmWithinMs: millis,
      confirmedBy: text,
      replaced: z
        .array(text)
        .optional()
        .describe("identifies the topologies that were in force before, oldest first"),
      ended: z.looseObject({ how: text, because: text, at: millis }).nullable(),
      problem: text.describe("why this agent does not run the intended topology; empty: it does"),
    })
    .nullable(),
  lacks: z
    .looseObject({
      refused: z.array(text).describe("settings that its PostgreSQL refuses"),
      missing: z.array(text).describe("packages and archive directories that this host's members would lack"),
    })
    .optional()
    .describe("the result of `try`"),
});

export const rolloutRoutes = {
  topology: {
    ...readRoute,
    path: "/v1/topology",
    responseSchema: topologyResponse,
    summary: "The topology that this region runs, and the last one that was applied",
    answers: { 200: "a TopologyView" },
  },
  changeTopology: {
    ...writeRoute,
    path: "/v1/topology",
    responseSchema: topologyResponse,
    summary: "Roll out a topology to all regions, one after the other; confirm it, or roll it back",
    needs: ["apply", "end-apply", "try-apply"],
    requestSchema: topologyBodySchema,
    answers: {
      200: "a TopologyView: its first region is about to apply it",
      409: "another topology is being rolled out or is in force, or a rule forbids the change",
      422: "the topology or the request body is not valid",
      503: "the change could not be saved to the control store",
      504: "the control store has not confirmed the write",
    },
  },
} as const;
