/** The addresses of this host, and names that lead nobody else to it. */

import { lookup } from "node:dns/promises";
import { networkInterfaces } from "node:os";
import { isLocal } from "../../core/config/decoding/units.ts";
import { hostsOf } from "../../core/model/hosts.ts";
import type { Topology } from "../../core/model/topology.ts";
import { localHost } from "../../host/network/nat.ts";

/** IPv4 first; without loopback. */
export function ownAddresses(): readonly string[] {
  const all = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
  const outside = all.filter(({ internal, address }) => !internal && !address.startsWith("fe80:"));
  return outside.sort((a, b) => a.family.localeCompare(b.family)).map(({ address }) => address);
}

export interface UnreachableName {
  readonly host: string;
  /** What the name means here, such as 127.0.1.1. */
  readonly address: string;
}

/** Names of hosts that mean the loopback interface here. Debian writes a host's own name with 127.0.1.1 into /etc/hosts. */
export async function unreachableNames(
  hosts: Iterable<string>,
  resolve: typeof addressesOf = addressesOf,
): Promise<readonly UnreachableName[]> {
  const names = [...new Set(hosts)].filter((host) => !isLocal(host) && localHost(host) === host);
  const found = await Promise.all(
    names.map(async (host) => (await resolve(host)).filter(isLocal).map((address) => ({ host, address }))),
  );
  return found.flatMap((each) => each.slice(0, 1));
}

/** Hosts at which agents and databases wait for those of other regions. */
export function peerFacingHosts({ regions, dataStores }: Topology): readonly string[] {
  const members = dataStores.flatMap((store) => store.members);
  return [
    ...hostsOf({ regions }).map(({ agent }) => agent.host),
    ...members.flatMap(({ address, gate }) => [address.host, gate.host]),
  ];
}

export async function addressesOf(host: string): Promise<readonly string[]> {
  const found = await lookup(host, { all: true }).catch(() => []);
  return found.map(({ address }) => address);
}

export function describeUnreachable({ host, address }: UnreachableName): string {
  return `${host} resolves to ${address} on this host, which other hosts cannot reach: use the IP address of this host instead, or correct /etc/hosts`;
}
