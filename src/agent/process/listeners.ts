/** The addresses on which the processes of a host listen, for the checks of `init` and of the agent, and for the firewall. */
import { parseOrigin } from "../../core/config/decoding/units.ts";
import { hostNamed, hostOf } from "../../core/model/hosts.ts";
import type { Address, Topology } from "../../core/model/topology.ts";
import { tcpRoutesOf } from "../../core/model/topology.ts";
import { membersIn } from "../units.ts";
import type { LocalEtcdMember } from "./local-etcd-member.ts";

export interface Listener extends Address {
  readonly process: "the agent" | "PostgreSQL" | "the gate" | "the edge" | "etcd";
  /** Who needs it besides the other hosts. */
  readonly audience: "hosts" | "operators" | "clients" | "public";
}

/** An agent listens for joining hosts this many ports above its own. */
export const invitationPortOffset = 2;

export const joinAddressOf = ({ host, port }: Address): Address => ({
  host,
  port: port + invitationPortOffset,
});

export function listenersOf(
  topology: Topology,
  host: string,
  etcd: LocalEtcdMember | null,
): readonly Listener[] {
  const of = (
    process: Listener["process"],
    audience: Listener["audience"],
    ...addresses: (Address | null | undefined)[]
  ) => addresses.flatMap((address) => (address ? { ...address, process, audience } : []));
  const routes = tcpRoutesOf(topology);
  return [
    ...of("the agent", "operators", hostNamed(topology, host)?.agent),
    ...membersIn(topology, host).flatMap(({ address, gate }) => [
      ...of("PostgreSQL", "hosts", address),
      ...of("the gate", "hosts", gate),
    ]),
    ...topology.edges
      .filter((edge) => hostOf(edge) === host)
      .flatMap(({ name, http, admin, tcp, tcpReads = {} }) => [
        ...of("the edge", "public", http),
        ...of("the edge", "operators", admin),
        ...of(
          "the edge",
          "clients",
          ...Object.values(tcp),
          ...Object.values(tcpReads),
          ...routes.map(({ listen }) => listen[name]),
        ),
      ]),
    ...(etcd ? of("etcd", "hosts", parseOrigin(etcd.client), parseOrigin(etcd.peer)) : []),
  ];
}
