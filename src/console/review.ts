/** The review of an incident: the evidence of all regions, and operators' additions. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { describeSpan, withoutCommand } from "../core/model/primitives/describe.ts";
import {
  completionText,
  missingEvidenceText,
  type ReviewBody,
  type ReviewView,
} from "../core/model/review/review.ts";
import { reviewMarkdown, unacknowledgedText } from "../core/review/review.ts";
import { nameKey } from "./action-dialog.ts";
import { send } from "./api-client.ts";
import { Card, Command, StatusIcon, timeOf } from "./components.ts";
import { html } from "./html.ts";
import { useAccountName } from "./login.ts";

/** `isBrief` omits the figures, which the page already shows. */
export function Review(props: { readonly review: ReviewView; readonly isBrief: boolean }): VNode {
  const { review, isBrief } = props;
  const { id, timeline, silent } = review;
  const copy = `data:text/markdown;charset=utf-8,${encodeURIComponent(reviewMarkdown(review, timeOf))}`;
  return html`<${Card} title="Review">
      ${!isBrief && html`<${Figures} review=${review} />`}
      <${Roles} review=${review} />
      <h3>What happened</h3>
      <ol class="changes">${timeline.map(
        ({ at, text, kind, seenBy }) => html`<li><span class="age n">${timeOf(at).slice(11, 19)}</span>
          <${StatusIcon} tone=${kind === "ended" ? "good" : kind === "began" ? "bad" : "quiet"} title=${kind} />
          <span>${kind === "ended" ? html`over: <s>${text}</s>` : text} <span class="quiet">${seenBy.length > 0 && `(${seenBy.join(", ")})`}</span></span></li>`,
      )}</ol>
      ${silent.length > 0 && html`<p class="quiet">${missingEvidenceText(silent)}</p>`}
    <//>
    <${Notes} review=${review} />
    <p><a href=${copy} download=${`${id}.md`}>Save as Markdown</a> <${Command} line=${`holdfast incident review ${id}`} /></p>`;
}

function Figures({ review }: { readonly review: ReviewView }): VNode {
  const { title, summary = [], beganAt, endedAt, requests, withoutWritesMs } = review;
  const span = (ms: number | null, none: string) => (ms === null ? none : describeSpan(Math.round(ms)));
  return html`<p class="lead"><b>${withoutCommand(title)}</b>, ${timeOf(beganAt)}. ${endedAt === null ? html`The incident is still open: <a href="#/now">see what is wrong now</a>.` : `It lasted ${span(endedAt - beganAt, "")}.`}</p>
      ${summary.length > 0 && html`<p>${summary.join(" ")}</p>`}
      <dl class="figures">
        <div><dt>Longest time without writes</dt><dd>${span(withoutWritesMs, "none")}</dd></div>
        <div><dt>HTTP requests that failed</dt><dd>${requests ? `${requests.failed} of ${requests.answered}` : "not counted"}</dd></div>
        <div><dt>HTTP requests held, after the alert opened</dt><dd>${requests?.held || "none counted"}</dd></div>
        <div><dt>Acknowledged</dt><dd>${review.acknowledgedBy ? `after ${span(review.acknowledgedAfterMs, "")}, by ${review.acknowledgedBy}` : unacknowledgedText(review)}</dd></div>
      </dl>`;
}

/** Submits the forms that add to a review, and shows the agent's last error. */
function useForms(id: string) {
  const [problem, setProblem] = useState("");
  const by = localStorage.getItem(nameKey) || "console";
  const add = async (body: ReviewBody): Promise<boolean> => {
    try {
      await send("POST", `/v1/reviews/${encodeURIComponent(id)}`, { ...body, by });
      setProblem("");
      return true;
    } catch (error) {
      setProblem((error as Error).message);
      return false;
    }
  };
  const submit = (make: (given: FormData) => ReviewBody) => async (event: Event) => {
    event.preventDefault();
    const form = event.target as HTMLFormElement;
    if (await add(make(new FormData(form)))) form.reset();
  };
  return { submit, problem: problem && html`<p class="bad" role="alert">${problem}</p>` };
}

function textOf(given: FormData, name: string): string {
  return (given.get(name) as string | null)?.trim() ?? "";
}

function Roles({ review: { id, roles = [] } }: { readonly review: ReviewView }): VNode {
  const { submit, problem } = useForms(id);
  const name = useAccountName() ?? localStorage.getItem(nameKey) ?? "";
  return html`<h3>Roles</h3>
    ${problem}
    ${roles.length > 0 && html`<dl class="figures">${roles.map(({ role, person }) => html`<div key=${role}><dt>${role}</dt><dd>${person}</dd></div>`)}</dl>`}
    <form class="tools" onSubmit=${submit((given) => {
      const person = textOf(given, "person");
      return { add: "role", role: textOf(given, "role"), ...(person !== name && { person }) };
    })}>
      <input name="role" required maxlength="50" aria-label="Role" placeholder="Role" size="14" list="roles" />
      <datalist id="roles"><option>lead</option><option>communication</option><option>scribe</option></datalist>
      <input name="person" required maxlength="200" aria-label="Person" placeholder="Who" size="14" defaultValue=${name} /><button>Give the role</button>
    </form>`;
}

function Notes({ review: { id, notes, actions } }: { readonly review: ReviewView }): VNode {
  const { submit, problem } = useForms(id);
  return html`<${Card} title="Lessons and follow-up">
    ${problem}
    ${notes.map(({ at, by: who, text }) => html`<p><b>${who}</b> <span class="quiet">${timeOf(at)}</span><br />${text}</p>`)}
    <form class="tools" onSubmit=${submit((given) => ({ add: "note", text: textOf(given, "text") }))}>
      <input name="text" required aria-label="Note" placeholder="What surprised you? What helped?" size="50" /><button>Add the note</button>
    </form>
    <h3>Actions</h3>
    <ul class="conditions">${actions.map(
      ({
        number,
        text,
        owner,
        due,
        done,
      }) => html`<li key=${number}><${StatusIcon} tone=${done ? "good" : "warn"} title=${done ? "done" : "open"} />
        <span>${text} <span class="quiet">${owner}${due && `, until ${due}`}</span>${done && html`<br /><span class="quiet">${done.by}: ${completionText(done)}</span>`}</span>
        ${
          !done &&
          html`<form class="tools age" onSubmit=${submit((given) => ({ add: "done", number, how: textOf(given, "how") }))}>
          <input name="how" required aria-label=${`Evidence that action ${number} is done`} placeholder="a drill, such as region-kill" /><button>Done</button></form>`
        }</li>`,
    )}</ul>
    <form class="tools" onSubmit=${submit((given) => ({ add: "action", text: textOf(given, "text"), owner: textOf(given, "owner"), due: textOf(given, "due") }))}>
      <input name="text" required aria-label="Action" placeholder="What would have prevented this incident?" size="40" />
      <input name="owner" required aria-label="Owner" placeholder="Owner" size="12" />
      <input name="due" type="date" aria-label="Due" /><button>Add the action</button>
    </form>
  <//>`;
}
