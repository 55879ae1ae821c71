/**
 * How records and routing tables gain fields and values while this release and the previous one run side by side.
 *
 * FORMAT-1. An agent that rewrites a record preserves the fields that it does not know. Fields inside `primary`, a standby or `handover`
 *     are dropped with that object, and fields inside `durable` when another primary commits.
 * FORMAT-2. A reader decodes a value that it does not know as `unknown`, and does not act on it.
 * FORMAT-3. Whatever the previous release would mishandle is guarded by `clusterRuns`. The next release deletes that guard.
 * FORMAT-4. Only a report of an older version lowers the cluster's version. A host that has yet to join, an edge that does not respond
 *     and an agent that is starting do not.
 */

import type { HostName, Revision } from "./id.ts";
import type { AgentRecord } from "./record.ts";
import type { Topology } from "./topology.ts";
import { firstVersion, isOlder, oldest, previousRelease, type VersionInfo, version } from "./version.ts";
import { edgesManagedBy, votersOf } from "./voters.ts";

/** In `reads`, this name says that a process has certificates. */
export const hasCertificates = "encrypted";

/** 0.9.0 switches a feature off while any agent, edge or fencer omits its name from `reads`. */
const capabilities =
  `open-records open-tables unlisted-sights people topologies restarts drains versions wal-copies major-upgrades archives instances
  faults singletons hosts feature-level follow-primary member-targets promotion-wal routes service-checks session-risks backup-
  requests region-votes declared-routes read-your-writes silences branches retention asynchronous-strict heartbeat-pauses resolvers
  logs external-stores service-calls cancellations short-deadline incremental-backups`.split(/\s+/);

/** What a process of this version reports about itself. */
export const ownVersionInfo: VersionInfo = { version, reads: [...capabilities, hasCertificates] };

/** What all hosts of the cluster have reached. `features/feature-level/` maintains this record. */
export interface FeatureLevel {
  readonly schema: 1;
  /** The oldest version that any host runs. Absent before 0.10.0. */
  readonly version?: string | undefined;
  /** Has the key `encrypted` once every host has had certificates. Only 0.9.0 uses its other keys, and the two lists. */
  readonly formats: Readonly<Record<string, string>>;
  readonly hosts: readonly HostName[];
  readonly withdrawn: readonly string[];
}

type VersionReport = Pick<AgentRecord, "reads" | "version" | "beside">;

/** The part of `AgentState` that shows which versions run. */
export interface ClusterVersions {
  readonly topology: Topology;
  readonly agents: Readonly<Record<HostName, { readonly record: VersionReport }>>;
  readonly featureLevel?: { readonly record: FeatureLevel; readonly revision: Revision } | undefined;
}

/** FORMAT-3. Whether every agent, edge and fencer has at least this version. */
export function clusterRuns(cluster: ClusterVersions, wanted: string): boolean {
  return !isOlder(clusterVersion(cluster), wanted);
}

/** The oldest version that any host runs. An edge that has not responded to its agent counts with the stored version (FORMAT-4). */
export function clusterVersion({ topology, agents, featureLevel }: ClusterVersions): string {
  const stored = featureLevel?.record.version ?? previousRelease;
  const versions = votersOf(topology).flatMap((host) => {
    const report = agents[host]?.record;
    if (!report) return [];
    const edges = edgesManagedBy(topology, host).map(({ name }) => report.beside?.[`edge ${name}`] ?? stored);
    return [hostVersion(report), ...edges];
  });
  return versions.length === 0 ? stored : oldest(versions);
}

/** The oldest version among a host's agent, edges and fencers. */
export function hostVersion({ version = firstVersion, beside = {} }: VersionReport): string {
  return oldest([version, ...Object.values(beside)]);
}

/** Why a host with this version of Holdfast may not join; null if it may. Patch versions do not matter. */
export function joinRefusal(running: string, installed: string | undefined): string | null {
  const needed = running.replace(/^(\d+\.\d+).*/, "$1.0");
  if (!isOlder(installed ?? firstVersion, needed)) return null;
  return `this host has ${installed ? `Holdfast ${installed}` : "an older Holdfast"}, and the other hosts run ${running}: install ${needed} or later, then run the same command again`;
}

/** Whether every host has had certificates. Once that is stored, a host that has yet to join does not change it. */
export function isTlsRequired({ topology, agents, featureLevel }: ClusterVersions): boolean {
  return (
    featureLevel?.record.formats[hasCertificates] !== undefined ||
    votersOf(topology).every((host) => agents[host]?.record.reads?.includes(hasCertificates))
  );
}

/** The processes that run alongside an agent, by name: `edge edge-west`, `fencer pg-west`. */
export type LocalProcessVersions = Readonly<Record<string, VersionInfo>>;

/** The key of the host's own certificates in `LocalProcessVersions`. */
export const ownCertificates = "certificates";

/** The versions that an agent reports for its host. `edges`: the edges to which it sends tables, which need certificates too. */
export function reportedVersions(
  agentVersion: VersionInfo,
  localProcesses: LocalProcessVersions,
  edges: readonly string[],
): Partial<AgentRecord> {
  const isCertified = [ownCertificates, ...edges.map((edge) => `edge ${edge}`)].every((name) =>
    localProcesses[name]?.reads.includes(hasCertificates),
  );
  const pendingRestarts = pendingRestartsOf(localProcesses);
  return {
    version: agentVersion.version,
    reads: agentVersion.reads.filter((name) => isCertified || name !== hasCertificates),
    beside: versionsOf(localProcesses),
    ...(Object.keys(pendingRestarts).length > 0 && { awaits: pendingRestarts }),
  };
}

/** Process -> the topology changes that take effect at its next restart. */
export function pendingRestartsOf(
  localProcesses: LocalProcessVersions,
): Readonly<Record<string, readonly string[]>> {
  return Object.fromEntries(
    Object.entries(localProcesses).flatMap(([name, { awaits: pendingRestarts }]) =>
      pendingRestarts?.length ? [[name, pendingRestarts]] : [],
    ),
  );
}

/** Process -> version. */
export function versionsOf(localProcesses: LocalProcessVersions): Readonly<Record<string, string>> {
  const entries = Object.entries(localProcesses).filter(([name]) => name !== ownCertificates);
  return Object.fromEntries(entries.map(([name, { version }]) => [name, version]));
}
