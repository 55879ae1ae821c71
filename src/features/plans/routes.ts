/** Routes for plans, and for runs of them. */

import { z } from "zod";
import { runResponses } from "../../core/model/run.ts";
import {
  by,
  idempotencyKey,
  millis,
  openEnum,
  readRoute,
  text,
  wholeNumber,
  why,
  writeRoute,
} from "../../runtime/routes.ts";

export const runBodySchema = z.strictObject({
  plan: z
    .string()
    .regex(
      /^[a-z0-9-]{1,63}( [a-z0-9-]{1,63}(:[a-z0-9-]{1,63})?)?$/,
      "the name of a plan, and the region that it is run for",
    )
    .describe("such as: leave eu-west"),
  now: z
    .enum(["planned", "unplanned"])
    .optional()
    .describe("whether the region is reachable; absent: its current state"),
  maintenance: z
    .strictObject({ alone: z.boolean().optional(), keepPrimaries: z.boolean().optional() })
    .optional()
    .describe(
      "with the built-in plan `leave` or `return`: begin or finish maintenance, with the flags of holdfast maintenance",
    ),
  by,
  why,
});

export const runResponseBodySchema = z
  .strictObject({
    step: z
      .string()
      .max(500)
      .optional()
      .describe("absent: the only step that waits for an operator; undo and stop apply to all steps"),
    answer: z.enum(runResponses),
    by: by.describe("the user who decides"),
    why,
  })
  .superRefine(({ answer, why }, context) => {
    if (answer === "skip" && why === "")
      context.addIssue({ code: "custom", path: ["why"], message: "give a reason for skipping the step" });
  })
  .meta({
    anyOf: [
      { properties: { answer: { enum: runResponses.filter((one) => one !== "skip") } } },
      { properties: { why: { minLength: 1 } }, required: ["why"] },
    ],
  });

const step = z.looseObject({
  id: text.describe("unique in its plan"),
  after: z.array(text).describe("steps that must finish before this one"),
  only: openEnum("planned", "unplanned")
    .optional()
    .describe("absent: the step applies to both planned and unplanned runs"),
  text,
  command: text.describe("the equivalent manual command; empty: it is part of the text"),
  until: text.describe("the condition that holds when the step is done"),
  undo: text.nullable().describe("the command that rolls the step back; null: there is nothing to roll back"),
  who: z.array(text).describe("roles"),
  took: z
    .looseObject({ medianMs: millis, of: wholeNumber })
    .nullable()
    .describe("null: the step was not timed yet"),
  problem: text.describe("why the step would fail now; empty: it would not, or it is done"),
  isDone: z.boolean().describe("the step's condition is already met"),
});

const plansResponse = z.looseObject({
  region: text.describe("region of the responding agent"),
  at: millis.describe("since 1970"),
  topology: text,
  plans: z.array(
    z.looseObject({
      name: text.describe("such as: leave eu-west"),
      now: openEnum("planned", "unplanned").describe("whether the region is reachable"),
      effects: z.array(text).describe("what changes for customers and data"),
      steps: z.array(step).describe("in order"),
    }),
  ),
  places: z.array(z.looseObject({ region: text, hasVote: z.boolean(), parts: z.array(text) })),
  majority: wholeNumber.describe("number of agents that must agree on a failover"),
  stuck: text.optional().describe("why the steps may fail now; absent: no problem is known"),
});

const runResponse = z.looseObject({
  kind: z.literal("run"),
  id: text,
  plan: text.describe("such as: leave eu-west"),
  region: text.nullable().describe("region that the plan applies to; null: none"),
  now: openEnum("planned", "unplanned"),
  by: text,
  why: text,
  at: millis.describe("start time, as Unix time"),
  isBack: z.boolean().describe("its steps are being rolled back"),
  ended: z
    .looseObject({
      how: openEnum("done", "with-exceptions", "taken-back", "stopped"),
      at: millis,
      because: text,
    })
    .nullable(),
  answers: z
    .array(
      z.looseObject({ step: text, answer: text, by: text, why: text, at: millis, request: text.optional() }),
    )
    .describe("operators' decisions"),
  steps: z.array(
    z.looseObject({
      id: text,
      after: z.array(text).describe("steps that must finish before this one"),
      text,
      command: text.describe("the equivalent manual command; empty: it is part of the text"),
      until: text.describe("the condition that holds when the step is done"),
      state: openEnum("open", "ready", "begun", "ordered", "asks", "done", "skipped"),
      region: text.describe("region whose agent ran the step; empty: none yet"),
      tries: wholeNumber,
      at: millis.nullable(),
      endedAt: millis.nullable(),
      because: text.describe("the result of the step, or the decision that it waits for"),
      answers: z.array(openEnum(...runResponses)).describe("the decisions that an operator may give now"),
    }),
  ),
});

export const planRoutes = {
  plans: {
    ...readRoute,
    path: "/v1/plans",
    responseSchema: plansResponse,
    summary: "The current step-by-step plans for leaving each region and returning to it",
    answers: { 200: "a PlansView" },
  },
  checkPlans: {
    ...readRoute,
    path: "/v1/plans/check",
    responseSchema: z.looseObject({
      region: text,
      steps: z.array(
        z.looseObject({
          plan: text,
          step: text,
          by: text.describe("which agents' results apply: all, any, or those of one region"),
          because: text.describe("why the step would fail; empty: it would not"),
        }),
      ),
    }),
    summary: "Check the prerequisites of all plan steps on this host, without changing anything",
    answers: { 200: "a PlanChecksView" },
  },
  runs: {
    ...readRoute,
    path: "/v1/runs",
    responseSchema: z.array(runResponse),
    summary: "Current and past runs of plans, the newest first",
    answers: { 200: "an array of RunViews" },
  },
  run: {
    ...readRoute,
    path: "/v1/runs/:id",
    responseSchema: runResponse,
    summary: "The progress of a run, and the decisions that it waits for",
    answers: { 200: "a RunView", 404: "no record has this id" },
  },
  startRun: {
    ...writeRoute,
    path: "/v1/runs",
    responseSchema: runResponse,
    summary: "Start a plan, which the agents of all regions then run",
    needs: ["run-plan", "drain"],
    requestSchema: runBodySchema,
    reads: [idempotencyKey("the plan is started")],
    answers: {
      200: "a RunView",
      409: "the same plan is in progress, or maintenance is refused",
      422: "there is no such plan",
      504: "the control store has not confirmed the request: send it again with the same Idempotency-Key",
    },
  },
  answerRun: {
    ...writeRoute,
    path: "/v1/runs/:id",
    responseSchema: runResponse,
    summary: "Decide on a step that waits for an operator, roll back all steps, or stop the run",
    needs: ["run-plan", "approve-step"],
    requestSchema: runResponseBodySchema,
    reads: [idempotencyKey("the decision is applied")],
    answers: {
      200: "a RunView",
      404: "no record has this id",
      409: "the step does not accept this decision",
      422: "the decision is invalid, or several steps are waiting",
      504: "the control store has not confirmed the write",
    },
  },
} as const;
