/**
 * Lists the addresses at which clients may reach a region's listeners, from inside or outside its private
 * network.
 */
import type { probeListener } from "../adapters/adapters.ts";
import { isLocal } from "../core/config/decoding/units.ts";
import { type ListeningHost, reachableAddress } from "../core/config/reachable-address.ts";
import type { Address, DnsZone, Topology } from "../core/model/topology.ts";
import { inNetwork, type Network, parseNetwork } from "../core/model/traffic/network.ts";

type Sample = Awaited<ReturnType<typeof probeListener>>;
type Probe = (at: Address) => Promise<Sample>;

/** RFC 1918, 3927, 4193, 4291 and 6598. */
const privateNetworks = [
  "10.0.0.0/8",
  "172.16.0.0/12",
  "192.168.0.0/16",
  "100.64.0.0/10",
  "169.254.0.0/16",
  "fc00::/7",
  "fe80::/10",
].map((text) => parseNetwork(text) as Network);

export function isPrivate(host: string): boolean {
  return privateNetworks.some((network) => inNetwork(network, host));
}

/**
 * Detects whether this host is inside the topology's private network, by whether any private address
 * responds.
 */
export class NetworkLocation {
  readonly #results: Promise<boolean>[] = [];
  #isInside = false;

  /** Wraps a probe so that its results are recorded. */
  listen(probe: Probe): Probe {
    return (at) => {
      const sample = probe(at);
      if (isPrivate(at.host)) this.#results.push(sample.then(({ ok }) => ok));
      return sample;
    };
  }

  /** Waits for the started probes. A positive result is permanent, so that later failures count as faults. */
  async isInside(): Promise<boolean> {
    const results = await Promise.all(this.#results.splice(0));
    this.#isInside ||= results.includes(true);
    return this.#isInside;
  }
}

/** Returns the listener's own address and its region's published addresses. */
export function listenerAddresses(topology: Topology, host: ListeningHost, at: Address): readonly Address[] {
  const own = reachableAddress(topology, host, at);
  const published = (topology.dnsZones ?? []).flatMap(({ regions }) => regions[host.region] ?? []);
  const candidates = [...(own ? [own.host] : []), ...published];
  return candidates.length === 0
    ? [at]
    : [...new Set(candidates)].map((each) => ({ host: each, port: at.port }));
}

/** Returns a DNS server's listen address and its published addresses. */
export function dnsServerAddresses(
  topology: Topology,
  host: ListeningHost,
  { addresses }: DnsZone["servers"][number],
  listen: Address,
): readonly Address[] {
  const own = reachableAddress(topology, host, listen);
  const published = addresses.filter((each) => !isLocal(each)).map((each) => ({ host: each, port: 53 }));
  const candidates = [...(own ? [own] : []), ...published];
  const isFirst = (one: Address, at: number) =>
    candidates.findIndex(({ host: name, port }) => name === one.host && port === one.port) === at;
  return candidates.length === 0 ? [listen] : candidates.filter(isFirst);
}

export function probeAddresses(candidates: readonly Address[], probe: Probe): Promise<Sample> {
  return firstSuccessfulProbe(candidates.map(probe));
}

/** Returns the first successful sample, or else the first probe's failure. */
export async function firstSuccessfulProbe(probes: readonly Promise<Sample>[]): Promise<Sample> {
  const good = probes.map((each) => each.then((sample) => (sample.ok ? sample : Promise.reject(sample))));
  return Promise.any(good).catch(() => probes[0] as Promise<Sample>);
}
