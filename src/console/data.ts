/** Data stores: which member is primary, and how far the standbys are behind, now and over the last hour. */

import type { VNode } from "preact";
import type { ArchiveView } from "../core/model/archive.ts";
import { describeArchive } from "../core/model/archive-text.ts";
import type { LossView } from "../core/model/database/loss.ts";
import { worstOf } from "../core/model/diagnostic.ts";
import { hostOf } from "../core/model/hosts.ts";
import { reportingRegions } from "../core/model/liveness.ts";
import { memberDiagnostics } from "../core/model/member-diagnostic.ts";
import { describeSize, describeSpan, withoutCommand } from "../core/model/primitives/describe.ts";
import type { RecentView } from "../core/model/review/recent.ts";
import {
  type DataStoreView,
  hostViews,
  type MemberView,
  memberAndWalCopyViews,
  type StatusView,
} from "../core/model/status.ts";
import { survivalText, targetName } from "../core/model/survival.ts";
import { ActionButton } from "./action-dialog.ts";
import { reseed, restart, switchover } from "./actions.ts";
import { LagChart, PrimaryChart, receiveLag, replayLag } from "./charts.ts";
import { agentNow, Card, StatusIcon, type Tone, timeOf, useStaleSince } from "./components.ts";
import type { Feed } from "./feed.ts";
import { html } from "./html.ts";
import { LostVersions } from "./lost-versions.ts";

export function Data({ view, feed }: { readonly view: StatusView; readonly feed: Feed }): VNode {
  if (view.dataStores.length === 0)
    return html`<${Card} title="Data"><p class="quiet">The topology has no data store.</p><//>`;
  return html`${view.dataStores.map((store) => html`<${Store} key=${store.name} store=${store} view=${view} recent=${feed.recent} />`)}
    ${view.dataStores.some(({ partOf }) => partOf !== undefined) && html`<${LostVersions} />`}`;
}

function Store(props: {
  readonly store: DataStoreView;
  readonly view: StatusView;
  readonly recent: RecentView | null;
}): VNode {
  const { store, view, recent } = props;
  const { archives = [], isStoreLost = false } = view;
  // Another agent's report on its member may be outdated.
  const isOld = useStaleSince() !== null;
  const reporting = isOld ? [] : reportingRegions(hostViews(view));
  const { name, epoch, phase, primary, durable, members, holding, takeover, early, stalled } = store;
  const waits =
    durable.acknowledgements === 0
      ? "Commits wait for no standby."
      : `${early ? "Not every" : "Each"} commit waits for ${durable.acknowledgements} of ${durable.standbys.join(", ")}.`;
  const isPending = members.some(({ pending }) => pending !== undefined);
  return html`<${Card} title=${name} id=${`data-${name}`}>
    <p class="lead">${primary ? `${primary.member} in ${primary.region} ${isOld ? "was" : "is"} the primary (epoch ${epoch}). ${isOld ? "" : waits}` : noPrimaryReason(phase, isStoreLost)}</p>
    ${holding && html`<p class="warn-text">${withoutCommand(holding)}${primary === null && html` <a href="#/now">Decide</a>`}</p>`}
    ${stalled && html`<p class="warn-text">Commits may wait: ${stalled}.</p>`}
    <${Losses} losses=${store.losses ?? []} />
    ${early && html`<p class="warn-text">${early}</p>`}
    ${store.survival && !isOld && html`<ul class="effects">${store.survival.map((one) => html`<li class=${one.needs === "repair" ? "warn-text" : "quiet"}>${withoutCommand(survivalText(one))}</li>`)}</ul>`}
    ${takeover && !store.survival && !isOld && html`<p class="quiet">If ${primary?.region} fails now, ${withoutCommand(takeover.text)}.</p>`}
    <table class="rows">
      <thead><tr><th>Member</th><th>State</th><th class="n">Behind</th><th class="n">Disk free</th><th><span class="hidden">Act</span></th></tr></thead>
      <tbody>${memberAndWalCopyViews(store).map((member) => html`<${Member} key=${member.name} store=${store} member=${member} isHeard=${reporting.includes(hostOf(member))} />`)}</tbody>
    </table>
    ${archives.map((one) => one.dataStore === name && html`<${Archive} key=${one.place} archive=${one} />`)}
    ${isPending && html`<p class="buttons"><${ActionButton} act=${() => restart(store)}>Restart one after the other\u2026<//></p>`}
    ${
      recent &&
      recent.samples.length > 1 &&
      html`<${PrimaryChart} store=${name} recent=${recent} />
      <${LagChart} store=${name} recent=${recent} lag=${receiveLag} /><${LagChart} store=${name} recent=${recent} lag=${replayLag} />`
    }
  <//>`;
}

export function Losses({ losses }: { readonly losses: readonly LossView[] }): VNode {
  return html`${losses.map(({ id, text }) => html`<p key=${id} class="warn-text">${text}. <a href="#/now">Deal with it</a></p>`)}`;
}

function Archive({ archive }: { readonly archive: ArchiveView }): VNode {
  const phrases = describeArchive(archive, agentNow(), timeOf);
  const line = phrases.map(({ text }) => text).join("; ");
  return html`<p class=${phrases.some(({ isBad }) => isBad) ? "warn-text" : "quiet"}>The ${line}.</p>
    ${archive.note && html`<p class="warn-text">${archive.note}</p>`}`;
}

function noPrimaryReason(phase: DataStoreView["phase"], isStoreLost: boolean): string {
  if (isStoreLost)
    return "This agent cannot reach the control store, and does not know which member accepts writes.";
  if (phase === "none") return "This data store has had no primary yet.";
  return phase === "released"
    ? "This data store was released: Holdfast does not run it any more."
    : "No member accepts writes.";
}

function Member(props: {
  readonly store: DataStoreView;
  readonly member: MemberView;
  readonly isHeard: boolean;
}): VNode {
  const { store, member, isHeard } = props;
  const { name, region, role, streaming, lagBytes, replayLagMs = 0, freePercent } = member;
  const remarks = memberDiagnostics(member);
  const behind = role === "primary" ? "" : behindBy(lagBytes);
  return html`<tr>
    <th><${StatusIcon} tone=${isHeard ? toneOf(member, store) : "quiet"} /> ${name}<br /><span class="quiet">${region}${member.hostName && `/${member.hostName}`}</span></th>
    <td>${!isHeard && member.state !== "unknown" ? `was ${member.state}` : role === "primary" ? html`<b>primary</b>` : member === store.walCopy ? `gets ${streaming ? "" : "no "}WAL` : streaming ? "standby, streaming" : member.state}
      ${remarks.map(({ params, text }) => html`<br /><span class=${params.variant === "healthy" ? "" : "warn-text"}>${text}</span>`)}</td>
    <td class="n" data-name=${behind && "behind"}>${behind}${replayLagMs > 1_000 && html`<br /><span class="quiet">replay ${describeSpan(replayLagMs)}</span>`}</td>
    <td class="n" data-name=${freePercent === null ? null : "disk free"}>${freePercent === null ? "" : `${freePercent} %`}</td>
    <td class="act">${
      role === "standby" &&
      store.primary !== null &&
      isHeard &&
      html`<${ActionButton} act=${() => switchover(store, targetName(store, member))}>Move here\u2026<//>
        ${member.damaged && html`<${ActionButton} act=${() => reseed(store, targetName(store, member))}>Copy again\u2026<//>`}`
    }</td>
  </tr>`;
}

function behindBy(bytes: number | null): string {
  if (bytes === null) return "not known";
  return bytes === 0 ? "0 bytes" : bytes < 2 ** 20 ? "under 1 MiB" : describeSize(bytes);
}

function toneOf(member: MemberView, { primary }: DataStoreView): Tone {
  const { role, streaming, state } = member;
  if (state === "unknown") return "quiet";
  const worst = worstOf(memberDiagnostics(member));
  if (worst === "error" || (role !== "primary" && !streaming && primary !== null)) return "bad";
  return worst === "warning" ? "warn" : "good";
}
