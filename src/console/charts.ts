/**
 * The last hour of a data store: which member was primary in which epoch, and how far each standby was
 * behind.
 */
import type { VNode } from "preact";
import { useEffect, useState } from "preact/hooks";
import { describeSize, describeSpan } from "../core/model/primitives/describe.ts";
import type { RecentView } from "../core/model/review/recent.ts";
import { html } from "./html.ts";
import { shortened } from "./map.ts";
import { memo } from "./memo.ts";
import { mebibyte, ticksFor } from "./scale.ts";

interface Measures {
  readonly width: number;
  /** The width of the name column. */
  readonly left: number;
  readonly nameMax: number;
}
const phone: Measures = { width: 340, left: 86, nameMax: 10 };
const desktop: Measures = { width: 1000, left: 150, nameMax: 19 };
const right = 12;

/** A chart is drawn as wide as it is shown, so that its letters stay readable: also when a phone is turned. */
function useMeasures(): Measures {
  const [query] = useState(() => matchMedia("(max-width: 760px)"));
  const [isPhone, setPhone] = useState(query.matches);
  useEffect(() => {
    const changed = () => setPhone(query.matches);
    query.addEventListener("change", changed);
    return () => query.removeEventListener("change", changed);
  }, []);
  return isPhone ? phone : desktop;
}

type Samples = RecentView["samples"];
interface Props {
  readonly store: string;
  readonly recent: RecentView;
}

function scaleOf(samples: Samples, { width, left }: Measures): (at: number) => number {
  const from = samples[0]?.at ?? 0;
  const to = samples.at(-1)?.at ?? from + 1;
  return (at) => Math.round(left + ((at - from) / Math.max(1, to - from)) * (width - left - right));
}

/** The same colour for a member in all charts. */
function coloursFor({ store, recent }: Props): (member: string) => string {
  const members = recent.samples.flatMap(({ stores }) => {
    const seen = stores[store];
    return seen ? [...(seen.primary ? [seen.primary] : []), ...Object.keys(seen.behind)] : [];
  });
  const sorted = [...new Set(members)].sort();
  return (member) => `lane-${sorted.indexOf(member) % 4}`;
}

/** Returns which member was primary, from when to when. Each change has a sample of its own. */
export function termsOf(samples: Samples, store: string) {
  let hasPrimary = false;
  const terms: { member: string; epoch: number; from: number; to: number }[] = [];
  for (const { at, stores } of samples) {
    const seen = stores[store];
    const last = terms.at(-1);
    const hadPrimary = hasPrimary;
    if (hadPrimary && last) last.to = Math.min(at, last.to + 20_000);
    hasPrimary = Boolean(seen?.primary);
    if (!seen?.primary) continue;
    if (hadPrimary && last?.member === seen.primary && last.epoch === seen.epoch) last.to = at;
    else terms.push({ member: seen.primary, epoch: seen.epoch, from: at, to: at });
  }
  return terms;
}

/** One lane for each member that was primary, and a bar for each epoch. */
export const PrimaryChart = memo(function PrimaryChart(props: Props): VNode {
  const { store, recent } = props;
  const colourOf = coloursFor(props);
  const measures = useMeasures();
  const { width, left, nameMax } = measures;
  const x = scaleOf(recent.samples, measures);
  const terms = termsOf(recent.samples, store);
  const lanes = [...new Set(terms.map(({ member }) => member))];
  const height = lanes.length * 26 + 24;
  const text = terms.map(({ member, epoch }) => `${member} in epoch ${epoch}`).join(", then ");
  return html`<figure><figcaption>Primary over time</figcaption>
    <svg viewBox="0 0 ${width} ${height}" role="img" aria-label=${text}>
      ${lanes.map((member, lane) => html`<text x=${left - 8} y=${lane * 26 + 16} text-anchor="end">${shortened(member, nameMax)}</text>`)}
      ${terms.map(({ member, epoch, from, to }) => {
        const lane = lanes.indexOf(member);
        const wide = Math.max(4, x(to) - x(from));
        return html`<rect class=${colourOf(member)} x=${x(from)} y=${lane * 26 + 2} width=${wide} height="20" rx="3" />
          ${wide > 80 && html`<text class="inside" x=${x(from) + 8} y=${lane * 26 + 16}>epoch ${epoch}</text>`}`;
      })}
      <${Times} samples=${recent.samples} measures=${measures} y=${height - 4} />
    </svg></figure>`;
});

const plotHeight = 110;

type Copy = Samples[number]["stores"][string]["behind"][string];
/** One way in which standbys are behind their primary. */
interface Lag {
  readonly title: string;
  /** Returns null if the lag is unknown. */
  readonly of: (copy: Copy) => number | null;
  /** Lag below this value is normal. */
  readonly little: number;
  /** The unit in which `describe` states this value. */
  readonly unitOf: (value: number) => number;
  readonly describe: (value: number) => string;
}
export const receiveLag: Lag = {
  title: "Not yet received from the primary",
  of: ({ bytes }) => bytes,
  little: mebibyte,
  unitOf: () => mebibyte,
  describe: describeSize,
};
export const replayLag: Lag = {
  title: "Received, and not yet replayed",
  of: ({ bytes, replayMs }) => (bytes === null && replayMs === 0 ? null : replayMs),
  little: 1_000,
  unitOf: (ms) => (ms < 120_000 ? 1000 : 60_000),
  describe: (ms) => describeSpan(Math.round(ms)),
};

export const LagChart = memo(function LagChart(props: Props & { readonly lag: Lag }): VNode {
  const { store, recent, lag } = props;
  const colourOf = coloursFor(props);
  const measures = useMeasures();
  const { width, left } = measures;
  const x = scaleOf(recent.samples, measures);
  const members = [
    ...new Set(recent.samples.flatMap(({ stores }) => Object.keys(stores[store]?.behind ?? {}))),
  ];
  const lagOf = (sample: Samples[number], member: string) => {
    const copy = sample.stores[store]?.behind[member];
    return copy === undefined ? null : lag.of(copy);
  };
  const most = Math.max(
    lag.little,
    ...recent.samples.flatMap((sample) => members.map((member) => lagOf(sample, member) ?? 0)),
  );
  if (most === lag.little)
    return html`<figure><figcaption>${lag.title}: at most ${lag.describe(most)} at each standby, in every sample.</figcaption></figure>`;
  const ticks = ticksFor(most, lag.unitOf(most));
  const y = (value: number) => Math.round(8 + (1 - value / ticks[0]) * (plotHeight - 8));
  // The line is broken where nothing is known.
  const path = (member: string) => {
    const values = recent.samples.map((sample) => lagOf(sample, member));
    const pathCommand = (at: number) => ((values[at - 1] ?? null) === null ? "M" : "L");
    return values
      .map((value, at) =>
        value === null ? "" : `${pathCommand(at)}${x(recent.samples[at]?.at ?? 0)} ${y(value)}`,
      )
      .join("");
  };
  return html`<figure><figcaption>${lag.title}: ${members.map((member) => html`<span class="key"><i class=${colourOf(member)}></i>${member}</span>`)}</figcaption>
    <svg viewBox="0 0 ${width} ${plotHeight + 24}" role="img" aria-label=${`At most ${lag.describe(most)} behind`}>
      ${ticks.map((tick) => html`<line class=${tick === 0 ? "axis" : "grid"} x1=${left} x2=${width - right} y1=${y(tick)} y2=${y(tick)} /><text x=${left - 8} y=${y(tick) + 4} text-anchor="end">${tick === 0 ? "0" : lag.describe(tick)}</text>`)}
      ${members.map((member) => html`<path class="line ${colourOf(member)}" d=${path(member)} />`)}
      <${Times} samples=${recent.samples} measures=${measures} y=${plotHeight + 18} />
    </svg></figure>`;
});

function Times(props: { readonly samples: Samples; readonly measures: Measures; readonly y: number }): VNode {
  const { samples, measures, y } = props;
  const { width, left } = measures;
  const clock = (at = 0) => new Date(at).toISOString().slice(11, 16);
  return html`<text x=${left} y=${y}>${clock(samples[0]?.at)}</text>
    <text x=${width - right} y=${y} text-anchor="end">${clock(samples.at(-1)?.at)} UTC</text>`;
}
