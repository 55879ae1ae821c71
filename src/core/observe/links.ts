/**
 * Determines the bad links between regions from the beacons that each region receives. Links are directed.
 *
 * - A link is reported if it loses beacons while another region receives the sender well, and the listener
 * receives another region well. "Well" means at most half the loss, since all links of a region that recovers
 * from a partition have lost about the same.
 * - A region that receives no beacons is itself isolated, and its reports blame no link. A region whose
 * beacons reach no other is down or isolated, and no link is blamed.
 * - With only two regions, a bad link cannot be distinguished from a bad endpoint, so nothing is reported.
 */
import type { HostName } from "../model/id.ts";
import type { LinkView } from "../model/status.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";

/** One direction, as its listener measures it. */
export interface LinkMeasurement {
  readonly lostPercent: number;
  /** Null until the round trip has been measured. */
  readonly roundTripMs: SpanMs | null;
}

/**
 * Measurements by sender. A sender whose beacons never arrived is omitted, because a firewall is not a broken
 * link.
 */
export type LinkMeasurements = Readonly<Record<HostName, LinkMeasurement>>;

/**
 * Losing a fifth of the packets costs TCP most of its speed, while one in twenty is tolerable. In between, a
 * link keeps its state.
 */
const badFromPercent = 20;
const goodUpToPercent = 5;

/**
 * `rows` has the measurements of each listener that reported recently. `before` has the `linkName` of each
 * link that was bad until now.
 */
export function judgeLinks(
  rows: ReadonlyMap<HostName, LinkMeasurements>,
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

/** The numbered beacons received from one sender, oldest first. */
export interface Trace {
  /** The sender's boot ID. Its numbers restart at 0 with each boot. */
  readonly boot: string;
  /**
   * The first number received. Any later number that is missing counts as lost, even at the edge of the
   * window.
   */
  readonly first: number;
  readonly lastAt: InstantMs;
  readonly numbers: readonly number[];
  readonly roundTripsMs: readonly SpanMs[];
  /** When a single beacon was found missing. An interruption loses several in a row, and a busy sender loses none. */
  readonly dropsAt: readonly InstantMs[];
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
  const dropsAt = known?.dropsAt ?? [];
  return {
    boot,
    first: Math.min(known?.first ?? number, number),
    lastAt: at,
    numbers: numbers.filter((each) => last - window < each),
    roundTripsMs: roundTripsMs.slice(-window),
    dropsAt: known?.numbers.at(-1) === number - 2 ? [...dropsAt, at].slice(-window) : dropsAt,
  };
}

/** A link that loses 5 % drops about six beacons in this time. */
const dropsCountForMs: SpanMs = 15_000;

export function recentDrops({ dropsAt }: Trace, now: InstantMs): readonly InstantMs[] {
  return dropsAt.filter((at) => now - at < dropsCountForMs);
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
    // Divide by the full window even with fewer samples. Otherwise the newer of two senders that fall silent
    // would seem worse.
    lostPercent: Math.round((100 * Math.max(0, expected - heard)) / window),
    roundTripMs: sorted[Math.floor(sorted.length / 2)] ?? null,
  };
}

/**
 * The shortest recent round trip, because a busy host only ever adds to it. Returns null if there are too few
 * samples.
 */
export function distanceOf({ roundTripsMs }: Trace): SpanMs | null {
  return roundTripsMs.length < window / 2 ? null : Math.min(...roundTripsMs);
}

/** Whether beacons are missing in several places, up to the latest ones. One interruption, however long, leaves one gap. */
export function hasScatteredLoss({ numbers }: Pick<Trace, "numbers">): boolean {
  const gaps = numbers.map((number, index) => (numbers[index - 1] ?? number) + 1 < number);
  return gaps.filter(Boolean).length > 1 && gaps.slice(-window / 4).includes(true);
}
