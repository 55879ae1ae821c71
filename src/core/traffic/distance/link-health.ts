/**
 * Assesses an edge's links by probing the other edges, and routes around a bad link through a relay edge (a
 * detour). A link is bad if it loses packets or is disconnected.
 *
 * Outages are measured in unanswered probes instead of time, so a stall of this process does not count
 * against a link.
 */
import type { RegionName } from "../../model/id.ts";
import type { SpanMs } from "../../model/time.ts";
import type { Address } from "../../model/topology.ts";

export const probeEveryMs: SpanMs = 100;
/**
 * Unanswered probes after which a link counts as disconnected. A lower value would close connections during
 * interruptions that TCP can recover from.
 */
export const disconnectAfterProbes = 30;
/** The sample window (10 s). A bad link must also stay healthy for this long before it is used again. */
const windowProbes = 100;
/**
 * Unanswered probes after which a link cannot be part of a detour. It is well below `disconnectAfterProbes`,
 * so that relays stop advertising a dead region before this edge looks for a detour to it.
 */
const unreliableAfterProbes = 10;

/**
 * Caps the assumed minimum round trip, and exceeds any round trip between continents. With a higher value, a
 * process stall during the first probe would delay outage detection for longer.
 */
const baseRoundTripMaxMs: SpanMs = 500;
/** Exceeds the sum of any two round trips, so that a path with a bad link ranks last. */
const badLinkPenaltyMs: SpanMs = 10_000;

export interface LinkHealth {
  /**
   * Recent round trips, oldest first. Empty if the peer has never responded or refuses connections, since
   * neither shows the quality of the link.
   */
  readonly roundTripsMs: readonly SpanMs[];
  /** The number of probes sent since the last response, plus those that were in flight when it arrived. */
  readonly unanswered: number;
  /** The number of further probes during which the link still counts as bad. */
  readonly holdDownProbes: number;
  /** Set once the link has been unresponsive for a second. Cleared after `windowProbes` without an interruption. */
  readonly interruption?: Interruption | undefined;
}

interface Interruption {
  readonly probesAgo: number;
  /**
   * True if the link was disconnected, or interrupted repeatedly. A single short interruption does not affect
   * routing once it is over.
   */
  readonly isSerious: boolean;
}

export const unknownLink: LinkHealth = { roundTripsMs: [], unanswered: 0, holdDownProbes: 0 };

export function afterProbe(link: LinkHealth): LinkHealth {
  if (link.roundTripsMs.length === 0) return link;
  const unanswered = link.unanswered + 1;
  const isBad = disconnectAfterProbes <= unanswered || isLossy(link);
  const holdDownProbes = isBad ? windowProbes : Math.max(0, link.holdDownProbes - 1);
  return {
    ...link,
    unanswered,
    holdDownProbes,
    interruption: nextInterruption(link.interruption, unanswered),
  };
}

function nextInterruption(last: Interruption | undefined, unanswered: number): Interruption | undefined {
  if (unanswered < unreliableAfterProbes)
    return last && last.probesAgo + 1 < windowProbes ? { ...last, probesAgo: last.probesAgo + 1 } : undefined;
  const wasSerious = last !== undefined && (last.isSerious || 0 < last.probesAgo);
  return { probesAgo: 0, isSerious: wasSerious || disconnectAfterProbes <= unanswered };
}

/**
 * Resets the link after a refused connection, but keeps its interruption. A restarting host refuses
 * connections until its edge runs. Its services may be up sooner, but cannot reach their database.
 */
export function afterRefusal({ interruption }: LinkHealth): LinkHealth {
  return { ...unknownLink, interruption };
}

export function afterResponse(link: LinkHealth, roundTripMs: SpanMs, inFlight: number): LinkHealth {
  // If fewer probes were sent than the elapsed time implies, this process was stalled, so that time is excluded.
  // The result must not become a new minimum round trip, or all later responses would look late.
  const shortestMs = Math.min(...link.roundTripsMs, baseRoundTripMaxMs);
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

/** Packet loss causes many separate runs of late responses, whereas a process stall causes a single run. */
function isLossy(link: LinkHealth): boolean {
  const limitMs = lateAfterMs(link);
  const late = link.roundTripsMs.map((ms) => limitMs < ms);
  const runs = late.filter((isLate, index) => isLate && !late[index - 1]).length;
  return 6 <= runs && windowProbes / 5 <= late.filter(Boolean).length;
}

/**
 * Returns the minimum round trip, plus `badLinkPenaltyMs` if the link is degraded. Returns null if the link
 * cannot be part of a detour.
 */
export function linkCostMs(link: LinkHealth): SpanMs | null {
  const { roundTripsMs, unanswered, holdDownProbes } = link;
  if (roundTripsMs.length === 0 || unreliableAfterProbes <= unanswered) return null;
  // Far stricter than `isLossy`: all links of an overloaded edge look nearly lossy, and a detour would only add load.
  const limitMs = lateAfterMs(link);
  const isClean =
    holdDownProbes === 0 && roundTripsMs.filter((ms) => limitMs < ms).length <= windowProbes / 20;
  return Math.round(Math.min(...roundTripsMs)) + (isClean ? 0 : badLinkPenaltyMs);
}

export interface PeerEdge {
  readonly region: RegionName;
  readonly admin: Address;
}

export interface PeerLink extends PeerEdge {
  readonly health: LinkHealth;
  /** The peer's last reported `linkCostMs` for each region that it can reach. */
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
  /** Regions in which every edge is late in responding to probes. */
  readonly silent: readonly RegionName[];
  /** Disconnected regions: every edge there has at least `disconnectAfterProbes` unanswered probes. */
  readonly cut: readonly RegionName[];
  /** Regions without a detour whose links are flapping, disconnected or only just recovered. Omitted if empty. */
  readonly unstable?: readonly RegionName[];
  /** The relay edges for each region whose direct links are bad, shortest path first. */
  readonly detours: Readonly<Record<RegionName, readonly PeerEdge[]>>;
}

export const directPaths: PathsView = { silent: [], cut: [], detours: {} };

export function choosePaths(links: readonly PeerLink[]): PathsView {
  const measuredLinks = links.filter(({ health }) => health.roundTripsMs.length > 0);
  const byRegion = [...Map.groupBy(measuredLinks, ({ region }) => region)];
  const regionsWhere = (predicate: (health: LinkHealth) => boolean) =>
    byRegion.filter(([, all]) => all.every(({ health }) => predicate(health))).map(([region]) => region);
  const cut = regionsWhere(({ unanswered }) => disconnectAfterProbes <= unanswered);
  const detours = regionsWhere(({ holdDownProbes }) => 0 < holdDownProbes)
    .map((region) => [region, relaysTo(region, measuredLinks, cut.includes(region))] as const)
    .filter(([, relays]) => relays.length > 0);
  const unstable = [...Map.groupBy(links, ({ region }) => region)]
    .filter(([, all]) => all.every(({ health }) => health.interruption?.isSerious))
    .map(([region]) => region)
    .filter((region) => !detours.some(([relayed]) => relayed === region));
  return {
    // The latest probe was only just sent, so it does not count.
    silent: regionsWhere((health) => lateAfterMs(health) < (health.unanswered - 1) * probeEveryMs),
    cut,
    ...(0 < unstable.length && { unstable }),
    detours: Object.fromEntries(detours),
  };
}

function relaysTo(destination: RegionName, links: readonly PeerLink[], isCut: boolean): readonly PeerEdge[] {
  return links
    .flatMap(({ region, admin, health, reaches }) => {
      const [firstHopMs, secondHopMs] = [linkCostMs(health), reaches[destination]];
      if (firstHopMs === null || secondHopMs === undefined) return [];
      if (!isCut && badLinkPenaltyMs <= firstHopMs + secondHopMs) return [];
      // Coarse steps keep jitter from reordering equal paths.
      return [{ edge: { region, admin }, rank: Math.round((firstHopMs + secondHopMs) / 50) }];
    })
    .sort((a, b) => a.rank - b.rank)
    .map(({ edge }) => edge);
}
