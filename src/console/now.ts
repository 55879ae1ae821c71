/** The first page: whether customers are served, by whom, what is wrong, and what would happen next. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { hostIn } from "../core/model/address.ts";
import { type LossView, reapplyCommand } from "../core/model/database/loss.ts";
import { worstOf } from "../core/model/diagnostic.ts";
import { withoutCommand } from "../core/model/primitives/describe.ts";
import type { RecentView } from "../core/model/review/recent.ts";
import { describeSilences } from "../core/model/review/silence.ts";
import type { SituationView, Todo } from "../core/model/situation.ts";
import type { StatusView } from "../core/model/status.ts";
import { conditionsOf } from "../core/review/conditions.ts";
import { whatHappened } from "../core/review/happened.ts";
import { operatorActionText } from "../core/review/situation.ts";
import { ActionButton } from "./action-dialog.ts";
import { acknowledgement, settlement } from "./actions.ts";
import {
  Ago,
  Card,
  Command,
  Heading,
  readable,
  StatusIcon,
  useStaleSince,
  useTruncatedList,
} from "./components.ts";
import { Decisions, storesWithoutPrimary } from "./decisions.ts";
import type { Feed } from "./feed.ts";
import { html } from "./html.ts";
import { LastHour, tones } from "./last-hour.ts";
import { RegionMap } from "./map.ts";
import { Operations } from "./operations.ts";
import { Outcomes } from "./outcomes.ts";
import { Regions } from "./regions.ts";

export function Now({ feed, view }: { readonly feed: Feed; readonly view: StatusView }): VNode {
  // The page has its agent's version, which always sends the summary.
  const account = view.account as SituationView;
  const isOld = useStaleSince() !== null;
  return html`<${Verdict} view=${view} account=${account} />
    <${Decisions} view=${view} account=${account} />
    <${OpenAlert} view=${view} isFirst=${storesWithoutPrimary(view).length === 0} />
    <${Card} title="Regions"><${Regions} feed=${feed} view=${view} /><//>
    <${Operations} view=${view} />
    <${Conditions} view=${view} account=${account} recent=${feed.recent} />
    <${Outcomes} view=${view} recent=${feed.recent} />
    <section class="card diagram" aria-label="Map"><${Heading} title="Map" /><${RegionMap} view=${view} isOld=${isOld} /></section>
    <${LastHour} recent=${feed.recent} />`;
}

function Verdict({ view, account }: { readonly view: StatusView; readonly account: SituationView }): VNode {
  const isOld = useStaleSince() !== null;
  const { customers, you, now, byMorning, writes } = account;
  const tone = isOld ? "quiet" : customers.tone;
  const happened = whatHappened(view);
  const [first] = now;
  const until = isOld ? "" : account.until;
  return html`<section class="verdict ${tone}" role="status" aria-live="polite">
    <${StatusIcon} tone=${tone} />
    <div>
      <h1>${isOld && `${view.region} last reported: `}${withoutCommand(customers.text)}</h1>
      ${happened.length > 0 && html`<p class="happened">${happened.join(". ")}.</p>`}
      ${!isOld && now.length + byMorning.length > 0 && html`<p><b>${operatorActionText(view, you)}</b>${first && `: ${withoutCommand(first.text)}. ${readable(first.advice) || "See Needs attention, below."}`}</p>`}
      ${!isOld && writes.map((text) => html`<p key=${text}>${withoutCommand(text)}.</p>`)}
      ${describeSilences(view).map((text) => html`<p key=${text}><b>${text}.</b></p>`)}
      ${until && html`<p>${until.slice(0, 1).toUpperCase() + withoutCommand(until.slice(1))}.</p>`}
    </div>
  </section>`;
}

/** `isFirst` highlights the acknowledgement, because no decision is more urgent. */
function OpenAlert(props: { readonly view: StatusView; readonly isFirst: boolean }): VNode | null {
  const { alarm, isStoreLost } = props.view;
  // A recurring condition joins the alert only once it has lasted.
  const isQuiet = !isStoreLost && worstOf(conditionsOf(props.view)) !== "error";
  if (!alarm || (alarm.isPast && !isQuiet)) return null;
  const { id, acknowledgedBy, openedAt, since = openedAt, text = "opened", isPast = false } = alarm;
  const state =
    acknowledgedBy !== null
      ? `Acknowledged by ${acknowledgedBy}`
      : isPast
        ? "The alert closes after two minutes without a recurrence"
        : `Not acknowledged${alarm.lapsedBy === undefined ? "" : ` since it got worse (${alarm.lapsedBy} had before)`}`;
  const headline = isPast
    ? `Resolved: the alert "${withoutCommand(text)}" cleared`
    : `Alert: ${withoutCommand(text)}, first sign seen`;
  return html`<section class="card alarm" aria-label="Alert">
    <p><${StatusIcon} tone=${isPast ? "good" : acknowledgedBy === null ? "bad" : "warn"} /> ${headline} <${Ago} at=${since} />. ${state}. <a href=${`#/incidents/${encodeURIComponent(id)}`}>Open the incident</a></p>
    ${acknowledgedBy === null && !isPast && html`<${ActionButton} class=${props.isFirst ? "main" : ""} act=${acknowledgement}>Acknowledge\u2026<//>`}
  </section>`;
}

const lost = "writes-lost/";

function Conditions(props: {
  readonly view: StatusView;
  readonly account: SituationView;
  readonly recent: RecentView | null;
}): VNode | null {
  const { view, account, recent } = props;
  const { byItself, byMorning, whenYouLike } = account;
  // The first two cards say which writes are not served.
  const now = account.now.filter(({ key }) => !/^writes-(stopped|held)\//.test(key));
  const [shown, more] = useTruncatedList(byMorning);
  if (now.length + byMorning.length + whenYouLike.length === 0) return null;
  const began = new Map<string, number>();
  for (const { key, kind, at } of recent?.changes ?? [])
    if (kind === "ended") began.delete(key);
    else began.set(key, at);
  const list = (title: string, todos: readonly Todo[]) =>
    todos.length > 0 &&
    html`<h3>${title}</h3><ul class="conditions">${todos.map((todo) => html`<${One} key=${todo.key} view=${view} todo=${todo} began=${began} />`)}</ul>`;
  return html`<${Card} title="Needs attention">
    ${list("Now", now)}
    ${list("By morning", shown)}
    ${more}
    ${list("Not urgent", whenYouLike)}
    ${byItself.length > 0 && html`<h3>Automatic</h3><ul class="conditions">${byItself.map((text) => html`<li key=${text}><${StatusIcon} tone="quiet" /><div class="cause">${text}</div></li>`)}</ul>`}
  <//>`;
}

function One(props: {
  readonly view: StatusView;
  readonly todo: Todo;
  readonly began: ReadonlyMap<string, number>;
}): VNode {
  const { view, todo, began } = props;
  const { key, urgency, text, advice, effects = [] } = todo;
  const losses = view.dataStores.flatMap((store) => store.losses ?? []);
  const loss = losses.find(({ id, rows = [] }) => key === lost + id && rows.length > 0);
  const isLoss = key.startsWith(lost);
  // It may end with a command: the one that the button is for, or one to copy.
  const [explanation, line] = advice.split(
    isLoss ? / holdfast (?:incident )?settle .*/ : /(?<= run:) (?=.* -c '.*'$)/,
  );
  // A region's summary may have no start of its own.
  const at = began.get(key) ?? Math.min(...effects.flatMap((effect) => began.get(effect.key) ?? []));
  return html`<li><${StatusIcon} tone=${tones[urgency]} title=${urgency} />
    <div class="cause">${key.startsWith("unprotected/") ? text.split(": ")[0] : readable(text)}${loss ? html`<${Rows} view=${view} loss=${loss} />` : explanation && html`<br /><span class="quiet">${explanation}</span>`}${line && html`<${Command} line=${line} />`}<${Effects} effects=${effects} />
      ${isLoss && html`<p class="buttons"><${ActionButton} act=${() => settlement(key.slice(lost.length), text)}>Settle\u2026<//></p>`}</div>
    ${Number.isFinite(at) && html`<span class="quiet age"><${Ago} at=${at} /></span>`}</li>`;
}

/** The steps that recover the rows that were set aside. */
function Rows({ view, loss }: { readonly view: StatusView; readonly loss: LossView }): VNode {
  const { rows = [], region } = loss;
  const host = hostIn(view.regions.find(({ name }) => name === region)?.agent);
  return html`${rows.map(
    (
      file,
    ) => html`<p key=${file}>1. Save the rows, and read them:</p><${Command} line=${`ssh ${host || region} sudo cat ${file} > lost.sql`} />
      <p>2. Insert them again. Existing rows are not changed, and rows whose key is taken are listed:</p><${Command} line=${reapplyCommand("lost.sql")} />`,
  )}<p>3. Settle the loss, and record how the writes were handled.</p>`;
}

const namedMax = 6;

/** The effects of a problem: their subjects, and on request their texts. */
function Effects({ effects }: { readonly effects: NonNullable<Todo["effects"]> }): VNode | null {
  // A lost region may have hundreds: they are rendered only when expanded.
  const [isOpen, setOpen] = useState(false);
  if (effects.length === 0) return null;
  const names = [...new Set(effects.map(({ subject }) => subject))];
  const more = names.length - namedMax;
  const listed = more > 1 ? `${names.slice(0, namedMax).join(", ")} and ${more} more` : names.join(", ");
  const toggled = (event: Event) => setOpen((event.target as HTMLDetailsElement).open);
  return html`<details class="under" onToggle=${toggled}><summary>${listed}</summary>
    ${isOpen && html`<ul>${effects.map(({ key, text }) => html`<li key=${key}>${text}</li>`)}</ul>`}</details>`;
}
