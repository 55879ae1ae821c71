/** Command-line arguments of the lab's etcd members, on addresses that all members know from the start. */

export interface EtcdMember {
  readonly name: string;
  readonly dataDir: string;
  readonly client: string;
  readonly peer: string;
}

export function etcdArguments(
  own: EtcdMember,
  all: readonly Pick<EtcdMember, "name" | "peer">[],
  profile: string,
): readonly string[] {
  return [
    ["--name", own.name, "--data-dir", own.dataDir, "--logger", "zap"],
    ["--listen-client-urls", own.client, "--advertise-client-urls", own.client],
    ["--listen-peer-urls", own.peer, "--initial-advertise-peer-urls", own.peer],
    ["--initial-cluster", all.map(({ name, peer }) => `${name}=${peer}`).join(",")],
    ["--initial-cluster-state", "new"],
    // Without it, a member that was cut off would return with a higher term and depose a healthy leader (3.4; newer versions do
    // this by default).
    ["--pre-vote"],
    // As in an installation.
    ["--auto-compaction-retention", "5m", "--snapshot-count", "5000"],
    etcdElection(profile),
  ].flat();
}

/** Fast elections for the profile `fast`, and etcd's defaults otherwise. */
function etcdElection(profile: string): readonly string[] {
  return profile === "fast" ? ["--heartbeat-interval", "100", "--election-timeout", "600"] : [];
}
