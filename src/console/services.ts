/** The list of services, with their regions, problems and degradation levels. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import type { ChecksView, CheckView, DependencyView } from "../core/model/review/checks.ts";
import type { ServiceView, StatusView, SyntheticCheckView } from "../core/model/status.ts";
import type { ClientResults } from "../core/model/traffic/traffic-failover.ts";
import { describeResults } from "../core/review/conditions/traffic.ts";
import { ActionButton } from "./action-dialog.ts";
import { degrade } from "./actions.ts";
import { CallGraph } from "./call-graph.ts";
import { Checks } from "./checks.ts";
import { Ago, Card, inputHandler, StatusIcon, type Tone, useTruncatedList } from "./components.ts";
import { html } from "./html.ts";
import { memo } from "./memo.ts";
import { useQuery } from "./use-query.ts";

/** More than a screenful, but few enough to render quickly. */
const shownFirst = 50;

export function Services({ view, focus }: { readonly view: StatusView; readonly focus: string }): VNode {
  const [word, setWord] = useState(focus);
  const { answer } = useQuery<ChecksView>("/v1/checks");
  const [isOnlyBad, setOnlyBad] = useState(false);
  const failing = new Set(
    [...(view.journeys ?? []), ...(view.dependencies ?? [])].flatMap(({ service, failed }) =>
      failed > 0 ? [service] : [],
    ),
  );
  const impaired = new Set([
    ...[...(view.traffic?.failing ?? []), ...(view.traffic?.held ?? [])].map(({ service }) => service),
    ...view.regions.flatMap(({ drains = [] }) =>
      drains.flatMap(({ service, automatic }) => (automatic ? [service] : [])),
    ),
  ]);
  const bad = new Set(
    view.services.filter((one) => toneOf(one, failing.has(one.name) || impaired.has(one.name)) !== "good"),
  );
  const found = view.services.filter(
    (service) =>
      (service.name.includes(word) || service.targets.some((region) => region.includes(word))) &&
      (!isOnlyBad || bad.has(service)),
  );
  const [shown, more] = useTruncatedList(found, shownFirst);
  return html`<${CallGraph} view=${view} selected=${found} />
  <${Card} title="Services">
    <p class="tools">
      <input type="search" aria-label="Name or region" placeholder="Name or region" value=${word} onInput=${inputHandler(setWord)} />
      <label class="check"><input type="checkbox" checked=${isOnlyBad} onChange=${() => setOnlyBad(!isOnlyBad)} /> only unhealthy (${bad.size})</label>
      <span class="quiet">${found.length} of ${view.services.length}</span>
    </p>
    <table class="rows">
      <thead><tr><th>Service</th><th>Served from</th><th>Level</th><th><span class="hidden">Act</span></th></tr></thead>
      <tbody>${shown.map(
        (service) =>
          html`<${Row} key=${service.name} service=${service} journeys=${ofService(view.journeys, service)}
            dependencies=${ofService(view.dependencies, service)} history=${ofService(answer?.checks, service)}
            results=${ofService(view.traffic?.clients, service)} isTroubled=${impaired.has(service.name)} />`,
      )}</tbody>
    </table>
    ${more}
    ${found.length === 0 && html`<p class="quiet">${word ? `No service${isOnlyBad ? " that is unhealthy" : ""} has "${word}" in its name or regions.` : view.services.length === 0 ? "The topology has no service." : "All services are healthy."}</p>`}
  <//>`;
}

/** A shared empty array, so that unchanged rows do not re-render. */
const none: readonly never[] = [];

function ofService<T extends { readonly service: string }>(
  all: readonly T[] = none,
  { name }: ServiceView,
): readonly T[] {
  const found = all.filter(({ service }) => service === name);
  return found.length === 0 ? none : found;
}

const Row = memo(function ServiceRow(props: {
  readonly service: ServiceView;
  readonly journeys: readonly SyntheticCheckView[];
  readonly dependencies: readonly DependencyView[];
  readonly history: readonly CheckView[];
  readonly results: readonly ClientResults[];
  /** Its requests fail, or its traffic has left a region. */
  readonly isTroubled: boolean;
}): VNode {
  const { service, journeys, dependencies, history, results, isTroubled } = props;
  const { name, mode, targets, level, levelName, levels, order, down = [], unled } = service;
  const isFailing = isTroubled || [...journeys, ...dependencies].some(({ failed }) => failed > 0);
  return html`<tr id=${`service-${name}`}>
    <th><${StatusIcon} tone=${toneOf(service, isFailing)} /> ${name}</th>
    <td data-name="served from">${targets.length === 0 ? "nowhere" : targets.join(", ")}${mode === "ro" ? "; reads only" : mode === "rw" ? "" : `; ${mode}`}
      ${service.placement && html`<br /><span class="quiet">${service.placement.text}</span>`}
      ${unled && html`<br /><span class="bad">${unled.join(", ")} without a known primary</span>`}
      ${down.map(({ region, seenBy }) => html`<br /><span class="bad">down in ${region}</span> <span class="quiet">(seen by ${seenBy.length > 3 ? `${seenBy.length} regions` : seenBy.join(", ")})</span>`)}
      ${results.map((one) => html`<br /><span class="quiet">at the edges of ${one.region}: ${describeResults(one)}</span>`)}
      <${Checks} journeys=${journeys} dependencies=${dependencies} history=${history} /></td>
    <td data-name=${levels > 0 && "level"}>${levels === 0 ? "" : level === 0 ? "everything on" : `${level} of ${levels}: ${levelName}`}
      ${order && order.level > 0 && html`<br /><span class="quiet">ordered by ${order.by}, <${Ago} at=${order.at} />${order.why && `: ${order.why}`}</span>`}</td>
    <td class="act">${levels > 0 && html`<${LevelButtons} service=${service} />`}</td>
  </tr>`;
});

const halfAnHour = 30 * 60_000;

function LevelButtons({ service }: { readonly service: ServiceView }): VNode {
  const { name, levels, level } = service;
  const others = Array.from({ length: levels + 1 }, (_, step) => step).filter((step) => step !== level);
  return html`<span class="levels" role="group" aria-label=${`Level of ${name}`}>${others.map(
    (step) =>
      html`<${ActionButton} key=${step} act=${() => degrade(service, step, step === 0 ? 0 : halfAnHour)}>${step === 0 ? "Everything on" : `Level ${step}`}\u2026<//>`,
  )}</span>`;
}

/** `isFailing` is true if one of the service's synthetic checks or dependencies fails. */
function toneOf({ isDown, down = [], level, mode, unled }: ServiceView, isFailing: boolean): Tone {
  if (isDown || unled) return "bad";
  return isFailing || down.length > 0 || level > 0 || mode !== "rw" ? "warn" : "good";
}
