/** Monthly totals of incidents and drills. */
import type { VNode } from "preact";
import type { TrendMonth, TrendsView } from "../core/model/review/trends.ts";
import { describeBudget, describeSpread } from "../core/review/trends.ts";
import { Card, Command } from "./components.ts";
import { html } from "./html.ts";
import { Answer, useQuery } from "./use-query.ts";

export function Trends(): VNode | null {
  const query = useQuery<TrendsView>("/v1/trends");
  const { answer } = query;
  if (answer === null || answer.months.length === 0) return null;
  const { months, availability } = answer;
  const objective = availability === null ? "" : `${Number((availability * 100).toFixed(4))} %`;
  return html`<${Answer} query=${query}><${Card} title="Month by month">
    <table class="rows figures-table">
      <thead><tr><th>Month</th><th>Incidents</th><th>Detected</th><th>Acknowledged</th><th>Recovered</th><th>Budget used</th><th>Drills</th></tr></thead>
      <tbody>${months.map((month) => html`<${Month} key=${month.month} month=${month} />`)}</tbody>
    </table>
    <p class="quiet">Times are medians, with the worst value where there are more than two.${objective && ` The budget is that of the service that used the most; the strictest objective is ${objective}.`}</p>
    <${Command} line="holdfast incident review --trends" />
  <//><//>`;
}

function Month({ month: { month, incidents, drills } }: { readonly month: TrendMonth }): VNode {
  const cell = (name: string, text: string) => html`<td data-name=${text && name}>${text}</td>`;
  const missed = drills.missed > 0 ? `, ${drills.missed} missed` : "";
  return html`<tr><th>${month}</th>
    ${cell("incidents", String(incidents.count))}
    ${cell("detected", describeSpread(incidents.detected))}
    ${cell("acknowledged", describeSpread(incidents.acknowledged))}
    ${cell("recovered", describeSpread(incidents.recovered))}
    ${cell("budget used", describeBudget(incidents.budget))}
    ${cell("drills", `${drills.count}${missed}`)}
  </tr>`;
}
