/** Waits until the agents have removed the members of etcd that a new topology no longer has. */
import { hasManagedEtcd, membersOnlyIn } from "../../agent/process/local-etcd-member.ts";
import { describeNames } from "../../core/model/primitives/describe.ts";
import type { Topology } from "../../core/model/topology.ts";
import { poll } from "../../host/poll.ts";
import { withCluster } from "./etcd-member.ts";
import { filesIn } from "./host.ts";

/** The agents try again at least every 10 s. */
const removedWithinMs = 30_000;

/**
 * The agents start only once the topology is in force, and a member that stops before its removal counts against the quorum.
 * Only a host with etcd's certificates in `configDir` can ask, so elsewhere this only warns.
 */
export async function awaitEtcdDepartures(
  before: Topology,
  after: Topology,
  configDir: string,
): Promise<void> {
  const leaving = membersOnlyIn(before, after);
  const { store } = after;
  if (leaving.length === 0 || store.kind !== "etcd") return;
  const areGone = () =>
    withCluster(configDir, store.endpoints, (cluster) => cluster.members()).then(
      (members) => !members.some(({ peerUrls }) => leaving.some(({ peer }) => peerUrls.includes(peer))),
      () => false,
    );
  if (hasManagedEtcd(filesIn(configDir).secrets) && (await poll(500, removedWithinMs, areGone))) return;
  process.stderr.write(
    `warning: keep etcd running on ${describeNames(leaving.map(({ name }) => name))} until "etcdctl member list" no longer has it\n`,
  );
}
