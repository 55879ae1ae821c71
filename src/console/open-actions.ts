/** The open follow-up actions of all incident reviews. */
import type { VNode } from "preact";
import type { OpenAction } from "../core/model/review/review.ts";
import { Card, Command, StatusIcon, useTruncatedList } from "./components.ts";
import { html } from "./html.ts";
import { Answer, useQuery } from "./use-query.ts";

export function OpenActions(): VNode | null {
  const query = useQuery<readonly OpenAction[]>("/v1/actions");
  const [actions, more] = useTruncatedList(query.answer ?? []);
  if (actions.length === 0) return null;
  return html`<${Answer} query=${query}><${Card} title="Open actions">
    <ul class="conditions">${actions.map(
      ({ incident, number, text, owner, due, isOverdue }) => html`<li key=${`${incident}/${number}`}>
        <${StatusIcon} tone=${isOverdue ? "bad" : "warn"} title=${isOverdue ? "overdue" : "open"} />
        <div class="cause"><a href=${`#/incidents/${encodeURIComponent(incident)}`}>${text}</a></div>
        <span class=${isOverdue ? "bad" : "quiet"}>${owner}${due && `, ${isOverdue ? "overdue since" : "due"} ${due}`}</span></li>`,
    )}</ul>
    ${more}
    <${Command} line="holdfast incident review --open-actions" />
  <//><//>`;
}
