/** The list of incidents and operators' orders, and the details of one. */

import type { VNode } from "preact";
import { describeSpan, withoutCommand } from "../core/model/primitives/describe.ts";
import { groupIncidents, type IncidentSummary } from "../core/model/review/incident-list.ts";
import type { ReviewView } from "../core/model/review/review.ts";
import type { RunView } from "../core/model/run.ts";
import type { StatusView } from "../core/model/status.ts";
import type { Degradation } from "../core/model/traffic/degradation.ts";
import { type IncidentRecord, type IncidentTimeline, statusText, titleOf } from "../core/review/incident.ts";
import { Ago, Card, Command, StatusIcon, timeOf } from "./components.ts";
import { Losses } from "./data.ts";
import { html } from "./html.ts";
import { OpenActions } from "./open-actions.ts";
import { Review } from "./review.ts";
import { Run } from "./runs.ts";
import { Trends } from "./trends.ts";
import { Answer, useQuery } from "./use-query.ts";

export function Incidents({ view, focus }: { readonly view: StatusView; readonly focus: string }): VNode {
  // A failover is over long before its loss is settled.
  const losses = view.dataStores.flatMap((store) => store.losses ?? []);
  return html`${losses.length > 0 && html`<${Card} title="Not settled"><${Losses} losses=${losses} /><//>`}
    ${focus === "" ? html`<${OpenActions} /><${List} /><${Trends} />` : html`<${Incident} id=${focus} />`}`;
}

function isOpen(status: string): boolean {
  return status === "running" || status === "stands";
}

function List(): VNode {
  const query = useQuery<readonly IncidentSummary[]>("/v1/incidents");
  const { answer } = query;
  const link = ({ id, title }: IncidentSummary) =>
    html`<a href=${`#/incidents/${encodeURIComponent(id)}`}>${withoutCommand(title)}</a>`;
  return html`<${Answer} query=${query}><${Card} title="Incidents">
    ${answer === null && html`<p class="quiet">\u2026</p>`}
    ${answer?.length === 0 && html`<p class="quiet">There are no incidents yet. A drill shows what one looks like: <${Command} line="holdfast demo" /></p>`}
    ${
      answer &&
      answer.length > 0 &&
      html`<table class="rows"><thead><tr><th>Incident</th><th>Began</th><th>Status</th></tr></thead>
      <tbody>${groupIncidents(answer).map(
        (one) => html`<tr key=${one.id}>
          <th>${link(one)}${one.changes.map((change) => html`<br /><span class="quiet">with the ${link(change)}</span>`)}</th>
          <td data-name="began"><${Ago} at=${Date.parse(one.beganAt)} /></td><td data-name="status">${isOpen(one.status) ? html`<b class="bad">${statusText(one.status)}</b>` : statusText(one.status)}</td></tr>`,
      )}</tbody></table>`
    }
  <//><//>`;
}

/** An alert has a review only; a change of primary has its details too; an order has no review. */
function Incident({ id }: { readonly id: string }): VNode {
  const details = useQuery<IncidentRecord | Degradation | RunView>(`/v1/incidents/${encodeURIComponent(id)}`);
  const reviewed = useQuery<ReviewView>(`/v1/reviews/${encodeURIComponent(id)}`);
  const [{ answer }, { answer: review }] = [details, reviewed];
  return html`<p><a href="#/incidents">All incidents</a></p>
    <${Answer} query=${review !== null || (answer === null && reviewed.problem === "") ? reviewed : details}>
      ${answer !== null && shown(answer, review)}
      ${review !== null && html`<${Review} key=${id} review=${review} />`}
    <//>`;
}

function shown(response: IncidentRecord | Degradation | RunView, review: ReviewView | null): VNode {
  if ("chronicle" in response) return html`<${Change} incident=${response} review=${review} />`;
  return response.kind === "run" ? html`<${Run} run=${response} />` : html`<${Order} order=${response} />`;
}

function Order({ order }: { readonly order: Degradation }): VNode {
  return html`<${Card} title=${`${order.service} at level ${order.level}`}>
    <p>Ordered by ${order.by}, ${timeOf(order.at)}${order.why && `: ${order.why}`}</p>
    <p>${order.ended === null ? "It stands." : `Ended ${timeOf(order.ended.at)}: ${order.ended.because}`}</p>
  <//>`;
}

const marks: readonly (readonly [keyof IncidentTimeline, string])[] = [
  ["t0Impact", "impact began"],
  ["t1Detected", "detected"],
  ["t3Decided", "decided"],
  ["t4Fenced", "old primary fenced"],
  ["t5Writable", "writes accepted"],
  ["t6Routed", "confirmed by every edge"],
  ["t7Validated", "test requests pass"],
  ["t8Mitigated", "over"],
];

/** `review`: tells the steps, too. */
function Change(props: { readonly incident: IncidentRecord; readonly review: ReviewView | null }): VNode {
  const { incident, review } = props;
  const { chronicle, because, steps, from, to, epochBefore, epoch, redundancy, impactAt, status } = incident;
  const reached = marks
    .flatMap(([mark, name]) => {
      const at = chronicle[mark];
      return at === null ? [] : [{ at, name }];
    })
    .toSorted((a, b) => a.at - b.at);
  const writable = chronicle.t5Writable;
  return html`<${Card} title=${titleOf(incident)}>
    <p class="lead">${timeOf(impactAt)}. ${writable === null ? "Writes have not resumed yet." : `Writes were accepted again after ${describeSpan(Math.round(writable))}.`}</p>
    <dl class="figures">
      <div><dt>Time without writes</dt><dd>${writable === null ? "not yet over" : describeSpan(Math.round(writable))}</dd></div>
      <div><dt>Primary</dt><dd>${from ? `${from} \u2192 ${to}` : to}</dd></div>
      <div><dt>Epoch</dt><dd>${epochBefore} \u2192 ${epoch}</dd></div>
      <div><dt>Synchronous standbys after</dt><dd>${redundancy}</dd></div>
    </dl>
    <h3>Why ${to}</h3><p>${because}</p>
    <h3>Timeline</h3>
    <ol class="timeline">${reached.map(
      ({ at, name }) =>
        html`<li key=${name}><span class="n">${at === 0 ? "0" : `+${describeSpan(Math.round(at))}`}</span> ${name}</li>`,
    )}</ol>
    ${
      review === null &&
      html`<details><summary>${steps.length} steps</summary>
      <ol class="changes">${steps.map(
        (step) => html`<li><span class="age n">+${describeSpan(Math.round(step.at))}</span>
          <${StatusIcon} tone=${step.outcome === "failed" ? "bad" : step.outcome === "succeeded" ? "good" : "quiet"} title=${step.outcome} />
          <span>${step.name}${step.because && html`<span class="quiet">: ${step.because}</span>`}</span></li>`,
      )}</ol></details>`
    }
    <p class="quiet">Written by the agent of ${incident.writtenBy}${isOpen(status) && ", and not over yet"}.${incident.kind === "failover" && html` <a href="#/drills">Rehearse such a failure</a>`}</p>
    <${Command} line=${`holdfast incident list ${incident.id}`} />
  <//>`;
}
