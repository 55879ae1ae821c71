/** The distances between regions, as agents measure and publish them. */
import { hostsOf, regionOfHost } from "../../model/hosts.ts";
import type { HostName, RegionName } from "../../model/id.ts";
import type { AgentRecord } from "../../model/record.ts";
import type { SpanMs } from "../../model/time.ts";
import type { Topology } from "../../model/topology.ts";

/** The round trip between two regions, or 0 if it is negligible (`toleranceMs`) or has not been measured. */
export type RoundTripOf = (from: RegionName, to: RegionName) => SpanMs;

const stepMs: SpanMs = 10;
/** More than half a step, so that a round trip between two steps does not alternate between them and move traffic each time. */
export const toleranceMs: SpanMs = 7.5;

/**
 * Returns the round trips that an agent publishes next, or undefined if all are negligible. `measured` is its
 * shortest recent round trip to each host.
 */
export function publishedRoundTrips(
  topology: Topology,
  measured: ReadonlyMap<HostName, SpanMs>,
  published: AgentRecord["roundTripMs"],
): AgentRecord["roundTripMs"] {
  const shortest = new Map<RegionName, SpanMs>();
  for (const [host, ms] of measured) {
    const region = regionOfHost(topology, host);
    shortest.set(region, Math.min(ms, shortest.get(region) ?? ms));
  }
  let next = published;
  for (const [region, ms] of shortest)
    if (toleranceMs < Math.abs(ms - (published?.[region] ?? 0)))
      next = { ...next, [region]: Math.round(ms / stepMs) * stepMs };
  return next;
}

/** Either end of a link may report it, so the restart of one agent changes nothing. */
export function roundTripsIn(
  topology: Topology,
  agents: Readonly<Record<HostName, { readonly record: Pick<AgentRecord, "roundTripMs"> }>>,
): RoundTripOf {
  const roundTripByPair = new Map<string, SpanMs>();
  const keyOf = (a: RegionName, b: RegionName) => (a < b ? `${a} ${b}` : `${b} ${a}`);
  for (const { name, region } of hostsOf(topology))
    for (const [other, ms] of Object.entries(agents[name]?.record.roundTripMs ?? {})) {
      const key = keyOf(region, other);
      if (other !== region) roundTripByPair.set(key, Math.max(ms, roundTripByPair.get(key) ?? 0));
    }
  return (from, to) => (roundTripByPair.size === 0 ? 0 : (roundTripByPair.get(keyOf(from, to)) ?? 0));
}
