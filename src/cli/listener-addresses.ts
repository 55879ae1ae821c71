/** Where people may reach what listens in a region, from wherever this runs: also from outside, where only public addresses lead in. */
import type { probeListener } from "../adapters/adapters.ts";
import { isLocal } from "../core/config/decoding/units.ts";
import { type ListeningHost, reachableAddress } from "../core/config/reachable-address.ts";
import type { Address, DnsZone, Topology } from "../core/model/topology.ts";
import { inNetwork, type Network, parseNetwork } from "../core/model/traffic/network.ts";

type Sample = Awaited<ReturnType<typeof probeListener>>;
type Look = (at: Address) => Promise<Sample>;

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

/** Finds out whether this place is within the private network of a topology: some private address has answered. */
export class NetworkLocation {
  readonly #answers: Promise<boolean>[] = [];
  #isInside = false;

  /** The same look, whose answers count here. */
  listen(look: Look): Look {
    return (at) => {
      const sample = look(at);
      if (isPrivate(at.host)) this.#answers.push(sample.then(({ ok }) => ok));
      return sample;
    };
  }

  /** Waits for the looks that have begun. Once inside stays inside: later silence is a fault. */
  async isInside(): Promise<boolean> {
    const answers = await Promise.all(this.#answers.splice(0));
    this.#isInside ||= answers.includes(true);
    return this.#isInside;
  }
}

/** Its own address, and those at which people enter its region. */
export function listenerAddresses(topology: Topology, host: ListeningHost, at: Address): readonly Address[] {
  const own = reachableAddress(topology, host, at);
  const entered = (topology.dnsZones ?? []).flatMap(({ regions }) => regions[host.region] ?? []);
  const places = [...(own ? [own.host] : []), ...entered];
  return places.length === 0 ? [at] : [...new Set(places)].map((each) => ({ host: each, port: at.port }));
}

/** Of a name server: where resolvers ask it, and where it listens. */
export function dnsServerAddresses(
  topology: Topology,
  host: ListeningHost,
  { addresses }: DnsZone["servers"][number],
  listen: Address,
): readonly Address[] {
  const own = reachableAddress(topology, host, listen);
  const asked = addresses.filter((each) => !isLocal(each)).map((each) => ({ host: each, port: 53 }));
  const places = [...(own ? [own] : []), ...asked];
  const isFirst = (one: Address, at: number) =>
    places.findIndex(({ host: name, port }) => name === one.host && port === one.port) === at;
  return places.length === 0 ? [listen] : places.filter(isFirst);
}

export function probeAddresses(places: readonly Address[], look: Look): Promise<Sample> {
  return firstGood(places.map(look));
}

/** If there is none: what the first one said. */
export async function firstGood(looks: readonly Promise<Sample>[]): Promise<Sample> {
  const good = looks.map((each) => each.then((sample) => (sample.ok ? sample : Promise.reject(sample))));
  return Promise.any(good).catch(() => looks[0] as Promise<Sample>);
}
