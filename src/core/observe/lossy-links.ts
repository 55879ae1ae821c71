/**
 * Finds out from the beacons whether all links of one host lose packets, while links between other regions do not.
 *
 * Twenty beacons measure loss only roughly, so the excess over the limit is summed until it is significant (CUSUM).
 */
import { unusableAfterMs } from "../model/database/reachability.ts";
import { regionOfHost } from "../model/hosts.ts";
import type { HostName } from "../model/id.ts";
import type { LinkView, LossyLinks } from "../model/status.ts";
import type { Topology } from "../model/topology.ts";

/** At 5 % most commits are unaffected; at 15 % they take seconds. */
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

export interface LossEvidence {
  readonly seconds: number;
  readonly excess: number;
  /** Rises by one with each second of heavy loss, and falls by one with each other second. */
  readonly heavySeconds: number;
  /** The excess of each direction of each link, by `from to`. */
  readonly oneWay: Readonly<Record<string, number>>;
  readonly verdict: LossyLinks | null;
}

export const noLoss: LossEvidence = { seconds: 0, excess: 0, heavySeconds: 0, oneWay: {}, verdict: null };

/** Call once a second. The verdict stays the same object until it says something new. */
export function observeLoss(
  before: LossEvidence,
  topology: Topology,
  self: HostName,
  links: readonly LinkView[],
  isScattered = false,
): LossEvidence {
  const remote = links.filter(({ from, to }) => regionOfHost(topology, from) !== regionOfHost(topology, to));
  const lossOf = (from: HostName, to: HostName) =>
    remote.find((link) => link.from === from && link.to === to)?.lostPercent ?? 100;
  // Total loss is a stopped agent, a firewall or a partition, which the lease handles.
  const peers = remote
    .filter(({ from, to, lostPercent }) => to === self && lostPercent < 100 && lossOf(self, from) < 100)
    .map(({ from }) => from);
  const losses = peers.map((peer) => (lossOf(peer, self) + lossOf(self, peer)) / 2);
  const clean = peers.flatMap((from) =>
    peers.filter((to) => lossOf(from, to) + lossOf(to, from) <= cleanPercent).map((to) => ({ from, to })),
  );
  if (clean.length === 0) return noLoss;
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
  const mean = losses.reduce((sum, loss) => sum + loss, 0) / losses.length;
  const percent = Math.min(mean, 2 * Math.min(...losses));
  const seconds = before.seconds + 1;
  const excess = Math.max(0, Math.min(2 * significantExcess, before.excess + percent - limitPercent));
  const isSignificant = significantExcess <= excess || significantOneWayExcess <= oneWayExcess;
  const heavySecondsNeeded = unusableAfterMs(topology.profile) / 1000 - measurementLagSeconds;
  const step = isScattered && heavyPercent < percent ? 1 : -1;
  const heavySeconds = Math.max(0, Math.min(heavySecondsNeeded, before.heavySeconds + step));
  const isHeavy = heavySeconds === heavySecondsNeeded;
  const evidence = { seconds, excess, heavySeconds, oneWay };
  if (!isHeavy && (seconds < secondsMin || !isSignificant)) return { ...evidence, verdict: null };
  const isSame =
    before.verdict?.isHeavy === isHeavy && JSON.stringify(before.verdict.clean) === JSON.stringify(clean);
  return {
    ...evidence,
    verdict: isSame ? before.verdict : { lostPercent: Math.round(mean), isHeavy, clean },
  };
}
