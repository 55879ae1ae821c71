/** Returns the control store to the voting region, after it was recovered on a host without a vote (VOTER-6). */
import { existsSync } from "node:fs";
import { localEtcdMember, spareEtcdMember } from "../../agent/process/local-etcd-member.ts";
import { describeNames } from "../../core/model/primitives/describe.ts";
import type { Topology } from "../../core/model/topology.ts";
import { votersOf } from "../../core/model/voters.ts";
import { removeEtcd } from "./etcd-data.ts";
import { otherEndpoints, withCluster } from "./etcd-member.ts";
import { filesIn, type HostDirectories } from "./host.ts";
import { printStep } from "./print-step.ts";

/**
 * Removes this host's spare member of etcd, once every member of the topology votes. `current` has only the endpoints of the last
 * recovery's cluster.
 */
export async function retireSpareMember(
  host: HostDirectories,
  topology: Topology,
  current: Topology,
  name: string,
): Promise<void> {
  const own = spareEtcdMember(topology, name);
  if (own === null || !existsSync(filesIn(host.configDir).etcd)) return;
  const others = otherEndpoints(current, own);
  const members =
    others.length === 0 ? [] : await withCluster(host.configDir, others, (one) => one.members());
  const voting = members.flatMap(({ peerUrls, isLearner }) => (isLearner ? [] : peerUrls));
  const missing = votersOf(topology)
    .flatMap((other) => localEtcdMember(topology, other) ?? [])
    .filter(({ peer, client }) => !voting.includes(peer) || !others.includes(client))
    .map((member) => member.name);
  if (missing.length > 0)
    return printStep(
      "kept",
      `this host's member of etcd: run "holdfast join" on ${describeNames(missing)}, and then here again`,
    );
  await withCluster(host.configDir, others, (cluster) => cluster.remove(own.peer));
  const kept = await removeEtcd(host, own);
  printStep("removed", `this host's member of etcd${kept === null ? "" : `, whose data is in ${kept}`}`);
}
