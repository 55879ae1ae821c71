/** What an earlier installation has left on a host, and a new one would neither use nor touch. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { LocalEtcdMember } from "../../agent/process/local-etcd-member.ts";
import { membersIn } from "../../agent/units.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { Topology } from "../../core/model/topology.ts";
import { moveSync } from "../../host/files/durable.ts";
import type { HostDirectories } from "./host.ts";

/**
 * WALCOPY-4, for a host that joins as a new one: data that began again from its archive is the same cluster,
 * and counts its epochs from 1. Returns what was moved, for operators.
 */
export function setEarlierWalAside({ dataStores }: Topology, hostName: string): readonly string[] {
  return dataStores.flatMap(({ name, walCopy }) => {
    const path = walCopy && hostOf(walCopy) === hostName ? join(walCopy.folder, name) : "";
    if (!existsSync(path)) return [];
    const aside = `${path}.of-cluster-until-${new Date().toISOString().replace(/[-:]|\.\d+/g, "")}`;
    moveSync(path, aside);
    return [`${path} to ${aside}: WAL from before this host joined; remove it when you do not need it`];
  });
}

/**
 * Why a host without a topology cannot become `hostName`, with advice. Null if it can. `member` is the etcd
 * member that is to run here.
 */
export function previousInstallationProblem(
  { configDir, stateDir }: HostDirectories,
  topology: Topology,
  hostName: string,
  member: LocalEtcdMember | null,
): string | null {
  const back = `or restore that installation's ${configDir}`;
  // Its etcd would go on with records, and other members, that the new secrets do not fit.
  if (member !== null && existsSync(join(stateDir, "etcd", "member")))
    return `${stateDir} has the control store of an earlier installation: move the directory away, ${back}`;
  const data = membersIn(topology, hostName).find(({ dataDir }) => existsSync(join(dataDir, "PG_VERSION")));
  return data === undefined
    ? null
    : `${data.dataDir} has the database of an earlier installation, which a new one does not touch: move it and ${data.dataDir}.holdfast away, ${back}`;
}
