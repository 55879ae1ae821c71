/**
 * What each region hears of the others in, which links between them are bad out. A link has a direction.
 *
 * - A link is named if it loses beacons while another region hears the sender well, and the listener hears another region
 *     well: each with at most half the loss, since all links of a region that comes back from a cut have lost about the same.
 * - Who hears nobody is itself cut off, and accuses nobody; who is heard by nobody is down or cut off, and no link is to blame.
 * - With two regions alone nobody can tell a link from its ends: nothing is named.
 */
import type { RegionName } from "../model/id.ts";
import type { LinkView } from "../model/status.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";

/** One direction, as its listener measures it. */
export interface LinkMeasurement {
  readonly lostPercent: number;
  /** There and back; null: not known yet. */
  readonly roundTripMs: SpanMs | null;
}

/** Sender -> what is heard of it. Who was never heard is not in it: a firewall is no broken link. */
export type LinkMeasurements = Readonly<Record<RegionName, LinkMeasurement>>;

/** A fifth lost costs TCP most of its speed; one in twenty is a bad day. In between a link stays what it was. */
const badFromPercent = 20;
const goodUpToPercent = 5;

/** `rows`: listener -> its hearings, of those that were heard of lately. `before`: links that were bad so far, as `linkName`. */
export function judgeLinks(
  rows: ReadonlyMap<RegionName, LinkMeasurements>,
  before: ReadonlySet<string> = new Set(),
): readonly LinkView[] {
  const all = [...rows].flatMap(([to, hearings]) =>
    Object.entries(hearings).map(([from, hearing]) => ({ from, to, ...hearing })),
  );
  return all.map((link) => {
    const limit = before.has(linkName(link)) ? goodUpToPercent : badFromPercent - 1;
    const isBetter = ({ lostPercent }: LinkMeasurement) =>
      lostPercent < badFromPercent && lostPercent <= link.lostPercent / 2;
    const isHeard = all.some((other) => other.from === link.from && other.to !== link.to && isBetter(other));
    const hears = all.some((other) => other.to === link.to && other.from !== link.from && isBetter(other));
    return { ...link, isBad: limit < link.lostPercent && isHeard && hears };
  });
}

export function linkName({ from, to }: Pick<LinkView, "from" | "to">): string {
  return `${from} -> ${to}`;
}

/** What came of one sender: numbered beacons, the latest last. */
export interface Trace {
  /** The start of the sender, after which its numbers begin at 0 again. */
  readonly boot: string;
  /** The number that was heard first: what is missing since then is lost, also at the edge of the window. */
  readonly first: number;
  readonly lastAt: InstantMs;
  readonly numbers: readonly number[];
  readonly roundTripsMs: readonly SpanMs[];
}

export const beaconEveryMs: SpanMs = 500;
/** Ten seconds of them: a cut link has lost a fifth of its beacons after two and a half. */
const window = 20;

/** The pause before the next beacon. It is shorter while a link loses some, because two a second need up to a minute to tell 15 % from 5 %. */
export function beaconPauseMs(links: readonly LinkMeasurement[]): SpanMs {
  const isLossy = links.some(({ lostPercent }) => 0 < lostPercent && lostPercent < 100);
  return isLossy ? beaconEveryMs / 4 : beaconEveryMs;
}

export interface Beacon {
  readonly boot: string;
  readonly number: number;
  readonly at: InstantMs;
  readonly roundTripMs: SpanMs | null;
}

export function recordBeacon(trace: Trace | null, { boot, number, at, roundTripMs }: Beacon): Trace {
  const known = trace?.boot === boot ? trace : null;
  if (known?.numbers.includes(number)) return known;
  const numbers = [...(known?.numbers ?? []), number].sort((a, b) => a - b);
  const last = numbers.at(-1) as number;
  const roundTripsMs = [...(trace?.roundTripsMs ?? []), ...(roundTripMs === null ? [] : [roundTripMs])];
  return {
    boot,
    first: Math.min(known?.first ?? number, number),
    lastAt: at,
    numbers: numbers.filter((each) => last - window < each),
    roundTripsMs: roundTripsMs.slice(-window),
  };
}

/** A sender that is late is not lossy: only numbers that are missing count, and silence since the last one. */
export function measureLink(
  { first, numbers, lastAt, roundTripsMs }: Trace,
  now: InstantMs,
): LinkMeasurement {
  const last = numbers.at(-1) ?? first;
  const silent = Math.max(0, Math.floor((now - lastAt) / beaconEveryMs) - 1);
  const expected = Math.min(window, last - first + 1 + silent);
  const heard = numbers.filter((number) => last + silent - window < number).length;
  const sorted = [...roundTripsMs].sort((a, b) => a - b);
  return {
    // Of a whole window, also while less is known: or of two senders that fall silent the younger one would seem worse.
    lostPercent: Math.round((100 * Math.max(0, expected - heard)) / window),
    roundTripMs: sorted[Math.floor(sorted.length / 2)] ?? null,
  };
}

/** The shortest recent round trip, because a busy host only ever adds to it. null: there are too few samples. */
export function distanceOf({ roundTripsMs }: Trace): SpanMs | null {
  return roundTripsMs.length < window / 2 ? null : Math.min(...roundTripsMs);
}
