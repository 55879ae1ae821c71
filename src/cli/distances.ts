/** Measures the round-trip time to every region, for a domain's `near` rules. */
import { probeListener } from "../adapters/adapters.ts";
import type { RegionName } from "../core/model/id.ts";
import type { SpanMs } from "../core/model/time.ts";
import type { Address, Topology } from "../core/model/topology.ts";
import { listenerAddresses } from "./listener-addresses.ts";

export interface Distance {
  readonly region: RegionName;
  /** Null if no edge of the region responds. */
  readonly roundTripMs: SpanMs | null;
}

/** The fastest of these connections counts, because the others include queueing. */
const connections = 5;

/** The nearest region first. A connection takes one round trip, whatever the edge has to do. */
export async function measureDistances(topology: Topology, timeoutMs: SpanMs): Promise<readonly Distance[]> {
  const regions = new Map<RegionName, SpanMs | null>();
  await Promise.all(
    topology.edges.map(async (edge) => {
      const { region, http, tls, tcp } = edge;
      const at = http ?? tls?.listen ?? Object.values(tcp)[0];
      if (!at) return;
      const spans = listenerAddresses(topology, edge, at).map((address) => quickestOf(address, timeoutMs));
      const quickest = Math.min(...(await Promise.all(spans)));
      const before = regions.get(region) ?? Number.POSITIVE_INFINITY;
      const nearest = Math.min(before, quickest);
      regions.set(region, Number.isFinite(nearest) ? nearest : null);
    }),
  );
  return sortDistances([...regions].map(([region, roundTripMs]) => ({ region, roundTripMs })));
}

/** Returns Infinity if the address does not respond. */
async function quickestOf(at: Address, timeoutMs: SpanMs): Promise<SpanMs> {
  let quickest = Number.POSITIVE_INFINITY;
  for (let count = 0; count < connections; count++) {
    const { ok, tookMs } = await probeListener(at, "tcp", timeoutMs);
    if (!ok) break;
    quickest = Math.min(quickest, tookMs);
  }
  return quickest;
}

export function sortDistances(distances: readonly Distance[]): readonly Distance[] {
  const orderOf = ({ roundTripMs }: Distance) => roundTripMs ?? Number.MAX_VALUE;
  return [...distances].sort((one, other) => orderOf(one) - orderOf(other));
}

/** Formats the rule for the topology. Unresponsive regions are omitted, which ranks them last. */
export function nearRule(network: string, distances: readonly Distance[]): string {
  const regions = distances.filter(({ roundTripMs }) => roundTripMs !== null).map(({ region }) => region);
  return `near:\n  - { network: ${JSON.stringify(network)}, regions: [${regions.join(", ")}] }`;
}
