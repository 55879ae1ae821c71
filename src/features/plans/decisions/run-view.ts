/** A run as operators see it: in the console, in a terminal, and as a line of the status. */
import { describeSpan } from "../../../core/model/primitives/describe.ts";
import type { Run, RunStepView, RunSummary, RunView } from "../../../core/model/run.ts";
import type { WallMs } from "../../../core/model/time.ts";
import { allowedResponses } from "./answers.ts";
import { describeStep } from "./step-description.ts";

export function viewRun(run: Run): RunView {
  const { schema: _schema, request: _request, writes: _writes, progress, steps, ...rest } = run;
  return {
    kind: "run",
    ...rest,
    steps: steps.map((step): RunStepView => {
      const now = progress[step.id];
      const { text, command, until } = describeStep(step, run.plan);
      return {
        id: step.id,
        after: step.after,
        text,
        command,
        until,
        state: now?.state ?? "open",
        region: now?.by.split("/")[0] ?? "",
        tries: now?.tries ?? 0,
        at: now?.at ?? null,
        endedAt: now?.endedAt ?? null,
        because: now?.waitsFor ? `not yet: ${now.waitsFor.because}` : (now?.because ?? ""),
        answers: allowedResponses(run, step.id),
      };
    }),
  };
}

export function summarizeRun(run: Run): RunSummary {
  const { id, plan, by, at, now, steps } = viewRun(run);
  const prompts = steps.flatMap((step) => (step.state === "asks" ? [promptText(step)] : []));
  return { id, plan, by, at, now, asks: prompts };
}

export function promptText({ text, because }: Pick<RunStepView, "text" | "because">): string {
  return because === "" || text.includes(because) ? text : `${text}: ${because}`;
}

const marks: Readonly<Record<string, string>> = {
  done: "✓",
  skipped: "–",
  asks: "?",
  ready: "…",
  begun: "…",
  ordered: "…",
};

export function runText(view: RunView, iso: (at: WallMs) => string): string {
  const { id, plan, by, why, at, ended, steps } = view;
  return [
    `${plan}: ${ended ? `${ended.how}, ${ended.because}` : "under way"} (${id}, begun by ${by} at ${iso(at)}${why && `: ${why}`})`,
    ...steps.flatMap((step) => [
      `${marks[step.state] ?? " "} ${step.id.padEnd(20)} ${stepText(step)}`,
      ...(step.answers.length > 0
        ? [
            ...(step.command === "" ? [] : [`${" ".repeat(23)}by hand: ${step.command}`]),
            `${" ".repeat(23)}answer: holdfast plan answer ${id} ${step.answers.join("|")} --step ${step.id}`,
          ]
        : []),
    ]),
    "",
  ].join("\n");
}

export function stepText(step: RunStepView): string {
  const { text, state, region, at, endedAt, because } = step;
  const took = at === null || endedAt === null ? "" : `, ${describeSpan(Math.max(0, endedAt - at))}`;
  const who = region === "" || state === "open" ? "" : ` (${region}${took})`;
  return state === "asks"
    ? `waits for an operator: ${promptText(step)}`
    : `${text}${who}${because && `: ${because}`}`;
}
