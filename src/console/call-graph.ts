/** Draws which service calls which, with the state of each service and of its data stores. Callers are on the left. */
import type { VNode } from "preact";
import type { ServiceView, StatusView } from "../core/model/status.ts";
import { callGraphOf } from "../core/model/traffic/call-graph.ts";
import { affectedServices } from "../core/review/conditions/blame.ts";
import { conditionsOf } from "../core/review/conditions.ts";
import { Card, type Tone } from "./components.ts";
import { html } from "./html.ts";

const [boxWidth, columnGap, rowGap, lineHeight, margin] = [250, 90, 28, 20, 16];
const lineLengthMax = 34;
/** A larger drawing is unreadable. The search narrows it. */
const shownMax = 40;

interface Line {
  readonly text: string;
  readonly tone: Tone;
}

interface Box {
  readonly service: ServiceView;
  readonly x: number;
  readonly y: number;
  /** The service's state, then its data stores. */
  readonly lines: readonly [Line, ...Line[]];
}

/** Shows the `selected` services and all that they call. */
export function CallGraph({
  view,
  selected,
}: {
  readonly view: StatusView;
  readonly selected: readonly ServiceView[];
}): VNode | null {
  const graph = callGraphOf(view);
  const names = new Set(
    selected.flatMap(({ name }) => (graph.has(name) ? [name, ...graph.calledBy(name)] : [])),
  );
  if (names.size === 0) return null;
  const services = view.services.filter(({ name }) => names.has(name)).slice(0, shownMax);
  const conditions = conditionsOf(view);
  const affected = affectedServices(conditions);
  const keys = new Set(conditions.map(({ key }) => key));
  const boxHeight =
    lineHeight * (2 + Math.max(...services.map(({ dataStores = [] }) => dataStores.length))) + 16;
  const columns = [...Map.groupBy(services, ({ name }) => graph.depthOf(name))].sort(([a], [b]) => a - b);
  const boxes = columns.flatMap(([, column], left) =>
    column.map(
      (service, top): Box => ({
        service,
        x: margin + left * (boxWidth + columnGap),
        y: margin + top * (boxHeight + rowGap),
        lines: [stateOf(service, keys, affected.get(service.name)), ...storeLines(service, view, keys)],
      }),
    ),
  );
  const width = Math.max(...boxes.map(({ x }) => x)) + boxWidth + margin;
  const height = Math.max(...boxes.map(({ y }) => y)) + boxHeight + margin;
  const arrows = boxes.flatMap((from) =>
    (from.service.calls ?? []).flatMap(({ service, isOptional }) => {
      const to = boxes.find((box) => box.service.name === service);
      return to
        ? html`<path class="call ${isOptional ? "optional" : ""}" d=${pathOf(from, to, boxHeight)} marker-end="url(#call-head)" />`
        : [];
    }),
  );
  return html`<${Card} title="Calls">
    <div class="call-graph" tabindex="0" role="img" aria-label=${boxes.map(describe).join(" ")}>
      <svg width=${width} height=${height} aria-hidden="true">
        <marker id="call-head" markerWidth="7" markerHeight="6" refX="7" refY="3" orient="auto"><path d="M0 0L7 3L0 6z" /></marker>
        ${arrows}${boxes.map((box) => drawBox(box, boxHeight))}
      </svg>
    </div>
    <p class="quiet">A solid arrow is a required call, and a dashed one is optional.${shownMax < names.size && ` ${shownMax} of ${names.size} services are shown: search for a name to see its calls.`}</p>
  <//>`;
}

function drawBox(box: Box, height: number): VNode {
  const { service, x, y, lines } = box;
  const fit = (text: string, max: number) => (text.length <= max ? text : `${text.slice(0, max - 1)}\u2026`);
  return html`<g key=${service.name} transform="translate(${x} ${y})">
    <title>${describe(box)}</title>
    <rect data-tone=${lines[0].tone} width=${boxWidth} height=${height} rx="8" />
    <text class="name" x="12" y="23">${fit(service.name, service.isInternal ? 18 : 25)}</text>
    ${service.isInternal && html`<text x=${boxWidth - 12} y="23" text-anchor="end">internal</text>`}
    ${lines.map(({ text, tone }, row) => html`<text data-tone=${tone} x="12" y=${23 + (row + 1) * lineHeight}>${fit(text, lineLengthMax)}</text>`)}
  </g>`;
}

/** An arrow that skips a column passes between the rows, so that no box hides it. */
function pathOf(from: Box, to: Box, boxHeight: number): string {
  const [left, fromY, toY] = [from.x + boxWidth, from.y + boxHeight / 2, to.y + boxHeight / 2];
  const bend = (dy: number) => `c${columnGap / 2} 0 ${columnGap / 2} ${dy} ${columnGap} ${dy}`;
  if (left + columnGap === to.x) return `M${left} ${fromY}${bend(toY - fromY)}`;
  const laneY = to.y - rowGap / 2;
  return `M${left} ${fromY}${bend(laneY - fromY)}H${to.x - columnGap}${bend(toY - laneY)}`;
}

function stateOf(service: ServiceView, keys: ReadonlySet<string>, failingCallee: string | undefined): Line {
  const { name, down = [], unled, level, mode } = service;
  if (failingCallee) return { text: `affected by ${failingCallee}`, tone: "warn" };
  if (keys.has(`service-down/${name}`)) return { text: "down in all regions", tone: "bad" };
  if (keys.has(`service-failing/${name}`)) return { text: "requests are failing", tone: "bad" };
  if (unled) return { text: "waiting for a primary", tone: "bad" };
  if (keys.has(`service-errors/${name}`)) return { text: "recent errors", tone: "warn" };
  if (0 < down.length)
    return { text: `down in ${down.map(({ region }) => region).join(", ")}`, tone: "warn" };
  return 0 < level || mode !== "rw" ? { text: "degraded", tone: "warn" } : { text: "serving", tone: "good" };
}

function storeLines(
  { dataStores = [] }: ServiceView,
  view: StatusView,
  keys: ReadonlySet<string>,
): readonly Line[] {
  return dataStores.map((name) => {
    const region = view.dataStores.find((store) => store.name === name)?.primary?.region;
    if (region === undefined) return { text: `${name}: no primary`, tone: "bad" };
    const group = view.storeGroups?.find((one) => one.dataStores.includes(name));
    return keys.has(`primaries-split/${group?.dataStores[0]}`)
      ? { text: `${name}: apart, in ${region}`, tone: "warn" }
      : { text: `${name}: primary in ${region}`, tone: "quiet" };
  });
}

function describe({ service: { name, calls = [] }, lines }: Box): string {
  const callees = calls.map(
    ({ service, isOptional }) => `${isOptional ? "optionally calls" : "requires"} ${service}`,
  );
  return `${name}: ${[...lines.map(({ text }) => text), ...callees].join("; ")}.`;
}
