/** A small line chart over time, with one line for each region and a mark for each change of primary. */
import type { VNode } from "preact";
import { html } from "./html.ts";
import { ticksFor } from "./scale.ts";

export interface Line {
  readonly name: string;
  readonly lane: string;
  /** The oldest first. */
  readonly points: readonly (readonly [at: number, value: number])[];
}

export interface TimeAxis {
  readonly from: number;
  readonly to: number;
  readonly marks: readonly { readonly at: number; readonly text: string }[];
}

interface Props {
  readonly title: string;
  readonly axis: TimeAxis;
  readonly lines: readonly Line[];
  /** The smallest top of the scale, so that noise does not look like an event. */
  readonly topMin: number;
  /** What `format` counts in, so that ticks are round numbers. */
  readonly unit?: number;
  readonly format: (value: number) => string;
}

/** Points are 10 s apart. A line breaks where one is missing. */
const gapMs = 15_000;

/** The drawing stretches to its box. Its labels are HTML, so that they keep their size. */
export function TimeChart({ title, axis: { from, to, marks }, lines, topMin, unit, format }: Props): VNode {
  const shown = lines.map((line) => ({
    ...line,
    points: line.points.filter(([at]) => from <= at && at <= to),
  }));
  const peakOf = ({ points }: Line) => Math.max(0, ...points.map(([, value]) => value));
  const ticks = ticksFor(Math.max(topMin, ...shown.map(peakOf)), unit);
  const [top] = ticks;
  const x = (at: number) => ((100 * (at - from)) / (to - from)).toFixed(1);
  const pathOf = ({ points }: Line) =>
    points
      .map(([at, value], index) => {
        const point = `${x(at)} ${(100 - (100 * value) / top).toFixed(1)}`;
        return at - (points[index - 1]?.[0] ?? 0) < gapMs ? `L${point}` : `M${point}h1`;
      })
      .join("");
  const peaks = shown.map(
    (line) => `${line.name}: ${line.points.length === 0 ? "no data" : `at most ${format(peakOf(line))}`}`,
  );
  const clock = (at: number) => new Date(at).toISOString().slice(11, 16);
  return html`<figure class="chart"><figcaption><b>${title}</b></figcaption>
    <div class="ticks" aria-hidden="true">${ticks.map((tick) => html`<span>${tick === 0 ? "0" : format(tick)}</span>`)}</div>
    <svg viewBox="0 0 100 100" preserveAspectRatio="none" role="img" aria-label=${`${title}. ${peaks.join("; ")}`}>
      <path class="grid" d="M0 0h100M0 50h100M0 100h100" />
      ${marks.map(({ at, text }) => html`<path class="change" d=${`M${x(at)} 0v100`}><title>${text}</title></path>`)}
      ${shown.map((line, index) => html`<path class="line ${line.lane}" d=${pathOf(line)}><title>${peaks[index]}</title></path>`)}
    </svg>
    <div class="times"><span>${clock(from)}</span><span>${clock(to)} UTC</span></div></figure>`;
}
