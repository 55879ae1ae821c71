/** Renders the evidence of a period as one self-contained, printable HTML page. */
import { describeSpan } from "../../core/model/primitives/describe.ts";
import type { DrillObjective } from "../../core/model/review/drill.ts";
import { articles } from "../../core/review/articles.ts";
import type { EvidenceItem } from "../../core/review/evidence.ts";
import { html, Markup } from "../../host/html.ts";
import { style } from "../../host/page-style.ts";

export interface Evidence {
  readonly topology: string;
  /** The first and last day, both inclusive. */
  readonly from: string;
  readonly to: string;
  /** Set if the audit log no longer has the beginning of the period: the time of its oldest entry. */
  readonly incompleteBefore?: string;
  readonly madeAt: string;
  readonly items: readonly EvidenceItem[];
}

const kinds = {
  incident: "Incidents",
  switchover: "Switchovers",
  drill: "Drills",
  plan: "Plans that were run",
  restore: "Restores",
} as const satisfies Readonly<Record<EvidenceItem["kind"], string>>;

export function evidencePage({ topology, from, to, incompleteBefore, madeAt, items }: Evidence): string {
  const of = (kind: EvidenceItem["kind"]) => items.filter((item) => item.kind === kind);
  const open = items.flatMap(({ findings }) => findings).filter(({ done }) => done === null).length;
  const missed = items.filter(({ objectives }) => objectives.some(({ met }) => !met)).length;
  const all = Object.entries(kinds) as readonly [EvidenceItem["kind"], string][];
  return html`<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">
<title>Evidence of ${topology}, ${from} to ${to}</title>
<style>${new Markup(style)}</style>
</head>
<body><main>
<p class="kicker">Holdfast \u00b7 evidence of recovery \u00b7 made ${madeAt}</p>
<h1>${topology}, ${from} to ${to}</h1>${incompleteBefore === undefined ? "" : html`<p><strong>Incomplete: the audit log has dropped its entries before ${incompleteBefore}.</strong></p>`}
<p>${all.map(([kind, name]) => `${name}: ${of(kind).length}`).join(". ")}. ${missed === 0 ? "Every objective was met." : `${missed} missed an objective.`} ${open === 0 ? "No finding is open." : `${open} findings are open.`}</p>
<h2>Which record answers which article</h2>
<table><thead><tr><th>Article</th><th>It asks, in our words</th><th>Records</th><th>Look at</th></tr></thead><tbody>
${articles.map(({ of: article, asks, kinds: wanted, see }) => html`<tr><th>${article}</th><td>${asks}</td><td>${wanted.map((kind) => html`<a href="#${kind}">${kinds[kind]}: ${of(kind).length}</a><br>`)}</td><td>${see}</td></tr>`)}
</tbody></table>
${all.map(([kind, name]) => html`<h2 id="${kind}">${name}</h2>${of(kind).length === 0 ? html`<p class="small">None.</p>` : of(kind).map(section)}`)}
<h2>Verify this report</h2>
<p><code>holdfast security evidence --check FOLDER</code> finds any changed byte, without a network. Without Holdfast:</p>
<pre>sha256sum -c SHA256SUMS
openssl pkeyutl -verify -pubin -inkey key.pem -rawin -in SHA256SUMS -sigfile SHA256SUMS.sig</pre>
<p>key.pem must be the file holdfast.pub of any host. Entry numbers refer to the lines of audit.jsonl, which is a chain: each line has the hash of the one before.</p>
</main></body></html>
`.text;
}

function section(item: EvidenceItem): Markup {
  const { at, lastedMs, scenario, reason, scope, outcome, objectives, people, steps, findings } = item;
  const row = (name: string, value: string) =>
    value !== "" && html`<tr><th>${name}</th><td>${value}</td></tr>`;
  return html`<h3>${iso(at)}: ${scenario}</h3>
<table><tbody>
${row("Reason", reason)}${row("Scope", scope.join(", "))}${row("Outcome", outcome)}
${row("Lasted", lastedMs === null ? "" : describeSpan(Math.round(lastedMs)))}
${objectives.map((one) => row(one.label, describeObjective(one)))}
${row("People", people.join("; "))}
${findings.map(({ text, owner, due, done }) => row("Finding", `${text} (${owner}${due && `, until ${due}`}): ${done ? `closed ${iso(done.at)} by ${done.by}: ${done.how}` : "open"}`))}
${row("Versions", item.versions)}${row("Audit", `entries ${item.entries.join(", ")}`)}
</tbody></table>
${steps.length > 0 && html`<table><thead><tr><th>When</th><th>Step</th></tr></thead><tbody>${steps.map((step) => html`<tr><td class="n">${new Date(step.at).toISOString().replace("T", " ").slice(0, 23)}</td><td>${step.text}</td></tr>`)}</tbody></table>`}`;
}

function describeObjective({ unit, atMost, measured, met }: DrillObjective): string {
  const format = (value: number) => (unit === "ms" ? describeSpan(Math.round(value)) : String(value));
  const found = measured === null ? "not measured" : format(measured);
  return `${found}, planned: at most ${format(atMost)}${met ? "" : " \u2013 missed"}`;
}

function iso(at: number): string {
  return `${new Date(at).toISOString().slice(0, 19).replace("T", " ")} UTC`;
}
