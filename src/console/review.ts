/** The review of an incident: the evidence of all regions, and operators' additions. */

import type { VNode } from "preact";
import { describeSpan, withoutCommand } from "../core/model/primitives/describe.ts";
import {
  completionText,
  missingEvidenceText,
  type ReviewBody,
  type ReviewView,
} from "../core/model/review/review.ts";
import { reviewMarkdown, unacknowledgedText } from "../core/review/review.ts";
import { send } from "./api-client.ts";
import { Card, Command, StatusIcon, timeOf } from "./components.ts";
import { useFeed } from "./feed.ts";
import { type Content, html } from "./html.ts";
import { useAuthor } from "./login.ts";
import { refusalOf } from "./permissions.ts";
import { done } from "./results.ts";
import { ignoreSecondClick, OutcomeText, useSubmission } from "./submission.ts";

export function Review({ review }: { readonly review: ReviewView }): VNode {
  const { id, timeline, silent } = review;
  const copy = `data:text/markdown;charset=utf-8,${encodeURIComponent(reviewMarkdown(review, timeOf))}`;
  return html`<${Card} title="Review">
      <${Figures} review=${review} />
      <h3>What happened</h3>
      <ol class="changes">${timeline.map(
        ({ at, text, kind, seenBy }) => html`<li><span class="age n">${timeOf(at).slice(11, 19)}</span>
          <${StatusIcon} tone=${kind === "ended" ? "good" : kind === "began" ? "bad" : "quiet"} title=${kind} />
          <span>${kind === "ended" ? html`over: <s>${text}</s>` : text} <span class="quiet">${seenBy.length > 0 && `(${seenBy.join(", ")})`}</span></span></li>`,
      )}</ol>
      ${silent.length > 0 && html`<p class="quiet">${missingEvidenceText(silent)}</p>`}
    <//>
    <${Entries} review=${review} />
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

/** A form that adds one entry to the review `id`. `entryOf` gets a function that reads a field. */
function EntryForm(props: {
  readonly id: string;
  readonly by: string;
  readonly entryOf: (field: (name: string) => string) => ReviewBody;
  readonly children?: Content;
}): VNode {
  const { id, by, entryOf } = props;
  const [outcome, submit] = useSubmission();
  const refusal = refusalOf(useFeed(), { rule: "review" });
  const add = async (event: Event) => {
    event.preventDefault();
    const form = event.target as HTMLFormElement;
    const given = new FormData(form);
    const entry = entryOf((name) => (given.get(name) as string | null)?.trim() ?? "");
    const isAdded = await submit(async (key) => {
      if (by === "") throw new Error("Enter your name above: every entry has an author.");
      await send("POST", `/v1/reviews/${encodeURIComponent(id)}`, { ...entry, by }, key);
      return done("written down");
    });
    if (isAdded) form.reset();
  };
  return html`<form onSubmit=${add} onClickCapture=${ignoreSecondClick}>
    <fieldset class="tools" disabled=${refusal !== ""} title=${refusal || null}>${props.children}</fieldset>
    <${OutcomeText} outcome=${outcome} />
  </form>`;
}

function Entries({ review }: { readonly review: ReviewView }): VNode {
  const { id, notes, actions, roles = [] } = review;
  const { name: by, field: nameField } = useAuthor();
  const form = (entryOf: Parameters<typeof EntryForm>[0]["entryOf"], fields: VNode, incident = id) =>
    html`<${EntryForm} id=${incident} by=${by} entryOf=${entryOf}>${fields}<//>`;
  return html`<${Card} title="Roles, lessons and follow-up">
    ${nameField}
    <h3>Roles</h3>
    ${roles.length > 0 && html`<dl class="figures">${roles.map(({ role, person }) => html`<div key=${role}><dt>${role}</dt><dd>${person}</dd></div>`)}</dl>`}
    ${form(
      (field) => ({ add: "role", role: field("role"), person: field("person") || undefined }),
      html`<input name="role" required maxlength="50" aria-label="Role" placeholder="Role" size="14" list="roles" />
        <datalist id="roles"><option>lead</option><option>communication</option><option>scribe</option></datalist>
        <input name="person" maxlength="200" aria-label="Person" placeholder="Who, if not you" size="14" /><button>Give the role</button>`,
    )}
    <h3>Notes</h3>
    ${notes.map(({ at, by: who, text }) => html`<p><b>${who}</b> <span class="quiet">${timeOf(at)}</span><br />${text}</p>`)}
    ${form(
      (field) => ({ add: "note", text: field("text") }),
      html`<input name="text" required aria-label="Note" placeholder="What surprised you? What helped?" size="50" /><button>Add the note</button>`,
    )}
    <h3>Actions</h3>
    <ul class="conditions">${actions.map(
      ({ number, text, owner, due, by: who, done: end, incident }) => html`<li key=${`${incident}/${number}`}>
        <${StatusIcon} tone=${end ? "good" : "warn"} title=${end ? "done" : "open"} />
        <span class="cause">${text} <span class="quiet">${owner}${due && `, until ${due}`}; added by ${who}</span>${end && html`<br /><span class="quiet">${end.by}: ${completionText(end)}</span>`}</span>
        ${
          !end &&
          form(
            (field) => ({ add: "done", number, how: field("how") }),
            html`<input name="how" required aria-label=${`Evidence that action ${number} is done`} placeholder="a drill, such as region-kill" /><button>Done</button>`,
            incident,
          )
        }</li>`,
    )}</ul>
    ${form(
      (field) => ({ add: "action", text: field("text"), owner: field("owner"), due: field("due") }),
      html`<input name="text" required aria-label="Action" placeholder="What would have prevented this incident?" size="40" />
        <input name="owner" required aria-label="Owner" placeholder="Owner" size="12" />
        <input name="due" type="date" aria-label="Due" /><button>Add the action</button>`,
    )}
  <//>`;
}
