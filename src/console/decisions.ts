/** What waits for an operator: each choice with its price, the safe one first. */
import type { VNode } from "preact";
import { liveRegions } from "../core/model/liveness.ts";
import { describeColdStart } from "../core/model/pending-decision.ts";
import { describeNames, withoutCommand } from "../core/model/primitives/describe.ts";
import type { SituationView } from "../core/model/situation.ts";
import { type DataStoreView, lacksPrimary, type RegionView, type StatusView } from "../core/model/status.ts";
import { adviceOnSilent } from "../core/review/conditions/regions.ts";
import { ActionButton } from "./action-dialog.ts";
import { approval, confirmation, dataLoss } from "./actions.ts";
import { Ago, agentNow, Card } from "./components.ts";
import { html } from "./html.ts";
import { OpenRuns } from "./runs.ts";

export function storesWithoutPrimary({ dataStores }: StatusView): readonly DataStoreView[] {
  return dataStores.filter(lacksPrimary);
}

export function Decisions(props: {
  readonly view: StatusView;
  readonly account: SituationView;
}): VNode | null {
  const { view, account } = props;
  const adviceOn = ({ name, asks }: DataStoreView) =>
    asks ? undefined : account.now.find(({ key }) => key === `writes-stopped/${name}`)?.advice;
  // Without the control store no decision is possible, and the banner links to a region that has it.
  const waiting = view.isStoreLost
    ? []
    : view.dataStores.filter((store) => lacksPrimary(store) || store.asks);
  const { proposals = [], runs = [] } = view;
  if (waiting.length + proposals.length + runs.length + view.requests.length === 0) return null;
  return html`<${Card} title="Decisions">
    <${OpenRuns} runs=${runs} />
    ${waiting.map(
      (store) => html`<div class="decision" key=${store.name}>
        <p><b>${store.name}</b>: ${store.asks?.kind === "approval" ? approvalText(store.asks.awaits) : withoutCommand(store.holding) || "it has no primary, and this agent does not know why"}</p>
        ${adviceOn(store) && html`<p>${adviceOn(store)}</p>`}
        ${store.asks?.kind === "approval" && html`<p class="buttons"><${ActionButton} class="main" act=${() => approval(store)}>Approve the failover<//></p>`}
        ${store.asks?.kind === "loss" && html`<${Loss} view=${view} store=${store} />`}
      </div>`,
    )}
    ${proposals.map(
      (proposal) => html`<div class="decision" key=${proposal.id}>
        <p><b>${proposal.act}</b>, requested by ${proposal.by}, waits for a second user${proposal.why && `: ${proposal.why}`}</p>
        <p class="buttons"><${ActionButton} class="main" act=${() => confirmation(proposal)}>Confirm\u2026<//></p>
      </div>`,
    )}
    ${view.requests.map(
      ({ id, kind, dataStore, by, detail, why, status }) =>
        html`<p key=${id}><b>${kind} of ${dataStore}</b>, requested by ${by}, is ${status}${detail || why ? `: ${detail || why}` : ""}</p>`,
    )}
  <//>`;
}

function Loss({ view, store }: { readonly view: StatusView; readonly store: DataStoreView }): VNode {
  const awaits = store.asks?.awaits ?? [];
  const away = view.regions.filter(({ name }) => awaits.includes(name));
  return html`<ol class="choices">
    ${awaits.length > 0 && html`<li><b>Wait for ${describeNames(awaits)}</b>: loses nothing, if ${awaits.length === 1 ? "its disk" : "the disk of one"} is intact.<${Away} regions=${away} store=${store} /></li>`}
    <li><b>Continue without them</b>: loses ${priceOf(view, store)}.
      <span class="buttons"><${ActionButton} act=${() => dataLoss(store, priceOf(view, store))}>Accept the loss of writes…<//></span></li>
  </ol>`;
}

function Away({
  regions,
  store,
}: {
  readonly regions: readonly RegionView[];
  readonly store: DataStoreView;
}): VNode {
  const isEmpty = (name: string) =>
    store.members.some(({ region, state }) => region === name && state === "absent");
  const now = agentNow();
  return html`<ul>${regions.map(
    ({ name, beatMsAgo, isAgeUnknown, ...host }) =>
      html`<li key=${name}>${name}: ${
        liveRegions(regions).includes(name)
          ? `its agent is running, and ${isEmpty(name) ? "finds no data: check that its disk is mounted" : "its standby does not run: look at the log of its agent"}`
          : html`${beatMsAgo !== null && html`last heard ${isAgeUnknown && "at least "}<${Ago} at=${now - beatMsAgo} />; `}${adviceOnSilent(host)}`
      }</li>`,
  )}</ul>`;
}

/** What the standbys that are left may lack. */
export function priceOf({ regions }: StatusView, { members, asks }: DataStoreView): string {
  const left = members.filter(({ region }) => liveRegions(regions).includes(region));
  const behind = left.flatMap(({ lagBytes }) => lagBytes ?? []);
  const known = behind.length === 0 ? 0 : Math.min(...behind);
  const awaits = asks?.awaits ?? [];
  const last =
    awaits.length === 0
      ? "writes that only the lost members had"
      : `what ${describeNames(awaits)} committed last`;
  const least = known < 2 ** 20 ? `${known} bytes` : `${Math.floor(known / 2 ** 20)} MiB`;
  return known === 0 ? last : `${last}, at least ${least} of it`;
}

function approvalText(silent: readonly string[]): string {
  return silent.length === 0
    ? "writes wait for your approval; the standby with the most writes takes over"
    : `${describeColdStart(silent)}. Approve only if no operator has: otherwise both sides accept writes`;
}
