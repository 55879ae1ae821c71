/**
 * Finds out from the beacons whether all links of one host lose packets, while links between other regions do not.
 *
 * Twenty beacons measure loss only roughly, so the excess over the limit is summed until it is significant (CUSUM).
 * Less loss counts only while commits stall: at 5 % and 70 ms, TCP needs over ten seconds for a megabyte of WAL.
 */
import { unusableAfterMs } from "../model/database/reachability.ts";
import { regionOfHost } from "../model/hosts.ts";
import type { HostName } from "../model/id.ts";
import type { LinkView, LossyLinks } from "../model/status.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";
import type { Topology } from "../model/topology.ts";
import { linkName } from "./links.ts";

/** At 5 % small commits are unaffected; at 15 % they take seconds. */
const limitPercent = 10;
/** In percent times seconds: 15 % of loss reach it in about 12 s. */
const significantExcess = 35;
/** One interruption shows as loss for its own length and up to ten more seconds. After five, the other agents' reports expire. */
const secondsMin = 16;
/** For one direction of one link, which is measured more roughly. A second adds at most `limitPercent`, so 15 % take about a minute. */
const significantOneWayExcess = 200;
/** From this loss on, a third of all round trips fail, and TCP's backoff stalls connections. */
const heavyPercent = 18;
/** The measured loss takes this long to follow the real one. */
const measurementLagSeconds = 2;
/** One lost beacon of twenty. */
const cleanPercent = 5;
/** A link with light loss is rarely without any for this long. */
const losslessSecondsMin = 30;
/** One short interruption may drop one beacon of each peer, so light loss needs this many more. */
const furtherDropsMin = 3;
/** A shorter burst of loss moves nothing, like a shorter interruption. */
const dropsSpanMinMs: SpanMs = 5000;

export interface LossSigns {
  readonly isScattered: boolean;
  /** Covers incoming beacons only, because a bulk write may itself fill the outgoing links. */
  readonly recentDropsFrom: (host: HostName) => readonly InstantMs[];
  /** How long commits on this host have waited for standbys in other regions. */
  readonly commitWaitMs: SpanMs;
}

interface LossRate {
  readonly seconds: number;
  readonly excess: number;
  /** Rises by one with each second of heavy loss, and falls by one with each other second. */
  readonly heavySeconds: number;
  /** The excess of each direction of each link, by `from to`. */
  readonly oneWay: Readonly<Record<string, number>>;
  readonly verdict: LossyLinks | null;
}

export interface LossEvidence extends LossRate {
  /** How long each link between two peers has lost nothing, by `linkName`. */
  readonly losslessSeconds: Readonly<Record<string, number>>;
}

export const noLoss: LossEvidence = {
  seconds: 0,
  excess: 0,
  heavySeconds: 0,
  oneWay: {},
  losslessSeconds: {},
  verdict: null,
};

/** The links of one host. `peers` are the hosts of other regions that it exchanges beacons with. */
interface HostLinks {
  readonly self: HostName;
  readonly peers: readonly HostName[];
  readonly clean: LossyLinks["clean"];
  readonly lossOf: (from: HostName, to: HostName) => number;
}

/** Call once a second. The verdict stays the same object until it says something new. */
export function observeLoss(
  before: LossEvidence,
  topology: Topology,
  self: HostName,
  links: readonly LinkView[],
  signs: LossSigns,
): LossEvidence {
  const remote = links.filter(({ from, to }) => regionOfHost(topology, from) !== regionOfHost(topology, to));
  const lossOf = (from: HostName, to: HostName) =>
    remote.find((link) => link.from === from && link.to === to)?.lostPercent ?? 100;
  // Total loss is a stopped agent, a firewall or a partition, which the lease handles.
  const peers = remote
    .filter(({ from, to, lostPercent }) => to === self && lostPercent < 100 && lossOf(self, from) < 100)
    .map(({ from }) => from);
  const clean = peers.flatMap((from) =>
    peers.filter((to) => lossOf(from, to) + lossOf(to, from) <= cleanPercent).map((to) => ({ from, to })),
  );
  if (clean.length === 0) return noLoss;
  const losslessSeconds = Object.fromEntries(
    clean
      .filter(({ from, to }) => lossOf(from, to) + lossOf(to, from) === 0)
      .map((link) => [linkName(link), (before.losslessSeconds[linkName(link)] ?? 0) + 1]),
  );
  const hostLinks = { self, peers, clean, lossOf };
  const heavySecondsNeeded = unusableAfterMs(topology.profile) / 1000 - measurementLagSeconds;
  const rate = observeRate(before, hostLinks, signs.isScattered, heavySecondsNeeded);
  const isStalled = heavySecondsNeeded * 1000 <= signs.commitWaitMs;
  const verdict = (isStalled ? judgeStall(hostLinks, signs, losslessSeconds) : null) ?? rate.verdict;
  const isSame =
    before.verdict?.isHeavy === verdict?.isHeavy &&
    JSON.stringify(before.verdict?.clean) === JSON.stringify(verdict?.clean);
  return { ...rate, losslessSeconds, verdict: isSame ? before.verdict : verdict };
}

/** Blames stalled commits on light loss, if all links of this host drop beacons and some other link drops none. */
function judgeStall(
  { self, peers, clean, lossOf }: HostLinks,
  { recentDropsFrom }: LossSigns,
  losslessSeconds: LossEvidence["losslessSeconds"],
): LossyLinks | null {
  const drops = peers.map((peer) => recentDropsFrom(peer));
  const all = drops.flat();
  const isLasting =
    peers.length + furtherDropsMin <= all.length && dropsSpanMinMs <= Math.max(...all) - Math.min(...all);
  const lossless = clean.filter((link) => losslessSecondsMin <= (losslessSeconds[linkName(link)] ?? 0));
  if (!isLasting || lossless.length === 0 || drops.some(({ length }) => length === 0)) return null;
  const mean = total(peers.map((peer) => lossOf(peer, self) + lossOf(self, peer))) / (2 * peers.length);
  return 0 < mean ? { lostPercent: Math.ceil(mean), isHeavy: true, clean: lossless } : null;
}

function observeRate(
  before: LossRate,
  { self, peers, clean, lossOf }: HostLinks,
  isScattered: boolean,
  heavySecondsNeeded: number,
): LossRate {
  const losses = peers.map((peer) => (lossOf(peer, self) + lossOf(self, peer)) / 2);
  const oneWay: Record<string, number> = {};
  const addOneWay = (from: HostName, to: HostName) => {
    const sum =
      (before.oneWay[`${from} ${to}`] ?? 0) + Math.min(limitPercent, lossOf(from, to) - limitPercent);
    if (0 < sum) oneWay[`${from} ${to}`] = Math.min(sum, 1.5 * significantOneWayExcess);
    return sum;
  };
  const oneWayExcess = Math.min(
    ...peers.map((peer) => Math.max(addOneWay(self, peer), addOneWay(peer, self))),
  );
  // A lossy link sometimes delivers twenty beacons in a row, so one such second only halves the evidence.
  if (losses.includes(0))
    return { ...noLoss, seconds: Math.floor(before.seconds / 2), excess: before.excess / 2, oneWay };
  // One terrible link must not make up for a nearly good one.
  const mean = total(losses) / losses.length;
  const percent = Math.min(mean, 2 * Math.min(...losses));
  const seconds = before.seconds + 1;
  const excess = Math.max(0, Math.min(2 * significantExcess, before.excess + percent - limitPercent));
  const isSignificant = significantExcess <= excess || significantOneWayExcess <= oneWayExcess;
  const step = isScattered && heavyPercent < percent ? 1 : -1;
  const heavySeconds = Math.max(0, Math.min(heavySecondsNeeded, before.heavySeconds + step));
  const isHeavy = heavySeconds === heavySecondsNeeded;
  const evidence = { seconds, excess, heavySeconds, oneWay };
  if (!isHeavy && (seconds < secondsMin || !isSignificant)) return { ...evidence, verdict: null };
  return { ...evidence, verdict: { lostPercent: Math.round(mean), isHeavy, clean } };
}

function total(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0);
}
