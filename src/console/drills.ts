/** Drills: when each kind of failure was last rehearsed, the result, and how to rehearse it again. */
import type { VNode } from "preact";
import { describeSpan } from "../core/model/primitives/describe.ts";
import { type DrillObjective, type DrillRecord, isSimulated } from "../core/model/review/drill.ts";
import {
  type DrillCoverage,
  drillCommand,
  drillCoverageOf,
  isDue,
  verdictText,
} from "../core/review/failures.ts";
import { Ago, agentNow, Card, Command, Copy, StatusIcon, type Tone, timeOf } from "./components.ts";
import { html } from "./html.ts";
import { Readiness } from "./readiness.ts";
import { Answer, useQuery } from "./use-query.ts";

const tones: Readonly<Record<string, Tone>> = { met: "good", done: "good", missed: "bad" };

export function Drills({ focus }: { readonly focus: string }): VNode {
  const query = useQuery<readonly DrillRecord[]>("/v1/drills");
  return html`<${Answer} query=${query}>${query.answer && pageOf(query.answer, focus)}<//>`;
}

function pageOf(answer: readonly DrillRecord[], focus: string): VNode {
  if (focus !== "") {
    const drill = answer.find(({ id }) => id === focus);
    return html`<p><a href="#/drills">All drills</a></p>
      ${drill ? html`<${Drill} drill=${drill} />` : html`<p class="bad" role="alert">No drill has the id ${focus}.</p>`}`;
  }
  return html`<${Readiness} />
    <${Card} title="When was it rehearsed?">
      <p class="quiet">These commands simulate a failure on one machine, and file the verdict here. To drill on your own hosts, use <code>holdfast test drill inject</code>.</p>
      <table class="rows">
        <thead><tr><th>Failure</th><th>Last rehearsed</th><th><span class="hidden">Commands</span></th></tr></thead>
        <tbody>${drillCoverageOf(answer).map((one) => html`<${Kind} key=${one.kind.name} rehearsed=${one} />`)}</tbody>
      </table>
    <//>
    <${Card} title="Drills">
      ${answer.length === 0 && html`<p class="quiet">No drill has been recorded yet. Begin with the first one above.</p>`}
      ${answer.length > 0 && html`<${List} drills=${answer} />`}
    <//>`;
}

function Kind({ rehearsed }: { readonly rehearsed: DrillCoverage }): VNode {
  const { kind, last } = rehearsed;
  const due = isDue(rehearsed, agentNow());
  const tone = last?.outcome === "missed" ? "bad" : due ? "warn" : "good";
  const commands = [...kind.faults, ...kind.scenarios].map(drillCommand);
  return html`<tr>
    <th><${StatusIcon} tone=${tone} title=${due ? "due" : (last?.outcome ?? "")} /> ${kind.title}
      <details class="more"><summary>${commands.length === 1 ? "1 drill" : `${commands.length} drills`}</summary>
        <ul>${commands.map((line) => html`<li key=${line}><${Command} line=${line} /></li>`)}</ul></details></th>
    <td data-name="last rehearsed">${
      last === null
        ? html`<b class="warn-text">never</b>`
        : html`<b class=${due ? "warn-text" : null}><${Ago} at=${last.at} /></b>
          <br /><a href=${linkTo(last)}>${last.failure}</a>: ${verdictText(last)}`
    }</td>
    <td class="act"><${Copy} line=${commands[0] ?? ""} isAlone /></td>
  </tr>`;
}

function linkTo({ id }: DrillRecord): string {
  return `#/drills/${encodeURIComponent(id)}`;
}

function List({ drills }: { readonly drills: readonly DrillRecord[] }): VNode {
  return html`<table class="rows">
    <thead><tr><th>Drill</th><th>When</th><th>Verdict</th><th class="n">Without writes</th></tr></thead>
    <tbody>${drills.map(
      (drill) => html`<tr key=${drill.id}>
        <th><a href=${linkTo(drill)}>${drill.failure}</a></th>
        <td data-name="ran"><${Ago} at=${drill.at} /></td>
        <td><${StatusIcon} tone=${tones[drill.outcome] ?? "quiet"} title=${drill.outcome} /> ${verdictOf(drill)}</td>
        <td class="n" data-name="without writes">${spanOf(drill.recoveredMs)}</td></tr>`,
    )}</tbody></table>`;
}

function verdictOf(drill: DrillRecord): string {
  const { outcome, objectives } = drill;
  const text = verdictText(drill);
  const missed = objectives.filter(({ met }) => !met).length;
  return missed > 0 && outcome === "missed" ? `${missed} of ${objectives.length} ${text}` : text;
}

function spanOf(ms: number | null): string {
  return ms === null ? "not measured" : describeSpan(Math.round(ms));
}

function Drill({ drill }: { readonly drill: DrillRecord }): VNode {
  const { failure, text, at, by, version, outcome, objectives, problems, events, report } = drill;
  const tone = tones[outcome] ?? "quiet";
  return html`<${Card} title=${`Drill: ${failure}`}>
    <p class="lead">${text}</p>
    <dl class="figures">
      <div><dt>Verdict</dt><dd class=${tone}><${StatusIcon} tone=${tone} /> ${verdictText(drill)}</dd></div>
      <div><dt>Detected after</dt><dd>${spanOf(drill.detectedMs)}</dd></div>
      <div><dt>Without writes</dt><dd>${spanOf(drill.recoveredMs)}</dd></div>
      <div><dt>Version</dt><dd>${version}</dd></div>
    </dl>
    ${problems.map((problem) => html`<p class="warn-text">${problem}</p>`)}
    ${
      objectives.length > 0 &&
      html`<h3>Objectives</h3><table class="rows">
        <thead><tr><th>Objective</th><th class="n">Measured</th><th class="n">At most</th></tr></thead>
        <tbody>${objectives.map((one) => html`<${Objective} key=${one.label} objective=${one} />`)}</tbody></table>`
    }
    ${
      events.length > 0 &&
      html`<h3>What happened</h3><ol class="changes">${events.map(
        ({ atMs, who, what }) =>
          html`<li><span class="age n">${atMs < 0 ? "\u2212" : "+"}${describeSpan(Math.abs(atMs))}</span><span>${what} <span class="quiet">${who}</span></span></li>`,
      )}</ol>`
    }
    ${report && html`<p><a href=${report} rel="noreferrer" target="_blank">The whole report</a></p>`}
    <p class="quiet">${timeOf(at)}; filed by ${by}. ${isSimulated(drill) ? "Run it again" : "Simulate it"}:</p>
    <${Command} line=${drillCommand(failure)} />
  <//>`;
}

function Objective({ objective }: { readonly objective: DrillObjective }): VNode {
  const { label, unit, atMost, measured, met } = objective;
  const shown = (value: number) => (unit === "ms" ? describeSpan(Math.round(value)) : String(value));
  return html`<tr>
    <th><${StatusIcon} tone=${met ? "good" : "bad"} title=${met ? "met" : "missed"} /> ${label}</th>
    <td class="n" data-name="measured">${measured === null ? "not measured" : shown(measured)}</td>
    <td class="n" data-name="at most">${shown(atMost)}</td>
  </tr>`;
}
