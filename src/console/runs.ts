/** Plan runs, which an operator starts, follows and responds to. */

import type { VNode } from "preact";
import type { Subject } from "../core/model/access/users.ts";
import type { PlanView } from "../core/model/plan.ts";
import { describeSpan, withoutCommand } from "../core/model/primitives/describe.ts";
import { shellWord } from "../core/model/primitives/shell-word.ts";
import type { RunEnd, RunResponse, RunStepView, RunSummary, RunView } from "../core/model/run.ts";
import { regionOfScope } from "../core/model/scope.ts";
import { isWaiting } from "../features/plans/decisions/answers.ts";
import { stepsIn } from "../features/plans/decisions/page.ts";
import { promptText } from "../features/plans/decisions/run-view.ts";
import { type Action, ActionButton } from "./action-dialog.ts";
import { send } from "./api-client.ts";
import { Ago, Card, Command, readable, StatusIcon, type Tone, timeOf } from "./components.ts";
import { html } from "./html.ts";
import { done } from "./results.ts";

export function runLink(id: string): string {
  return `#/plans/${encodeURIComponent(`run:${id}`)}`;
}

export function startAction(plan: PlanView): Action {
  const { name, effects, now } = plan;
  return {
    title: `Start the plan: ${name}`,
    effect: html`<ul class="effects">${effects.map((effect) => html`<li>${withoutCommand(effect)}</li>`)}</ul>
      <ol class="plan">${stepsIn(plan, now).map(({ id, text }) => html`<li key=${id}>${text}</li>`)}</ol>`,
    verb: "Start",
    command: (why) => `holdfast plan run ${name} --reason ${shellWord(why)}`,
    needs: { rule: "run-plan", ...subjectOf(name) },
    run: async ({ by, why, key }) => {
      const { id } = await send<RunView>("POST", "/v1/runs", { plan: name, by, why }, key);
      location.hash = runLink(id);
      return done(
        "The plan has started. The agents continue it even if this page is closed or a region fails.",
      );
    },
  };
}

const verbs: Readonly<Record<RunResponse, string>> = {
  done: "It is done",
  approve: "Approve",
  again: "Try again",
  skip: "Skip",
  undo: "Roll back all steps",
  stop: "Stop here",
};

const effects: Readonly<Record<RunResponse, string>> = {
  done: "The plan continues.",
  approve: "The plan continues.",
  again: "The step is retried, and then the plan continues.",
  skip: "The plan continues without this step, and reports it as skipped.",
  undo: "All started steps are rolled back, in reverse order.",
  stop: "Everything stays as it is now. The plan does not continue.",
};

export function responseAction(
  { id, plan }: Pick<RunView, "id" | "plan">,
  step: RunStepView,
  answer: RunResponse,
): Action {
  return {
    title: `${verbs[answer]}: ${answer === "undo" || answer === "stop" ? plan : step.text}`,
    effect: html`<p>${promptText(step)}</p><p>${effects[answer]}</p>`,
    verb: verbs[answer],
    ...((answer === "done" || answer === "approve" || answer === "again") && { isReasonNeeded: false }),
    command: (why) => `holdfast plan answer ${id} ${answer} --step ${step.id} --reason ${shellWord(why)}`,
    ...responding({ id, plan }, answer, step.id),
  };
}

/** Offered while no step has a question, so that a failing plan can be stopped before its next one. */
export function stopAction({ id, plan }: Pick<RunView, "id" | "plan">, answer: "undo" | "stop"): Action {
  return {
    title: `${verbs[answer]}: ${plan}`,
    effect: html`<p>${effects[answer]} A step that is in progress runs to completion.</p>`,
    verb: verbs[answer],
    command: (why) => `holdfast plan answer ${id} ${answer} --reason ${shellWord(why)}`,
    ...responding({ id, plan }, answer),
  };
}

function responding(
  { id, plan }: Pick<RunView, "id" | "plan">,
  answer: RunResponse,
  step?: string,
): Pick<Action, "needs" | "run"> {
  return {
    needs: { rule: answer === "approve" ? "approve-step" : "run-plan", ...subjectOf(plan) },
    async run({ by, why, key }) {
      const run = await send<RunView>(
        "POST",
        `/v1/runs/${encodeURIComponent(id)}`,
        { step, answer, by, why },
        key,
      );
      return done(`Your decision is recorded. ${run.ended ? stateOf(run).text : effects[answer]}`);
    },
  };
}

/** The name of a plan for a region ends with that region. */
function subjectOf(plan: string): Subject {
  const [, scope] = plan.split(" ");
  return scope ? { region: regionOfScope(scope) } : {};
}

const tones: Readonly<Record<string, Tone>> = {
  done: "good",
  "taken-back": "warn",
  "with-exceptions": "warn",
  stopped: "bad",
  asks: "warn",
  skipped: "warn",
};

const ends: Readonly<Record<RunEnd["how"], string>> = {
  done: "Done",
  "with-exceptions": "Done, with exceptions",
  "taken-back": "Ended",
  stopped: "Stopped",
  unknown: "Ended",
};

/** A manual step or an approval also waits for an operator, but nothing has gone wrong. */
const hasFailed = ({ answers }: RunStepView) => answers.includes("again");

/** On the first page: what is under way, and what waits for a user. */
export function OpenRuns({ runs }: { readonly runs: readonly RunSummary[] }): VNode {
  return html`${runs.map(
    ({ id, plan, by, asks }) => html`<div class="decision" key=${id}>
      <p><b>Plan ${plan}</b>, begun by ${by}, ${asks.length > 0 ? `waits for an operator: ${asks[0]}` : "is in progress"}</p>
      <p class="buttons"><a href=${runLink(id)}>Open the plan</a></p>
    </div>`,
  )}`;
}

export function RunList({ runs }: { readonly runs: readonly RunView[] }): VNode | null {
  if (runs.length === 0) return null;
  return html`<${Card} title="Carried out">
    <table class="rows">
      <thead><tr><th>Plan</th><th>Began</th><th>By</th><th>State</th></tr></thead>
      <tbody>${runs.map((run) => {
        const { id, plan, at, by, ended } = run;
        const { tone, text } = stateOf(run);
        return html`<tr key=${id}><th><a href=${runLink(id)}>${plan}</a></th><td data-name="began"><${Ago} at=${at} /></td>
          <td data-name="by">${by}</td><td><${StatusIcon} tone=${tone} title=${ended?.how ?? "open"} /> ${text}</td></tr>`;
      })}</tbody>
    </table>
  <//>`;
}

function stateOf({ ended, steps }: RunView): { readonly tone: Tone; readonly text: string } {
  if (ended)
    return { tone: tones[ended.how] ?? "quiet", text: `${ends[ended.how]}: ${readable(ended.because)}` };
  const waitingStep = steps.find(hasFailed) ?? steps.find(({ answers }) => answers.length > 0);
  return waitingStep
    ? {
        tone: hasFailed(waitingStep) ? "bad" : "warn",
        text: `waits for an operator: ${promptText(waitingStep)}`,
      }
    : { tone: "quiet", text: "under way" };
}

export function Run({ run }: { readonly run: RunView }): VNode {
  const { plan, by, why, at, steps, answers, ended, id } = run;
  const { tone, text } = stateOf(run);
  const awaitsOperator = steps.some((step) => step.answers.length > 0);
  const exits = ended || awaitsOperator ? [] : run.isBack ? (["stop"] as const) : (["undo", "stop"] as const);
  return html`<${Card} title=${`Plan: ${plan}`}>
      <p class="lead" role="status"><${StatusIcon} tone=${tone} /> ${text}</p>
      <p class="quiet">Begun by ${by}, ${timeOf(at)}${why && `: ${why}`}</p>
      <ol class="changes">${steps.map((step) => html`<${Step} key=${step.id} run=${run} step=${step} />`)}</ol>
      ${exits.length > 0 && html`<p class="buttons">${exits.map((end) => html`<${ActionButton} key=${end} act=${() => stopAction(run, end)}>${verbs[end]}\u2026<//>`)}</p>`}
      ${!ended && html`<p class="quiet">The agents continue the plan even if this page is closed. <${Command} line=${`holdfast plan runs ${id}`} /></p>`}
    <//>
    ${
      answers.length > 0 &&
      html`<${Card} title="Operators' decisions"><ul>${answers.map(
        (one) =>
          html`<li>${timeOf(one.at)} <b>${one.by}</b>: ${verbs[one.answer]}${steps.flatMap((step) => (step.id === one.step ? `: ${step.text}` : []))} <span class="quiet">${one.why}</span></li>`,
      )}</ul><//>`
    }`;
}

function Step({ run, step }: { readonly run: RunView; readonly step: RunStepView }): VNode {
  const { state, region, at, endedAt, because, text, command } = step;
  const isSkippable = run.ended === null && isWaiting(step) && because !== "";
  const answers = isSkippable ? (["skip"] as const) : step.answers;
  const took = at !== null && endedAt !== null ? describeSpan(Math.max(0, endedAt - at)) : "";
  const isBusy = state === "begun" || state === "ordered";
  return html`<li><span class="age n">${took || (isBusy ? "\u2026" : "")}</span>
    <${StatusIcon} tone=${hasFailed(step) ? "bad" : (tones[state] ?? "quiet")} title=${hasFailed(step) ? "failed" : state === "asks" ? "waiting" : state} />
    <div class="cause">${isBusy ? html`<b>${text}</b>` : text}
      ${!text.includes(because) && html`<br /><span class=${hasFailed(step) ? "bad" : "quiet"}>${readable(because)}</span>`}
      ${region && state !== "open" && html` <span class="quiet">${region}</span>`}
      ${answers.length > 0 && command !== "" && html`<br /><${Command} line=${command} />`}
      ${
        answers.length > 0 &&
        html`<p class="buttons">${answers.map(
          (answer, index) =>
            html`<${ActionButton} key=${answer} class=${index === 0 && !isSkippable ? "main" : ""} act=${() => responseAction(run, step, answer)}>${verbs[answer]}\u2026<//>`,
        )}</p>`
      }
    </div></li>`;
}
