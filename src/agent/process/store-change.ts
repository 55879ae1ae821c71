/** What a new topology means for etcd: whether agents can use the endpoints that it names, and which members leave. */
import {
  EtcdCluster,
  openMarkedStore,
  queryEtcdEndpoints,
  readEtcdSecrets,
  systemClock,
} from "../../adapters/adapters.ts";
import { hostChanges } from "../../core/config/plan.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { Topology } from "../../core/model/topology.ts";
import { decodeRollout } from "../../features/rollout/record.ts";
import type { Log } from "../../runtime/log.ts";
import { sleep } from "../../runtime/waiting.ts";
import { hasManagedEtcd, type LocalEtcdMember, localEtcdMember, membersOnlyIn } from "./local-etcd-member.ts";

const answerWithinMs = 2000;

/**
 * Resolves with null if agents can use the store, as far as this host can tell. The member of a
 * host that has yet to join does not respond.
 */
export async function unusableStoreReason(
  before: Topology,
  next: Topology,
  secretsDir: string,
): Promise<string | null> {
  if (before.store.kind === "embedded" || next.store.kind === "embedded") return null;
  const known = new Set(before.store.endpoints);
  const { endpoints } = next.store;
  if (endpoints.every((endpoint) => known.has(endpoint))) return null;
  const all = [...new Set([...known, ...endpoints])];
  const answers = await queryEtcdEndpoints(all, secretsDir, answerWithinMs);
  const clusterOf = (endpoint: string) => {
    const answer = answers[all.indexOf(endpoint)];
    return answer === "refused" ? "" : answer?.cluster;
  };
  const ours = [...known].flatMap((endpoint) => clusterOf(endpoint) || []);
  for (const endpoint of endpoints) {
    const cluster = clusterOf(endpoint);
    if (cluster && ours.length > 0 && !ours.includes(cluster))
      return `${endpoint} is a member of another etcd cluster, without the records of this one: name only members of one cluster`;
  }
  return endpoints.some((endpoint) => clusterOf(endpoint) !== undefined)
    ? null
    : `no endpoint of the new control store answers: ${endpoints.join(", ")}`;
}

/**
 * etcd refuses a removal while the remaining members would lack a quorum, and for a few seconds after another
 * member has joined or left.
 */
const releaseEveryMs = { first: 500, longest: 10_000 };
const triesBeforeAlarm = 4;

/** The members still to be removed, by peer address. A later change must not make this agent forget one. */
const owed = new Map<string, LocalEtcdMember>();

/**
 * Removes the members that "holdfast join" added and that the topology no longer has. Each would count as
 * failed, so this retries until it succeeds or `now` is no longer in force. An external etcd is left
 * unchanged. Never rejects.
 */
export async function releaseMembers(
  before: Topology,
  now: Topology,
  secretsDir: string,
  log: Log,
  isInForce: () => boolean,
): Promise<void> {
  if (now.store.kind === "embedded" || !hasManagedEtcd(secretsDir)) return;
  const { endpoints } = now.store;
  for (const region of hostChanges(before, now).leaving) {
    const member = localEtcdMember(before, region);
    if (member !== null) owed.set(member.peer, member);
  }
  for (const member of membersOnlyIn(before, now)) owed.set(member.peer, member);
  for (const { peer, client } of owed.values()) if (endpoints.includes(client)) owed.delete(peer);
  for (let tries = 1; isInForce() && owed.size > 0; tries++) {
    const failures = await release(now, endpoints, secretsDir, log, isInForce).catch((error: Error) => [
      error.message,
    ]);
    if (owed.size === 0) return;
    if (tries === triesBeforeAlarm && failures.length > 0) {
      const names = [...owed.values()].map(({ name }) => name).join(", ");
      const text = `etcd still lists the member of ${names}, which was removed from the topology; this agent keeps trying to remove it`;
      log("alarm", text, { error: failures.join("; ") });
    }
    const { first, longest } = releaseEveryMs;
    await sleep(systemClock, Math.min(longest, first * 2 ** (tries - 1)));
  }
}

/**
 * Returns the reasons why members remain. A member may become removable only after the next one is removed.
 */
async function release(
  now: Topology,
  endpoints: readonly string[],
  secretsDir: string,
  log: Log,
  isInForce: () => boolean,
): Promise<readonly string[]> {
  const { tls, credentials } = await readEtcdSecrets(secretsDir);
  const cluster = new EtcdCluster(endpoints, tls, credentials && [credentials]);
  const failures: string[] = [];
  try {
    const used = await membersAt(endpoints, secretsDir);
    for (const { name, peer } of [...owed.values()]) {
      try {
        const known = (await cluster.members()).find(({ peerUrls }) => peerUrls.includes(peer));
        // Its host may bear another name in this topology.
        const isUsed = known !== undefined && used.has(BigInt(known.id).toString(16));
        // An agent that was cut off may run an old topology: the region may be back since, with a new host.
        if (!isUsed && !((await isLatest(now, secretsDir)) && isInForce())) return failures;
        if (!isUsed && (await cluster.remove(peer))) log("info", `removed the etcd member of ${name}`, {});
        owed.delete(peer);
      } catch (error) {
        failures.push(`${name}: ${(error as Error).message}`);
      }
    }
  } finally {
    await cluster.close();
  }
  return failures;
}

/** Returns the hexadecimal IDs of the members that respond at these endpoints. */
async function membersAt(endpoints: readonly string[], secretsDir: string): Promise<ReadonlySet<string>> {
  const answers = await queryEtcdEndpoints(endpoints, secretsDir, answerWithinMs);
  return new Set(
    answers.flatMap((answer) => (answer === null || answer === "refused" ? [] : [answer.member])),
  );
}

/** Whether the control store itself says that this topology is in force everywhere. */
async function isLatest(now: Topology, secretsDir: string): Promise<boolean> {
  const store = await openMarkedStore(now, secretsDir, answerWithinMs);
  try {
    const record = await store.get(recordKeys.topology, systemClock.timeout(answerWithinMs));
    const rollout = record && decodeRollout(record.value);
    if (!rollout?.ended) return false;
    const { how } = rollout.ended;
    return now.digest === (how === "kept" ? rollout.next : rollout.before).digest && how !== "unknown";
  } finally {
    await store.close();
  }
}
