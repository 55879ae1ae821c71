/** The pods that a topology needs in a region, as the chart's `hosts` describes them. */
import { relative } from "node:path";
import { filesReadBy } from "../../agent/prepared-edge.ts";
import { localEtcdMember } from "../../agent/process/local-etcd-member.ts";
import { membersIn, walCopiesIn } from "../../agent/units.ts";
import { isAnyAddress, isLocal } from "../../core/config/decoding/units.ts";
import { hostOf } from "../../core/model/hosts.ts";
import { type Address, type Edge, type Topology, tcpRoutesAt } from "../../core/model/topology.ts";
import { isWitness } from "../../host/witness-secrets.ts";
import { defaultConfigDir } from "../setup/host.ts";

/** Where the chart mounts a pod's persistent volume. */
export const volumePath = "/var/lib/holdfast";
/** Where it mounts the topology and the secrets. */
export const mountPath = "/run/holdfast";

type Ports = Readonly<Record<string, number>>;
type Listener = readonly [name: string, address: Address | null | undefined];

export interface Pod {
  readonly name: string;
  readonly values: {
    readonly address: string;
    readonly zone: string | undefined;
    readonly ports: Ports;
    readonly clientPorts: Ports;
    /**
     * The only part of the volume that the edge's container may write. Undefined if it needs files beside the
     * agent's secrets.
     */
    readonly edgeDirectory: string | undefined;
    /** It must not get the region's Secret, which is for hosts with another role or name. */
    readonly ownSecret?: true | undefined;
  };
  /** Why the host cannot run in a pod, each with the value of the topology that is at fault. */
  readonly problems: readonly { readonly value: string; readonly text: string }[];
}

export function podsIn(topology: Topology, region: string, hasOwnEtcd: boolean): readonly Pod[] {
  const { agent, hosts = [{ name: region, agent }] } =
    topology.regions.find(({ name }) => name === region) ?? {};
  const pods = hosts.flatMap((host) => podOf(topology, host, hasOwnEtcd));
  const hasAgent = ({ values }: Pod) => "agent" in values.ports;
  const trusted = pods.filter((pod) => hasAgent(pod) && !isWitness(topology, pod.name));
  const sharing = trusted.length > 0 ? trusted : [pods.find(hasAgent) ?? pods[0]];
  return pods.map((pod) => ({
    ...pod,
    values: { ...pod.values, ownSecret: sharing.includes(pod) ? undefined : true },
  }));
}

function podOf(
  topology: Topology,
  {
    name,
    agent,
    zone,
  }: { readonly name: string; readonly agent?: Address | undefined; readonly zone?: string },
  hasOwnEtcd: boolean,
): readonly Pod[] {
  const [edge, secondEdge] = topology.edges.filter((one) => hostOf(one) === name);
  const address = (agent ?? edge?.admin)?.host;
  if (address === undefined) return [];
  const members = membersIn(topology, name);
  const etcd = hasOwnEtcd ? localEtcdMember(topology, name) : null;
  const at = (url: string) => ({ host: address, port: Number(new URL(url).port || 2379) });
  const numbered = (prefix: string, all: readonly Address[]) =>
    all.map((one): Listener => [`${prefix}-${one.port}`, one]);
  const forPeers: readonly Listener[] = [
    ["agent", agent],
    ["edge", edge?.admin],
    ["etcd", etcd && at(etcd.client)],
    ["etcd-peer", etcd && at(etcd.peer)],
    ...numbered(
      "postgres",
      members.map((member) => member.address),
    ),
    ...numbered(
      "gate",
      members.map((member) => member.gate),
    ),
  ];
  const forClients: readonly Listener[] = edge
    ? [
        ["http", edge.http],
        ["https", edge.tls?.listen],
        ["dns", edge.dns?.listen],
        ...numbered("sql", [...Object.values(edge.tcp), ...Object.values(edge.tcpReads ?? {})]),
        ...numbered(
          "tcp",
          tcpRoutesAt(topology, edge.name).map(({ listen }) => listen),
        ),
      ]
    : [];
  const directories = [
    ...members.map(({ dataDir }) => dataDir),
    ...walCopiesIn(topology, name).map(({ walCopy }) => walCopy.folder),
    ...(edge ? [edge.stateDir] : []),
  ];
  const problems = [
    ...directories
      .filter((path) => !path.startsWith(`${volumePath}/`))
      .map((value) => ({
        value,
        text: `${value} is not on the pod's volume: use a directory in ${volumePath}`,
      })),
    ...[...forPeers, ...forClients]
      .flatMap(([, one]) =>
        one && (isLocal(address) || (one.host !== address && !isAnyAddress(one.host)))
          ? `${one.host}:${one.port}`
          : [],
      )
      .map((value) => ({
        value,
        text: `the pod of ${name} cannot be reached at ${value}: use the address of its Service for all its listeners`,
      })),
    ...(secondEdge
      ? [{ value: secondEdge.name, text: `a pod runs one edge: give ${secondEdge.name} its own host` }]
      : []),
  ];
  const edgeDirectory = agent && edge && edgeDirectoryOf(topology, edge);
  const [ports, clientPorts] = [portsOf(forPeers), portsOf(forClients)];
  return [{ name, values: { address, zone, ports, clientPorts, edgeDirectory }, problems }];
}

function edgeDirectoryOf(topology: Topology, edge: Edge): string | undefined {
  const hidden = [volumePath, mountPath, defaultConfigDir];
  const needsMore = filesReadBy(topology, edge).some((file) =>
    hidden.some((path) => file.startsWith(`${path}/`)),
  );
  return needsMore ? undefined : relative(volumePath, edge.stateDir);
}

function portsOf(listeners: readonly Listener[]): Ports {
  return Object.fromEntries(listeners.flatMap(([name, address]) => (address ? [[name, address.port]] : [])));
}
