/** A map of the regions: which accept writes, where replication flows, and which links are bad. */
import type { VNode } from "preact";
import type { RegionName } from "../core/model/id.ts";
import { type Liveness, livenessOf, reportingRegions } from "../core/model/liveness.ts";
import type { RegionView, StatusView } from "../core/model/status.ts";
import { html } from "./html.ts";

const width = 1000;
const boxWidth = 180;
const boxHeight = 58;
/** More labels would overlap, so beyond this only broken flows are labelled. */
const labelledFlowsMax = 6;

/** With more regions, the boxes would overlap on the ellipse, so they are laid out in a grid. */
const ellipseRegionsMax = 8;
const columns = 5;
const rowHeight = 90;

interface Point {
  readonly x: number;
  readonly y: number;
}

export function RegionMap({ view, isOld }: { readonly view: StatusView; readonly isOld?: boolean }): VNode {
  const { regions } = view;
  const rows = Math.ceil(regions.length / columns);
  const isGrid = ellipseRegionsMax < regions.length;
  const height = isGrid ? rows * rowHeight : regions.length <= 3 ? 250 : regions.length <= 6 ? 330 : 420;
  const layout = isGrid ? gridOf(regions.length) : ellipseOf(regions.length, height);
  const positions = new Map(regions.map(({ name }, index) => [name, layout[index]]));
  const flows = flowsOf(view);
  const hasSingleDataStore = view.dataStores.length === 1;
  const showsFlowLabels = !hasSingleDataStore && flows.length <= labelledFlowsMax;
  const badLinks = (view.links ?? []).filter(({ isBad }) => isBad);
  return html`<svg class="map" viewBox="0 0 ${width} ${height}" role="img" aria-label=${describe(view)}>
    <defs><marker id="arrow" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="9" markerHeight="9" orient="auto-start-reverse"><path d="M0 .8L7 4 0 7.2" /></marker></defs>
    ${flows.map(({ from, to, broken, names }) => {
      const [start, end] = connectorEnds(positions.get(from), positions.get(to));
      const middle = { x: (start.x + end.x) / 2, y: (start.y + end.y) / 2 };
      return html`<g key=${`${from} ${to}`} class=${broken ? "flow broken" : "flow"}>
        <line x1=${start.x} y1=${start.y} x2=${end.x} y2=${end.y} marker-end="url(#arrow)" />
        <text x=${middle.x} y=${middle.y - 12} text-anchor="middle">${broken ? `${hasSingleDataStore ? "" : `${labelOf(names)}: `}${broken}` : showsFlowLabels && labelOf(names)}</text>
      </g>`;
    })}
    ${badLinks.map(({ from, to, lostPercent }) => {
      const [start, end] = connectorEnds(positions.get(from), positions.get(to));
      return html`<g key=${`bad ${from} ${to}`} class="link-bad">
        <line x1=${start.x} y1=${start.y + 6} x2=${end.x} y2=${end.y + 6} />
        <text x=${(start.x + end.x) / 2} y=${(start.y + end.y) / 2 + 22} text-anchor="middle">${lostPercent} % lost</text>
      </g>`;
    })}
    ${regions.map((region) => {
      const { x, y } = positions.get(region.name) as Point;
      const hasPrimary = view.dataStores.some(({ primary }) => primary?.region === region.name);
      return html`<g key=${region.name} class="region ${styles[livenessOf(region)]} ${hasPrimary ? "writer" : ""}">
        <rect x=${x - boxWidth / 2} y=${y - boxHeight / 2} width=${boxWidth} height=${boxHeight} rx="10" />
        <text class="name" x=${x} y=${y - 3} text-anchor="middle">${shortened(region.name)}</text>
        <text x=${x} y=${y + 17} text-anchor="middle">${isOld ? (hasPrimary ? "was primary" : "not known") : roleOf(view, region)}</text>
      </g>`;
    })}
  </svg>`;
}

function gridOf(count: number): readonly Point[] {
  return Array.from({ length: count }, (_, index) => ({
    x: ((index % columns) + 0.5) * (width / columns),
    y: (Math.floor(index / columns) + 0.5) * rowHeight,
  }));
}

/** Returns box centres on an ellipse, scaled to fill the drawing. The first one is on the left. */
function ellipseOf(count: number, height: number): readonly Point[] {
  const axisCoordinates = (sinOrCos: (angle: number) => number, size: number, box: number) => {
    const values = Array.from({ length: count }, (_, index) => sinOrCos(Math.PI * (1 + (2 * index) / count)));
    const min = Math.min(...values);
    const span = Math.max(...values) - min;
    const fractions = values.map((value) => (span < 0.01 ? 0.5 : (value - min) / span));
    return fractions.map((fraction) => Math.round(8 + box / 2 + fraction * (size - box - 16)));
  };
  const ys = axisCoordinates(Math.sin, height, boxHeight);
  return axisCoordinates(Math.cos, width, boxWidth).map((x, index) => ({ x, y: ys[index] ?? 0 }));
}

/** Returns the end points of a line between two boxes, leaving a gap at each box. */
function connectorEnds(a: Point = { x: 0, y: 0 }, b: Point = { x: 0, y: 0 }): readonly [Point, Point] {
  const dx = b.x - a.x;
  const dy = b.y - a.y;
  const gap = 8;
  const inset = Math.min(0.45, (boxWidth / 2 + gap) / Math.abs(dx), (boxHeight / 2 + gap) / Math.abs(dy));
  const pointAt = (fraction: number) => ({
    x: Math.round(a.x + dx * fraction),
    y: Math.round(a.y + dy * fraction),
  });
  return [pointAt(inset), pointAt(1 - inset)];
}

interface Flow {
  readonly from: RegionName;
  readonly to: RegionName;
  /** The label for a standby that is not known to stream, or an empty string if it streams. */
  readonly broken: string;
  /** The names of the data stores. */
  readonly names: readonly string[];
}

/** Data stores between the same two regions share a line. */
function flowsOf({ dataStores, regions }: StatusView): readonly Flow[] {
  const reporting = reportingRegions(regions);
  const flows = new Map<string, Flow>();
  for (const { name, primary, members } of dataStores)
    for (const { region, role, streaming } of members) {
      if (primary === null || region === primary.region || role === "primary") continue;
      const isKnown = [primary.region, region].every((end) => reporting.includes(end));
      const broken = isKnown ? (streaming ? "" : "not streaming") : "not known";
      const key = `${primary.region} ${region} ${broken}`;
      const names = [...(flows.get(key)?.names ?? []), name];
      flows.set(key, { from: primary.region, to: region, broken, names });
    }
  return [...flows.values()];
}

function labelOf(names: readonly string[]): string {
  return names.length > 2 ? `${names.length} data stores` : names.map((name) => shortened(name)).join(", ");
}

const styles: Readonly<Record<Liveness, string>> = {
  heard: "alive",
  late: "unknown",
  silent: "silent",
  hidden: "unknown",
  new: "silent",
  none: "unknown",
};

function roleOf({ dataStores }: StatusView, region: RegionView): string {
  if (styles[livenessOf(region)] === "silent") return "silent";
  if (livenessOf(region) === "hidden") return "not known";
  if (livenessOf(region) === "late") return "not responding";
  if (region.state === "draining" || region.state === "drained" || region.state === "fenced")
    return region.state;
  const primaries = dataStores.filter(({ primary }) => primary?.region === region.name);
  if (primaries.length > 0) {
    if (dataStores.length === 1) return "primary";
    return `primary of ${primaries.length === 1 ? shortened(primaries[0]?.name ?? "", 12) : primaries.length}`;
  }
  const regionMembers = dataStores.flatMap(({ members }) =>
    members.filter((one) => one.region === region.name),
  );
  if (regionMembers.length === 0) return region.state === "unknown" ? "votes" : region.state;
  return regionMembers.some(({ role }) => role === "standby") ? "standby" : "standby not ready";
}

function describe(view: StatusView): string {
  return view.regions.map((region) => `${region.name}: ${roleOf(view, region)}`).join("; ");
}

/** Elides the middle of a long name, because region names often differ only at the end. The default fits a box. */
export function shortened(name: string, lengthMax = 16): string {
  const half = (lengthMax - 1) / 2;
  return name.length <= lengthMax
    ? name
    : `${name.slice(0, Math.ceil(half))}\u2026${name.slice(-Math.floor(half))}`;
}
