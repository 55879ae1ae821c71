/** Finds firewalls between a new host and those that run, before anything is set up: etcd and agents would only be silent later. */
import { probeListener } from "../../adapters/adapters.ts";
import { possibleEtcdMember } from "../../agent/process/local-etcd-member.ts";
import { membersIn, walCopiesIn } from "../../agent/units.ts";
import { parseOrigin } from "../../core/config/decoding/units.ts";
import { hostNamed, hostOf, hostsOf } from "../../core/model/hosts.ts";
import type { Address, Topology } from "../../core/model/topology.ts";

const responseTimeoutMs = 3000;

/**
 * Resolves with why an address does not respond, including the system's error code such as `ECONNREFUSED`. An
 * empty string means that it responds.
 */
export type PortProbe = (address: Address) => Promise<string>;

/**
 * A sentence for each host that responds at some of its ports and not at others, or whose name is unknown
 * here. A host that responds nowhere is off, or not set up yet, unless it is the one that has just responded:
 * `inviter`.
 */
export async function closedPorts(
  topology: Topology,
  hostName: string,
  inviter: string,
  hasOwnEtcd: boolean,
  probe: PortProbe = probeTcp,
): Promise<readonly string[]> {
  const others = hostsOf(topology).filter(({ name }) => name !== hostName);
  const hosts = Map.groupBy(
    others.flatMap(({ name }) => neededIn(topology, name, hostName, hasOwnEtcd)),
    ({ host }) => host,
  );
  const results = await Promise.all(
    [...hosts].map(async ([host, addresses]) => {
      const problems = await Promise.all(addresses.map(probe));
      if (problems.some((problem) => /ENOTFOUND|EAI_AGAIN/.test(problem)))
        return [`this host cannot resolve the address of ${host}: add it to your DNS server or /etc/hosts`];
      // A host that refuses the connection is reachable, but has no listener yet.
      const closed = addresses
        .filter((_, at) => !/^$|ECONNREFUSED|ECONNRESET/.test(problems[at] ?? ""))
        .map(({ port }) => port);
      if (closed.length === 0 || (closed.length === addresses.length && host !== inviter)) return [];
      const ports = [...new Set(closed)].sort((a, b) => a - b).join(", ");
      return [
        `this host gets no answer from ${host} on TCP ${ports}: let the hosts reach each other on those ports, in both directions, through every firewall between them`,
      ];
    }),
  );
  return results.flat();
}

/** Resolves with null if an etcd member responds, or the control store is a file. */
export async function unreachableStoreProblem(
  { store }: Topology,
  probe: PortProbe = probeTcp,
): Promise<string | null> {
  if (store.kind !== "etcd") return null;
  const problems = await Promise.all(store.endpoints.map((url) => probe(parseOrigin(url) as Address)));
  if (problems.includes("")) return null;
  return `this host gets no answer from the etcd that you run, ${store.endpoints.join(", ")}: ${problems[0]}`;
}

/** Where the processes of `hostName` connect to those of another one. */
function neededIn(
  topology: Topology,
  other: string,
  hostName: string,
  hasOwnEtcd: boolean,
): readonly Address[] {
  const agent = hostNamed(topology, other)?.agent;
  const etcd = possibleEtcdMember(topology, other);
  const members = membersIn(topology, hostName).length === 0 ? [] : membersIn(topology, other);
  return [
    ...(agent ? [agent] : []),
    ...(etcd ? [etcd.client, ...(hasOwnEtcd ? [etcd.peer] : [])] : []).flatMap(
      (url) => parseOrigin(url) ?? [],
    ),
    ...members.flatMap(({ address, gate }) => [address, gate]),
    ...walCopiesIn(topology, hostName).flatMap(({ store }) =>
      store.members.flatMap((member) => (hostOf(member) === other ? [member.address] : [])),
    ),
  ];
}

async function probeTcp(address: Address): Promise<string> {
  const { problem, code } = await probeListener(address, "tcp", responseTimeoutMs);
  return code === undefined ? problem : `${problem} (${code})`;
}
