/** The table of regions: their roles, the impact of losing each, and their actions. */

import type { VNode } from "preact";
import { livenessOf } from "../core/model/liveness.ts";
import { describeNames, describeSpan, withoutCommand } from "../core/model/primitives/describe.ts";
import {
  type MemberView,
  memberAndWalCopyViews,
  type RegionView,
  type StatusView,
} from "../core/model/status.ts";
import { ActionButton } from "./action-dialog.ts";
import { drain, undrain } from "./actions.ts";
import { ageOf, StatusIcon, type Tone, useSeconds } from "./components.ts";
import { type Feed, isLate } from "./feed.ts";
import { html } from "./html.ts";
import {
  allowAloneAction,
  beginMaintenance,
  endMaintenance,
  Maintenance,
  maintenanceOf,
} from "./maintenance.ts";

export function Regions({ feed, view }: { readonly feed: Feed; readonly view: StatusView }): VNode {
  useSeconds();
  const { outlook } = feed;
  // An unresponsive agent's data keeps aging.
  const oldMs = isLate(feed) ? performance.now() - feed.at : 0;
  return html`<table class="rows regions">
    <thead><tr><th>Region</th><th>Now</th><th>If it fails now</th><th><span class="hidden">Act</span></th></tr></thead>
    <tbody>${view.regions.map((region) => {
      const next = outlook?.regions.find((one) => one.region === region.name);
      const { tone, text } = agentText(region, oldMs);
      const part = partOf(view, region, oldMs > 0);
      const isLost = next?.severity === "gone" && !region.agentAlive;
      const orders = (region.drains ?? []).filter(({ maintenance }) => maintenance === undefined);
      return html`<tr key=${region.name}>
        <th><${StatusIcon} tone=${tone === "good" && hasUnhealthyMember(view, region) ? "warn" : tone} /> ${region.name}</th>
        <td>${part && html`${part}<br />`}${region.state !== "active" && region.state !== "unknown" && html`<b>${region.state}</b>, `}${text}
          ${region.hosts?.map((host) => html`<br /><${StatusIcon} tone=${agentText(host, oldMs).tone} /> ${host.name}, zone ${host.zone}: ${agentText(host, oldMs).text}`)}
          ${orders.map(({ service, percent, version, isPaused, holds, ...order }) => html`<br /><span class="warn-text">${percent} % of ${service ?? "all requests"} routed ${version === undefined ? "elsewhere" : `to version ${version}`}${isPaused && " (paused until all regions serve)"} by ${(holds ?? [order]).map(({ by, why }) => `${by}: ${why}`).join("; and by ")}</span>`)}
          <${Maintenance} region=${region} /></td>
        <td data-name=${isLost ? null : "if it died now"}>${
          isLost
            ? html`<span class="quiet">this region serves nothing now</span>`
            : next === undefined ||
                next.severity === "gone" ||
                tone === "bad" ||
                oldMs > 0 ||
                view.isStoreLost
              ? html`<span class="quiet">not known</span>`
              : html`<span class="severity ${next.severity}">${severities[next.severity]}${next.writesWithinMs !== null && next.severity === "pause" ? ` up to ${describeSpan(next.writesWithinMs)}` : ""}</span>
              <ul class="effects">${next.effects.map((effect) => html`<li>${withoutCommand(effect)}</li>`)}</ul>`
        }</td>
        <td class="act">${oldMs === 0 && !view.isStoreLost && html`<${Orders} view=${view} region=${region} />`}</td>
      </tr>`;
    })}</tbody>
  </table>`;
}

/** What operators can order for a region. */
function Orders(props: { readonly view: StatusView; readonly region: RegionView }): VNode | null {
  const { view, region } = props;
  const { name, drains = [] } = region;
  const maintenance = maintenanceOf(region);
  // A container ends its own maintenance.
  if (maintenance?.isOfHost) return null;
  if (maintenance) {
    const alone = allowAloneAction(view, name, maintenance);
    return html`<${ActionButton} act=${() => endMaintenance(view, name, maintenance)}>End maintenance\u2026<//>
      ${alone && html`<${ActionButton} act=${() => alone}>Continue without its standby…<//>`}`;
  }
  if (drains.some(({ service }) => service === null))
    return html`<${ActionButton} act=${() => undrain(name)}>Undrain\u2026<//>`;
  return html`${!region.isWitness && html`<${ActionButton} act=${() => drain(view, name)}>Drain\u2026<//>`}
    <${ActionButton} act=${() => beginMaintenance(view, name)}>Maintenance\u2026<//>`;
}

const severities: Readonly<Record<string, string>> = {
  fine: "customers would not notice",
  pause: "writes pause",
  worse: "less protection",
  down: "customers would notice",
};

function partOf({ dataStores }: StatusView, region: RegionView, isOld: boolean): string {
  const { name, isWitness } = region;
  const isReporting = !isOld && livenessOf(region) === "heard";
  const primaries = dataStores.filter(({ primary }) => primary?.region === name);
  if (primaries.length > 0)
    return `${isReporting ? "" : "was "}primary of ${describeNames(primaries.map((store) => store.name))}`;
  if (dataStores.some(({ walCopy }) => walCopy?.region === name)) return "keeps the newest WAL";
  if (isWitness) return "only votes";
  const copies = dataStores.flatMap(({ members }) => members.filter((member) => member.region === name));
  if (!isReporting || copies.length === 0) return "";
  return copies.some(({ streaming }) => streaming) ? "standby" : "its standby is not streaming";
}

function hasUnhealthyMember({ dataStores }: StatusView, { name }: RegionView): boolean {
  const isHealthy = (one: MemberView) => (one.role === "primary" || one.streaming) && one.disk === undefined;
  return dataStores.flatMap(memberAndWalCopyViews).some((one) => one.region === name && !isHealthy(one));
}

function agentText(region: RegionView, oldMs: number): { readonly tone: Tone; readonly text: string } {
  const { name, beatMsAgo, sees, isAgeUnknown } = region;
  const life = livenessOf(region);
  const age = `${isAgeUnknown ? "at least " : ""}${ageOf((beatMsAgo ?? 0) + oldMs)}`;
  if (life === "none") return { tone: "quiet", text: "serves without an agent" };
  if (life === "hidden") return { tone: "quiet", text: "not known while the control store does not respond" };
  if (life === "new") return { tone: "quiet", text: "its agent has never started" };
  if (life === "silent") return { tone: "bad", text: `silent for ${age}` };
  // The age normally fluctuates between heartbeats, so it is shown only when it is high.
  if (life === "late" || oldMs > 0) return { tone: "quiet", text: `last heard ${age} ago` };
  // Observations of other regions appear in their rows.
  const bad = Object.entries(sees).filter(
    ([place, observation]) => observation === "down" && place.endsWith(`/${name}`),
  ).length;
  if (bad === 0) return { tone: "good", text: "agent alive" };
  return { tone: "warn", text: `agent alive, ${bad} of its services ${bad === 1 ? "is" : "are"} down` };
}
