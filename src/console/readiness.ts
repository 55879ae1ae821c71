/** Shows the current impact of each failure, and how to reduce or verify it. */
import type { VNode } from "preact";
import {
  alreadyLostSuffix,
  type Forecast,
  type Grade,
  gradeText,
  type ReadinessView,
  sharedSupplierAdvice,
} from "../core/model/review/readiness.ts";
import { Card, Command, readable, StatusIcon, type Tone } from "./components.ts";
import { html } from "./html.ts";
import { Answer, useQuery } from "./use-query.ts";

const tones: Readonly<Record<Grade, Tone>> = { proven: "good", unproven: "warn", weak: "bad", down: "bad" };

/** The grade of a region that is already lost says nothing, so the console shows the loss instead. */
function markOf({ grade, text }: Forecast): VNode {
  return text.endsWith(alreadyLostSuffix)
    ? html`<${StatusIcon} tone="bad" title="lost" />`
    : html`<${StatusIcon} tone=${tones[grade]} title=${grade} />`;
}

export function Readiness(): VNode {
  const query = useQuery<ReadinessView>("/v1/readiness");
  return html`<${Answer} query=${query}>${query.answer && html`<${Forecasts} answer=${query.answer} />`}<//>`;
}

function Forecasts({ answer }: { readonly answer: ReadinessView }): VNode {
  const { grade, forecasts, findings, assumptions, standbys, unprotected, sharedSuppliers, savings } = answer;
  return html`<${Card} title="Are you ready?">
    <p class="lead"><${StatusIcon} tone=${tones[grade]} title=${grade} /> ${gradeText(answer)}</p>
    <ul class="conditions">${forecasts.map(
      (one) => html`<li key=${one.key}>${markOf(one)}<div class="cause">${one.text}</div></li>`,
    )}</ul>
    ${
      findings.length > 0 &&
      html`<h3>To do, in this order</h3><ul class="conditions">${findings.map(
        ({ key, grade: own, text, advice }) =>
          html`<li key=${key}><${StatusIcon} tone=${tones[own]} title=${own} /><div class="cause">${readable(text)}
            ${advice.startsWith("holdfast ") ? html`<br /><${Command} line=${advice} />` : advice && html`<br />${advice}`}</div></li>`,
      )}</ul>`
    }
    ${
      unprotected.length > 0 &&
      html`<p class="quiet">Not protected, and not checked: ${unprotected.map(({ text }) => text).join("; ")}.</p>`
    }
    ${
      sharedSuppliers.length > 0 &&
      html`<p class="quiet">Not declared: ${sharedSuppliers.map(({ text }) => text).join("; ")}. ${sharedSupplierAdvice}</p>`
    }
    ${savings.map(({ key, text, advice }) => html`<p key=${key} class="quiet">Possible saving: ${text}: ${advice}</p>`)}
    <details class="more"><summary>Assumptions, growth and standby modes</summary>
      <ul class="conditions">${assumptions.map(
        ({ what, says, is, holds }) =>
          html`<li key=${what + says}><${StatusIcon} tone=${holds ? "good" : "warn"} title=${holds ? "holds" : "fails"} />
            <div class="cause">${what}: ${is} <span class="quiet">(by the topology: ${says})</span></div></li>`,
      )}</ul>
      <table class="rows">
        <thead><tr><th>Region</th><th>Mode</th><th>After a loss elsewhere</th><th class="n">A month</th></tr></thead>
        <tbody>${standbys.map(
          ({ region, mode, text, pricePerMonth }) =>
            html`<tr key=${region}><th>${region}</th><td>${mode}</td><td>${text}</td><td class="n" data-name="a month">${pricePerMonth ?? "no price"}</td></tr>`,
        )}</tbody></table></details>
  <//>`;
}
