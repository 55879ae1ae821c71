/**
 * Judges the links of an edge from its probes to other edges, and chooses a second path where one is bad.
 *
 * Silence is counted in probes instead of time, so a stall of this process does not count against a link.
 */
import type { RegionName } from "../../model/id.ts";
import { groupBy } from "../../model/primitives/group-by.ts";
import type { SpanMs } from "../../model/time.ts";
import type { Address } from "../../model/topology.ts";

export const probeEveryMs: SpanMs = 100;
/** Shorter: connections are closed for an interruption that TCP would have bridged. */
export const disconnectAfterProbes = 30;
/** Ten seconds of responses are judged, and a bad link must be good for as long before it is used again. */
const windowProbes = 100;
/** A third region must notice a dead region well before this edge counts its own link as cut. */
const unreliableAfterProbes = 10;

/** Longer than a round trip between continents. Higher: a stall during the first probe delays the detection of silence more. */
const longestRouteMs: SpanMs = 500;
/** More than any two round trips, so a path with a bad link comes after all others. */
const badLinkMs: SpanMs = 10_000;

export interface LinkHealth {
  /**
   * Sorted oldest first. Empty if the edge has never responded, or refuses connections, which says nothing
   * about the link.
   */
  readonly roundTripsMs: readonly SpanMs[];
  /** Probes since the last response, and those that were still in flight then. */
  readonly unanswered: number;
  /** For how many more probes the link counts as bad. */
  readonly penalty: number;
  /** Set from an interruption of a second until the link has been good for `windowProbes`. */
  readonly interruption?: Interruption | undefined;
}

interface Interruption {
  readonly probesAgo: number;
  /** It was a cut, or not the first. A single short interruption moves no traffic once it is over. */
  readonly isSerious: boolean;
}

export const unknownLink: LinkHealth = { roundTripsMs: [], unanswered: 0, penalty: 0 };

export function afterProbe(link: LinkHealth): LinkHealth {
  if (link.roundTripsMs.length === 0) return link;
  const unanswered = link.unanswered + 1;
  const isBad = disconnectAfterProbes <= unanswered || isLossy(link);
  const penalty = isBad ? windowProbes : Math.max(0, link.penalty - 1);
  return { ...link, unanswered, penalty, interruption: nextInterruption(link.interruption, unanswered) };
}

function nextInterruption(last: Interruption | undefined, unanswered: number): Interruption | undefined {
  if (unanswered < unreliableAfterProbes)
    return last && last.probesAgo + 1 < windowProbes ? { ...last, probesAgo: last.probesAgo + 1 } : undefined;
  const wasSerious = last !== undefined && (last.isSerious || 0 < last.probesAgo);
  return { probesAgo: 0, isSerious: wasSerious || disconnectAfterProbes <= unanswered };
}

/** A returning host refuses connections until its edge runs. Its services may be up sooner, but cannot reach their database. */
export function afterRefusal({ interruption }: LinkHealth): LinkHealth {
  return { ...unknownLink, interruption };
}

export function afterResponse(link: LinkHealth, roundTripMs: SpanMs, inFlight: number): LinkHealth {
  // Time in which this process sent no probes was its own stall. Subtracting it must not yield a new shortest round trip,
  // because all later responses would be overdue by that measure.
  const shortestMs = Math.min(...link.roundTripsMs, longestRouteMs);
  const ms = Math.min(roundTripMs, Math.max((inFlight + 1) * probeEveryMs, shortestMs));
  return {
    ...link,
    roundTripsMs: [...link.roundTripsMs, ms].slice(-windowProbes),
    unanswered: inFlight,
  };
}

/** TCP retransmits a lost probe after the next one is acknowledged, which costs a probe interval and a round trip. */
function lateAfterMs({ roundTripsMs }: LinkHealth): SpanMs {
  return 1.5 * Math.min(...roundTripsMs) + probeEveryMs;
}

/** Loss delays responses again and again. A stalled process delays many, but in one run. */
function isLossy(link: LinkHealth): boolean {
  const limitMs = lateAfterMs(link);
  const late = link.roundTripsMs.map((ms) => limitMs < ms);
  const runs = late.filter((isLate, at) => isLate && !late[at - 1]).length;
  return 6 <= runs && windowProbes / 5 <= late.filter(Boolean).length;
}

/** The round trip, plus `badLinkMs` if the link is bad. Returns null if it can carry no second path. */
export function linkCostMs(link: LinkHealth): SpanMs | null {
  const { roundTripsMs, unanswered, penalty } = link;
  if (roundTripsMs.length === 0 || unreliableAfterProbes <= unanswered) return null;
  // Far stricter than `isLossy`: all links of an overloaded edge look nearly lossy, and a detour would only add load.
  const limitMs = lateAfterMs(link);
  const isClean = penalty === 0 && roundTripsMs.filter((ms) => limitMs < ms).length <= windowProbes / 20;
  return Math.round(Math.min(...roundTripsMs)) + (isClean ? 0 : badLinkMs);
}

export interface PeerEdge {
  readonly region: RegionName;
  readonly admin: Address;
}

export interface PeerLink extends PeerEdge {
  readonly health: LinkHealth;
  /** What that edge last reported: the regions that it reaches, each with its `linkCostMs`. */
  readonly reaches: Readonly<Record<RegionName, SpanMs>>;
}

/** The `linkCostMs` of the best link to each region. */
export function costsByRegion(links: readonly Pick<PeerLink, "region" | "health">[]): PeerLink["reaches"] {
  const reaches: Record<string, number> = {};
  for (const { region, health } of links) {
    const costMs = linkCostMs(health);
    if (costMs !== null) reaches[region] = Math.min(costMs, reaches[region] ?? costMs);
  }
  return reaches;
}

export interface PathsView {
  /** Regions whose edges are all overdue. */
  readonly silent: readonly RegionName[];
  /** Those that have been silent for seconds. */
  readonly cut: readonly RegionName[];
  /** Regions without a second path whose links flap, are cut, or have only just returned. The field is absent if there are none. */
  readonly unstable?: readonly RegionName[];
  /** Region with a bad link -> the edges that reach it better, the shortest path first. */
  readonly detours: Readonly<Record<RegionName, readonly PeerEdge[]>>;
}

export const directPaths: PathsView = { silent: [], cut: [], detours: {} };

export function choosePaths(links: readonly PeerLink[]): PathsView {
  const known = links.filter(({ health }) => health.roundTripsMs.length > 0);
  const byRegion = [...groupBy(known, ({ region }) => region)];
  const regionsWhere = (holds: (health: LinkHealth) => boolean) =>
    byRegion.filter(([, all]) => all.every(({ health }) => holds(health))).map(([region]) => region);
  const cut = regionsWhere(({ unanswered }) => disconnectAfterProbes <= unanswered);
  const detours = regionsWhere(({ penalty }) => 0 < penalty)
    .map((region) => [region, relaysTo(region, known, cut.includes(region))] as const)
    .filter(([, relays]) => relays.length > 0);
  const unstable = [...groupBy(links, ({ region }) => region)]
    .filter(([, all]) => all.every(({ health }) => health.interruption?.isSerious))
    .map(([region]) => region)
    .filter((region) => !detours.some(([relayed]) => relayed === region));
  return {
    // The latest probe has only just left.
    silent: regionsWhere((health) => lateAfterMs(health) < (health.unanswered - 1) * probeEveryMs),
    cut,
    ...(0 < unstable.length && { unstable }),
    detours: Object.fromEntries(detours),
  };
}

function relaysTo(destination: RegionName, links: readonly PeerLink[], isCut: boolean): readonly PeerEdge[] {
  return links
    .flatMap(({ region, admin, health, reaches }) => {
      const [firstMs, secondMs] = [linkCostMs(health), reaches[destination]];
      if (firstMs === null || secondMs === undefined) return [];
      if (!isCut && badLinkMs <= firstMs + secondMs) return [];
      // Coarse steps keep jitter from reordering equal paths.
      return [{ edge: { region, admin }, rank: Math.round((firstMs + secondMs) / 50) }];
    })
    .sort((a, b) => a.rank - b.rank)
    .map(({ edge }) => edge);
}
