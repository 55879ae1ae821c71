/** Configures this host's etcd member, and adds it to a running cluster. */
import { existsSync, readFileSync } from "node:fs";
import { isIP } from "node:net";
import { dirname } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { EtcdCluster, readEtcdSecrets } from "../../adapters/adapters.ts";
import {
  bindToData,
  firstStart,
  hasData,
  type InitialMembers,
  type InitialState,
  stateSetting,
} from "../../agent/process/etcd-settings.ts";
import type { LocalEtcdMember } from "../../agent/process/local-etcd-member.ts";
import { findRecoveries, readMembership, saveMembership } from "../../agent/process/recovery/membership.ts";
import { formatAddress } from "../../core/config/decoding/units.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { Topology } from "../../core/model/topology.ts";
import { newestOf, nextMembership } from "../../features/store-recovery/decisions.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { localHost } from "../../host/network/nat.ts";
import { poll } from "../../host/poll.ts";
import { anyPeerSource, etcdTlsSettings } from "./etcd-certificates.ts";
import { replaceEtcdData, resumeEtcd } from "./etcd-data.ts";
import { filesIn, type HostDirectories } from "./host.ts";
import { describeLastLogError } from "./last-log-error.ts";

/** Another host may be joining at the same time. */
const addWithinMs = 60_000;

/** The first member starts as a single-node cluster, so that the first host works before others join. */
export function writeFirstMember(configDir: string, own: LocalEtcdMember): void {
  const { etcd } = filesIn(configDir);
  if (!existsSync(etcd)) writeSettings(etcd, own, [own], "new");
}

/** For a member that has its data, and may have lost its settings with another volume. */
export function restoreSettings(configDir: string, own: LocalEtcdMember): void {
  const { etcd } = filesIn(configDir);
  if (!existsSync(etcd)) writeSettings(etcd, own, [own], "existing");
}

/**
 * Admits this host to the last recovery of the control store, if there was one (RECOVERY-2). Returns the topology with only the
 * endpoints of that store, since the others may still be the old cluster.
 */
export async function joinRecovery(
  { configDir, stateDir }: HostDirectories,
  topology: Topology,
  host: string,
): Promise<Topology> {
  const found = await findRecoveries(topology, filesIn(configDir).secrets);
  const known = readMembership(stateDir);
  const recovery = newestOf([...found.values(), known?.recovery]);
  if (recovery === null || topology.store.kind !== "etcd") return topology;
  const rival = [...found.values()].find(
    ({ number, id }) => number === recovery.number && id !== recovery.id,
  );
  if (rival)
    throw new HoldfastError(
      "HOLDFAST_REQUEST_CONFLICT",
      `the control store was recovered on both ${recovery.host} and ${rival.host}: power off the side whose writes you give up, and run "holdfast server store recover" on the other`,
    );
  const endpoints = [...found].flatMap(([url, { id }]) => (id === recovery.id ? url : []));
  const current = nextMembership(host, known, recovery) ?? known;
  if (current?.state === "excluded" && endpoints.length === 0)
    throw new HoldfastError(
      "HOLDFAST_STORE_UNREACHABLE",
      `the control store was recovered on ${recovery.host}, and none of its members responds: check the link to that host, and run this command again`,
    );
  if (current?.state === "excluded") saveMembership(stateDir, { recovery, state: "returning" });
  return { ...topology, store: { ...topology.store, endpoints } };
}

/**
 * Adds this host to the cluster, without a vote until it has the data. Data that is damaged, or belongs to no member of the
 * cluster, is moved aside. Returns its new path, or null.
 */
export async function joinCluster(
  host: HostDirectories,
  topology: Topology,
  own: LocalEtcdMember,
  { isDamaged = false } = {},
): Promise<string | null> {
  const { configDir, stateDir } = host;
  const { etcd } = filesIn(configDir);
  const isKnown = existsSync(etcd);
  const isFirst = isKnown && readFileSync(etcd, "utf8").includes(`${stateSetting}new`);
  if (isFirst && !hasData(stateDir)) return null;
  let kept: string | null = null;
  await withCluster(configDir, otherEndpoints(topology, own), async (cluster) => {
    if (hasData(stateDir) && !isDamaged && (await mayBeMember(cluster, own))) {
      if (isKnown) return;
    } else {
      // A member that lost its disk has forgotten its votes, so a host that takes its place must be another member.
      // The removal needs a quorum of the others, and so proves that the data here is not the last copy.
      await cluster.removeStarted(own.peer);
      // The host that this one replaces may have had another address.
      const former = (await cluster.members()).find(({ name }) => name === own.name);
      if (former !== undefined) await cluster.remove(former.peerUrls[0] ?? "");
      if (hasData(stateDir)) kept = await replaceEtcdData(host, own);
    }
    const members = await cluster.addLearner(own.peer, performance.now() + addWithinMs);
    const others = members.filter(({ peerUrls }) => !peerUrls.includes(own.peer));
    const all = [...others.flatMap(({ name, peerUrls }) => peerUrls.map((peer) => ({ name, peer }))), own];
    writeSettings(etcd, own, all, "existing");
  });
  resumeEtcd(host);
  return kept;
}

/** etcd never readmits a removed member. If no member responds, this host may be the one that is missing. */
async function mayBeMember(cluster: EtcdCluster, { peer }: LocalEtcdMember): Promise<boolean> {
  const members = await cluster.members().catch(() => []);
  return members.length === 0 || members.some(({ peerUrls }) => peerUrls.includes(peer));
}

const pollEveryMs = 50;

/** MEMBER-1. Rejects if the learner has not caught up in time. */
export async function promoteLearner(
  host: HostDirectories,
  topology: Topology,
  own: LocalEtcdMember,
  withinMs: number,
): Promise<void> {
  const until = performance.now() + withinMs;
  while (!bindToData(filesIn(host.configDir).etcd, host.stateDir, own)) {
    if (until < performance.now())
      throw new HoldfastError(
        "HOLDFAST_STORE_UNREACHABLE",
        `etcd of this host has not started within ${withinMs / 1000} s: ${describeLastLogError(host)}. Then run this command again`,
      );
    await sleep(pollEveryMs);
  }
  const others = otherEndpoints(topology, own);
  if (others.length > 0)
    await withCluster(host.configDir, others, (cluster) => cluster.promote(own.peer, until));
}

/** Whether this host's member responds in time. The other members keep listing one that cannot start. */
export function isMemberRunning(
  { configDir }: HostDirectories,
  own: LocalEtcdMember,
  withinMs: number,
): Promise<boolean> {
  return withCluster(configDir, [own.client], async (member) => {
    return (await poll(5 * pollEveryMs, withinMs, () => member.members().catch(() => null))) !== null;
  });
}

export function otherEndpoints({ store }: Topology, own: LocalEtcdMember): readonly string[] {
  return store.kind === "etcd" ? store.endpoints.filter((one) => one !== own.client) : [];
}

export async function withCluster<T>(
  configDir: string,
  endpoints: readonly string[],
  act: (cluster: EtcdCluster) => Promise<T>,
): Promise<T> {
  const { tls, credentials } = await readEtcdSecrets(filesIn(configDir).secrets);
  const cluster = new EtcdCluster(endpoints, tls, credentials && [credentials]);
  try {
    return await act(cluster);
  } finally {
    await cluster.close();
  }
}

function writeSettings(path: string, own: LocalEtcdMember, all: InitialMembers, state: InitialState): void {
  const lines = [
    "# This host's member of etcd, the control store of Holdfast. etcd reads these settings from its environment.",
    `ETCD_NAME=${own.name}`,
    `ETCD_LISTEN_CLIENT_URLS=${listenUrl(own.client)}`,
    `ETCD_ADVERTISE_CLIENT_URLS=${own.client}`,
    `ETCD_LISTEN_PEER_URLS=${listenUrl(own.peer)}`,
    `ETCD_INITIAL_ADVERTISE_PEER_URLS=${own.peer}`,
    ...etcdTlsSettings(filesIn(dirname(path)).secrets, own.client),
    anyPeerSource(),
    "ETCD_LOGGER=zap",
    firstStart(all, state),
  ];
  replaceFile(path, `${lines.join("\n")}\n`, 0o644);
}

/** etcd listens on addresses only, not on names. */
function listenUrl(advertised: string): string {
  const { protocol, hostname, port } = new URL(advertised);
  const host = localHost(hostname.replace(/^\[|\]$/g, ""));
  return `${protocol}//${formatAddress({ host: isIP(host) ? host : "0.0.0.0", port: Number(port || 2379) })}`;
}
