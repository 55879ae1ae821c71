/** Routes for plans, and for runs of them. */

import { z } from "zod";
import { runAnswers } from "../../core/model/run.ts";
import { acts, by, idempotencyKey, looks, millis, text, whole, why, word } from "../../runtime/routes.ts";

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
    .describe("whether the region answers; absent: as it is now"),
  maintenance: z
    .strictObject({ alone: z.boolean().optional(), keepPrimaries: z.boolean().optional() })
    .optional()
    .describe("with leave or return: begin or finish maintenance, with the flags of holdfast maintenance"),
  by,
  why,
});

export const answerBodySchema = z
  .strictObject({
    step: z
      .string()
      .max(500)
      .optional()
      .describe("absent: the only one that asks; undo and stop are about all"),
    answer: z.enum(runAnswers),
    by: by.describe("who answers"),
    why,
  })
  .superRefine(({ answer, why }, context) => {
    if (answer === "skip" && why === "")
      context.addIssue({ code: "custom", path: ["why"], message: "say why the step is skipped" });
  })
  .meta({
    anyOf: [
      { properties: { answer: { enum: runAnswers.filter((one) => one !== "skip") } } },
      { properties: { why: { minLength: 1 } }, required: ["why"] },
    ],
  });

const step = z.looseObject({
  id: text.describe("unique in its plan"),
  after: z.array(text).describe("steps that are over before"),
  only: word("planned", "unplanned").optional().describe("absent: in both cases"),
  text,
  command: text.describe("the same by hand; empty: the text says it"),
  until: text.describe("what is true when it is done"),
  undo: text.nullable().describe("the command that rolls it back; null: there is nothing to roll back"),
  who: z.array(text).describe("roles"),
  took: z.looseObject({ medianMs: millis, of: whole }).nullable().describe("null: it was not timed yet"),
  problem: text.describe("why it would fail now; empty: it would not, or it is done"),
  isDone: z.boolean().describe("it is so already"),
});

const plansAnswer = z.looseObject({
  region: text.describe("whose agent says this"),
  at: millis.describe("since 1970"),
  topology: text,
  plans: z.array(
    z.looseObject({
      name: text.describe("such as: leave eu-west"),
      now: word("planned", "unplanned").describe("whether the region answers"),
      effects: z.array(text).describe("what changes for customers and data"),
      steps: z.array(step).describe("in their order"),
    }),
  ),
  places: z.array(z.looseObject({ region: text, hasVote: z.boolean(), parts: z.array(text) })),
  majority: whole.describe("so many agents decide on a failover"),
  stuck: text.optional().describe("why the steps may fail now; absent: nothing is known against them"),
});

const runAnswer = z.looseObject({
  kind: z.literal("run"),
  id: text,
  plan: text.describe("such as: leave eu-west"),
  region: text.nullable().describe("that it is about; null: none"),
  now: word("planned", "unplanned"),
  by: text,
  why: text,
  at: millis.describe("when it began, since 1970"),
  isBack: z.boolean().describe("its steps are being rolled back"),
  ended: z
    .looseObject({ how: word("done", "with-exceptions", "taken-back", "stopped"), at: millis, because: text })
    .nullable(),
  answers: z
    .array(z.looseObject({ step: text, answer: text, by: text, why: text, at: millis }))
    .describe("operators' decisions"),
  steps: z.array(
    z.looseObject({
      id: text,
      after: z.array(text).describe("steps that are over before"),
      text,
      command: text.describe("the same by hand; empty: the text says it"),
      until: text.describe("what is true when it is done"),
      state: word("open", "ready", "begun", "ordered", "asks", "done", "skipped"),
      region: text.describe("whose agent did it; empty: none has"),
      tries: whole,
      at: millis.nullable(),
      endedAt: millis.nullable(),
      because: text.describe("what came of it, or what is asked"),
      answers: z.array(word(...runAnswers)).describe("the decisions that an operator may give now"),
    }),
  ),
});

export const planRoutes = {
  plans: {
    ...looks,
    path: "/v1/plans",
    gives: plansAnswer,
    summary: "How to leave each region and to return to it, step by step, as it stands now",
    answers: { 200: "a PlansView" },
  },
  checkPlans: {
    ...looks,
    path: "/v1/plans/check",
    gives: z.looseObject({
      region: text,
      steps: z.array(
        z.looseObject({
          plan: text,
          step: text,
          by: text.describe("whose word counts: all, any, or a region"),
          because: text.describe("why it would fail; empty: it would not"),
        }),
      ),
    }),
    summary: "Tries what the steps of all plans need of this host, and changes nothing",
    answers: { 200: "a PlanChecksView" },
  },
  runs: {
    ...looks,
    path: "/v1/runs",
    gives: z.array(runAnswer),
    summary: "Plans that are carried out, or were, the newest first",
    answers: { 200: "an array of RunViews" },
  },
  run: {
    ...looks,
    path: "/v1/runs/:id",
    gives: runAnswer,
    summary: "How far a plan is, and what it asks",
    answers: { 200: "a RunView", 404: "none with this id" },
  },
  startRun: {
    ...acts,
    path: "/v1/runs",
    gives: runAnswer,
    summary: "Start a plan, which the agents of all regions carry on",
    needs: ["run-plan", "drain"],
    takes: runBodySchema,
    reads: [idempotencyKey("the plan is started")],
    answers: {
      200: "a RunView",
      409: "the same plan is under way, or maintenance is refused",
      422: "there is no such plan",
      504: "the control store has not said whether it took it: send it again with the same Idempotency-Key",
    },
  },
  answerRun: {
    ...acts,
    path: "/v1/runs/:id",
    gives: runAnswer,
    summary: "Answer a step that waits for an operator, roll back all steps, or stop",
    needs: ["run-plan", "approve-step"],
    takes: answerBodySchema,
    answers: {
      200: "a RunView",
      404: "none with this id",
      409: "the step does not ask that",
      422: "no answer, or several steps ask",
      504: "the control store has not said whether it took it",
    },
  },
} as const;
