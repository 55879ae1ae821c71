/** The member of etcd on a host, as the topology names it. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { urlOf } from "../../core/model/address.ts";
import { hostNamed, hostsOf } from "../../core/model/hosts.ts";
import type { Topology } from "../../core/model/topology.ts";
import { hasNonVotingRegion, spareEndpointsOf } from "../../core/model/voters.ts";
import { managedEtcdFile } from "../../host/witness-secrets.ts";

export interface LocalEtcdMember {
  readonly name: string;
  readonly client: string;
  readonly peer: string;
}

/**
 * Whether `holdfast init` set up this installation's etcd, which then has its own CA. An external cluster may
 * also run on the regions' hosts.
 */
export const hasManagedEtcd = (secretsDir: string) =>
  ["etcd-ca.key", managedEtcdFile].some((name) => existsSync(join(secretsDir, name)));

/** Returns null if no endpoint is on this host. The peer port is the one after the client port. */
export function localEtcdMember({ store, regions }: Topology, hostName: string): LocalEtcdMember | null {
  const host = hostNamed({ regions }, hostName)?.agent.host;
  if (store.kind !== "etcd" || host === undefined) return null;
  for (const endpoint of store.endpoints) {
    const { protocol, hostname, port } = new URL(endpoint);
    if (hostname.replace(/^\[|\]$/g, "") !== host) continue;
    const peer = urlOf({ host, port: Number(port || 2379) + 1 }).replace(/^http:/, protocol);
    return { name: hostName, client: endpoint, peer };
  }
  return null;
}

/** The member that a host without a vote runs after it has recovered the control store. Null for other hosts. */
export function spareEtcdMember(topology: Topology, hostName: string): LocalEtcdMember | null {
  if (localEtcdMember(topology, hostName)) return null;
  const store = { kind: "etcd", endpoints: spareEndpointsOf(topology) } as const;
  return localEtcdMember({ ...topology, store }, hostName);
}

/** The member that a host runs, or must be ready to run. */
export function possibleEtcdMember(topology: Topology, hostName: string): LocalEtcdMember | null {
  return localEtcdMember(topology, hostName) ?? spareEtcdMember(topology, hostName);
}

/**
 * Members that `one` has and `other` lacks, on hosts that both have at the same address. Only in regions that list hosts, or
 * beside a region without a vote: in earlier releases, the endpoints did not have to name every member.
 */
export function membersOnlyIn(one: Topology, other: Topology): readonly LocalEtcdMember[] {
  const listed = [one, other].some(hasNonVotingRegion)
    ? hostsOf(one)
    : one.regions.flatMap(({ hosts = [] }) => hosts);
  return listed
    .filter(
      ({ name, agent }) => hostNamed(other, name)?.agent.host === agent.host && !localEtcdMember(other, name),
    )
    .flatMap(({ name }) => localEtcdMember(one, name) ?? []);
}
