/** Finds this host's addresses, and the host names that other hosts cannot use to reach it. */

import { lookup } from "node:dns/promises";
import { networkInterfaces } from "node:os";
import { isLocal } from "../../core/config/decoding/units.ts";
import { hostsOf } from "../../core/model/hosts.ts";
import type { Topology } from "../../core/model/topology.ts";
import { localHost } from "../../host/network/nat.ts";

/** Lists IPv4 addresses first, and omits loopback addresses. */
export function ownAddresses(): readonly string[] {
  const all = Object.values(networkInterfaces()).flatMap((each) => each ?? []);
  const outside = all.filter(({ internal, address }) => !internal && !address.startsWith("fe80:"));
  return outside.sort((a, b) => a.family.localeCompare(b.family)).map(({ address }) => address);
}

export interface UnreachableName {
  readonly host: string;
  /** The address to which the name resolves here, such as 127.0.1.1. */
  readonly address: string;
}

/**
 * Returns the host names that resolve to the loopback interface here. Debian writes a host's own name with
 * 127.0.1.1 into /etc/hosts.
 */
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

/** Returns the hosts on which agents and databases listen for their peers in other regions. */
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
