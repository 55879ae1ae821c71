/** What the routes of the topology take and give. */

import { z } from "zod";
import { acts, by, looks, text, why } from "../../runtime/routes.ts";
import { topologyBytesMax } from "./record.ts";

/** A day: a topology that is on its way for longer was forgotten. */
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
    act: z.literal("try").describe("changes nothing: what the host of this agent lacks for the topology"),
    text: z.string().min(1).max(topologyBytesMax).describe("holdfast.yaml"),
  }),
  z.strictObject({
    act: z.enum(["confirm", "take-back"]),
    number: z.int().min(1).describe("of the topology that is on its way"),
    by,
    why,
  }),
]);

const whole = z.int().min(0);
const millis = z.number();

const topologyAnswer = z.looseObject({
  region: text,
  digest: text,
  source: z.enum(["applied", "file"]),
  number: whole.describe("rises with each apply; 0: the file of this host"),
  text: text.describe("holdfast.yaml"),
  rollout: z
    .looseObject({
      number: whole,
      digest: text,
      by: text,
      why: text,
      at: millis,
      regions: z.array(text).describe("in the order in which they take it"),
      reached: whole.describe("how many of them have it or are about to take it"),
      isWell: z.boolean().describe("all of them are healthy with it: only the confirmation is missing"),
      confirmWithinMs: millis,
      confirmedBy: text,
      ended: z.looseObject({ how: text, because: text, at: millis }).nullable(),
      problem: text.describe("why this agent does not run what it should; empty: it does"),
    })
    .nullable(),
  lacks: z
    .looseObject({
      refused: z.array(text).describe("settings that its PostgreSQL refuses"),
      missing: z.array(text).describe("packages and folders of archives that its members would go without"),
    })
    .optional()
    .describe("the answer to `try`"),
});

export const rolloutRoutes = {
  topology: {
    ...looks,
    path: "/v1/topology",
    gives: topologyAnswer,
    summary: "The topology that this region runs, and the last one that was applied",
    answers: { 200: "a TopologyView" },
  },
  changeTopology: {
    ...acts,
    path: "/v1/topology",
    gives: topologyAnswer,
    summary: "Bring a topology to all regions, one after the other; confirm it, or roll it back",
    needs: ["apply", "end-apply", "try-apply"],
    takes: topologyBodySchema,
    answers: {
      200: "a TopologyView: its first region is about to take it",
      409: "another one is on its way or in force, or a rule is against it",
      422: "not a topology, or not an order",
      503: "the acknowledgement could not be saved to the control store",
      504: "the control store has not said whether it took it",
    },
  },
} as const;
