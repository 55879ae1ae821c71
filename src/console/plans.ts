/** Shows the runbooks for evacuating each region and returning to it. */
import type { VNode } from "preact";
import type { PlanCase, PlanStepView, PlansView, PlanView } from "../core/model/plan.ts";
import { runbookFileName } from "../core/model/plan.ts";
import { withoutCommand } from "../core/model/primitives/describe.ts";
import type { RunView } from "../core/model/run.ts";
import {
  caseText,
  hasCases,
  pastDurationText,
  planMarkdown,
  rescueSteps,
  stepsIn,
} from "../features/plans/decisions/page.ts";
import { ActionButton } from "./action-dialog.ts";
import { Card, Command, StatusIcon, timeOf } from "./components.ts";
import { html } from "./html.ts";
import { Run, RunList, startAction } from "./runs.ts";
import { Answer, useQuery } from "./use-query.ts";

const runPrefix = "run:";

export function Plans({ focus }: { readonly focus: string }): VNode {
  return focus.startsWith(runPrefix)
    ? html`<${OneRun} id=${focus.slice(runPrefix.length)} />`
    : html`<${Catalog} focus=${focus} />`;
}

function OneRun({ id }: { readonly id: string }): VNode {
  const query = useQuery<RunView>(`/v1/runs/${encodeURIComponent(id)}`);
  return html`<p><a href="#/plans">All plans</a></p>
    <${Answer} query=${query}>${query.answer && html`<${Run} run=${query.answer} />`}<//>`;
}

function Catalog({ focus }: { readonly focus: string }): VNode {
  const plans = useQuery<PlansView>("/v1/plans");
  const runs = useQuery<readonly RunView[]>("/v1/runs");
  return html`<${Answer} query=${plans}>${plans.answer && pageOf(plans.answer, focus)}<//>
    ${focus === "" && runs.answer && html`<${Answer} query=${runs}><${RunList} runs=${runs.answer} /><//>`}`;
}

function pageOf(answer: PlansView, focus: string): VNode {
  if (focus !== "") {
    const plan = answer.plans.find(({ name }) => name === focus);
    return html`<p><a href="#/plans">All plans</a></p>
      ${plan ? html`<${Plan} view=${answer} plan=${plan} />` : html`<p class="bad" role="alert">There is no plan ${focus}.</p>`}`;
  }
  return html`<${Card} title="Plans">
      <p class="quiet">What to do, step by step, as it stands now. Each region keeps them on its disk: <code>holdfast plan</code> prints them there even when login is unavailable.</p>
      <table class="rows">
        <thead><tr><th>Plan</th><th>Steps</th><th>Took</th></tr></thead>
        <tbody>${answer.plans.map((plan) => {
          const steps = stepsIn(plan, plan.now);
          const problemCount = steps.filter((step) => step.problem !== "").length;
          return html`<tr key=${plan.name}>
            <th><${StatusIcon} tone=${problemCount > 0 ? "warn" : "good"} title=${problemCount > 0 ? "a step would fail now" : "possible now"} /> <a href=${linkTo(plan)}>${plan.name}</a></th>
            <td data-name="steps">${steps.length}${problemCount > 0 && html`, <b class="warn-text">${problemCount} would fail now</b>`}</td>
            <td data-name="took">${steps.map((step) => step.took && html`<div>${step.text}: ${pastDurationText(step)}</div>`)}</td></tr>`;
        })}</tbody>
      </table>
    <//>`;
}

function linkTo({ name }: PlanView): string {
  return `#/plans/${encodeURIComponent(name)}`;
}

function Plan(props: { readonly view: PlansView; readonly plan: PlanView }): VNode {
  const { view, plan } = props;
  const cases: readonly PlanCase[] = hasCases(plan)
    ? plan.now === "planned"
      ? ["planned", "unplanned"]
      : ["unplanned", "planned"]
    : [plan.now];
  const page = `data:text/markdown;charset=utf-8,${encodeURIComponent(planMarkdown(view, plan, timeOf))}`;
  return html`<${Card} title=${`Plan: ${plan.name}`}>
      <ul class="effects">${plan.effects.map((effect) => html`<li>${withoutCommand(effect)}</li>`)}</ul>
      <p class="buttons"><${ActionButton} class="main" act=${() => startAction(plan)}>Start this plan\u2026<//> <a href=${page} download=${runbookFileName(plan)}>Save as Markdown, to print</a></p>
    <//>
    ${
      view.stuck &&
      html`<${Card} title="First"><p class="bad" role="alert">${view.stuck}. If so:</p>
        <${Rescue} view=${view} />
      <//>`
    }
    ${cases.map(
      (
        now,
      ) => html`<${Card} key=${now} title=${hasCases(plan) ? `If ${caseText(now)}${now === plan.now ? ", as now" : ""}` : "Steps"}>
        <ol class="plan">${stepsIn(plan, now).map((step) => html`<${Step} key=${step.id} step=${step} />`)}</ol>
      <//>`,
    )}
    ${!view.stuck && html`<${Card} title="If no agent responds, or no region takes over"><${Rescue} view=${view} /><//>`}`;
}

/** A printed plan is read when the console is gone, so every plan has these steps. */
function Rescue({ view }: { readonly view: PlansView }): VNode {
  const withCode = (step: string) =>
    step.split("`").map((part, at) => (at % 2 === 1 ? html`<code>${part}</code>` : part));
  return html`<ol class="plan">${rescueSteps(view).map((step) => html`<li>${withCode(step)}</li>`)}</ol>`;
}

function Step({ step }: { readonly step: PlanStepView }): VNode {
  const { text, command, until, undo, who, problem, isDone } = step;
  return html`<li><b>${text}</b>${isDone && html` <span class="quiet">(already true)</span>`}
    ${command && html`<br /><${Command} line=${command} />`}
    <br /><span class="quiet">Done when ${until}. Took: ${pastDurationText(step)}. By: ${who.join(", ")}.${undo !== null && html` Undo: <code>${undo}</code>`}</span>
    ${problem && html`<br /><span class="warn-text">It would fail now: ${problem}</span>`}</li>`;
}
