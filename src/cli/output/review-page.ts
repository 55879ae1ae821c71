/** A review as one HTML page without scripts or external requests, in the style of the drill report. */

import { describeSpan } from "../../core/model/primitives/describe.ts";
import { completionText, missingEvidenceText, type ReviewView } from "../../core/model/review/review.ts";
import { unacknowledgedText } from "../../core/review/review.ts";
import { html, Markup } from "../../host/html.ts";
import { style } from "../../host/page-style.ts";

export function reviewPage(review: ReviewView): string {
  const { title, summary = [], beganAt, endedAt, requests, withoutWritesMs } = review;
  const { timeline, silent, notes, actions, roles = [] } = review;
  const span = (ms: number | null, none: string) => (ms === null ? none : describeSpan(Math.round(ms)));
  const figure = (name: string, value: string, more: string) =>
    html`<div><dt>${name}</dt><dd><span class="value">${value}</span><br><span class="small">${more}</span></dd></div>`;
  const failed = requests ? String(requests.failed) : "not counted";
  return html`<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>${title} \u2013 Holdfast</title>
<style>${new Markup(style)}</style>
</head>
<body><main>
<p class="kicker">Holdfast \u00b7 incident review \u00b7 ${iso(beganAt)}</p>
<h1>${title.slice(0, 1).toUpperCase() + title.slice(1)}</h1>
<p>${summary.join(" ")}</p>
<dl class="figures">
${figure("Lasted", endedAt === null ? "not over" : span(endedAt - beganAt, ""), endedAt === null ? "" : `until ${iso(endedAt)}`)}
${figure("Without writes", span(withoutWritesMs, "never"), "the longest time")}
${figure("Errors", failed, requests ? `of ${requests.answered} answers after the alert opened; ${requests.held} held` : "")}
${figure("Acknowledged", span(review.acknowledgedAfterMs, unacknowledgedText(review)), review.acknowledgedBy && `by ${review.acknowledgedBy}`)}
</dl>
${roles.length > 0 && html`<dl class="figures">${roles.map(({ role, person }) => figure(role, person, ""))}</dl>`}
<h2>What happened</h2>
<table><thead><tr><th>When</th><th>What</th><th>Seen by</th></tr></thead><tbody>
${timeline.map(({ at, text, kind, seenBy }) => html`<tr><td class="n">${iso(at)}</td><td>${kind === "ended" && "over: "}${text}</td><td>${seenBy.join(", ")}</td></tr>`)}
</tbody></table>
${silent.length > 0 && html`<p class="small">${missingEvidenceText(silent)}</p>`}
<h2>Notes</h2>
${notes.length === 0 ? html`<p class="small">None yet.</p>` : notes.map(({ at, by, text }) => html`<p><b>${by}</b>, ${iso(at)}: ${text}</p>`)}
<h2>Actions</h2>
${
  actions.length === 0
    ? html`<p class="small">None yet.</p>`
    : html`<table><thead><tr><th>Action</th><th>Owner</th><th>Added by</th><th>Until</th><th>Done</th></tr></thead><tbody>
${actions.map(({ text, owner, by, due, done }) => html`<tr><td>${text}</td><td>${owner}</td><td>${by}</td><td>${due}</td><td>${done ? `${iso(done.at)}: ${completionText(done)}, says ${done.by}` : "open"}</td></tr>`)}
</tbody></table>`
}
</main></body></html>
`.text;
}

function iso(at: number): string {
  return `${new Date(at).toISOString().slice(0, 19).replace("T", " ")} UTC`;
}
