/** Asks etcd's leader to hand over if its links are slow or lose packets. */

import { setTimeout as sleep } from "node:timers/promises";
import { successorOfSlowLeader } from "../../core/model/database/store-leader.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { Endpoints, type EndpointsOptions } from "./endpoints.ts";
import { EtcdCluster } from "./members.ts";

/** Enough for a TLS handshake over a link with a round trip of seconds. */
const callTimeoutMs: SpanMs = 10_000;
/** etcd abandons a transfer after its election timeout, 1 s by default, and a slow link may need longer for the last entries. */
const transferEveryMs: SpanMs = 1000;
const transfersPerSuccessor = 3;

/** See `Store.replaceSlowLeader`. */
export async function replaceSlowLeader(
  options: Omit<EndpointsOptions, "callTimeoutMs">,
  signal: AbortSignal,
): Promise<string | null> {
  const members = options.endpoints.map((url) => ({
    url,
    client: new Endpoints({ ...options, endpoints: [url], callTimeoutMs }),
    id: 0n,
    isLeader: false,
    roundTripMs: Number.POSITIVE_INFINITY,
  }));
  const call = { signal, repeatable: false };
  // The faster of two calls counts, because the first one also connects.
  const measure = async (member: (typeof members)[number]) => {
    for (let count = 0; count < 2; count++)
      await member.client.call(async ({ maintenance }, options) => {
        const sentAt = performance.now();
        const { header, leader } = await maintenance.status({}, options);
        member.roundTripMs = Math.min(member.roundTripMs, performance.now() - sentAt);
        member.id = header?.memberId ?? 0n;
        member.isLeader = member.id === leader;
      }, call);
    if (!member.isLeader) throw new Error(`${member.url} is not the leader`);
    return member;
  };
  try {
    // A member that responds after the leader is no candidate, so the decision does not wait for it.
    const leader = await Promise.any(members.map(measure)).catch(() => null);
    const successor = successorOfSlowLeader(members);
    if (!leader || !successor) return null;
    await transfer(leader.client, [successor.id], signal);
    return successor.url;
  } finally {
    for (const { client } of members) client.close();
  }
}

/** See `Store.resignNearestLeader`. Only the nearest member is awaited, because a call over a lossy link takes seconds. */
export async function resignNearestLeader(
  options: Omit<EndpointsOptions, "callTimeoutMs">,
  signal: AbortSignal,
): Promise<boolean> {
  const members = options.endpoints.map((url) => ({
    url,
    client: new Endpoints({ ...options, endpoints: [url], callTimeoutMs }),
  }));
  const withStatus = async ({ url, client }: (typeof members)[number]) => ({
    url,
    client,
    status: await client.call(({ maintenance }, call) => maintenance.status({}, call), {
      signal,
      repeatable: false,
    }),
  });
  try {
    const { url, client, status } = await Promise.any(members.map(withStatus));
    if (status.header?.memberId !== status.leader) return false;
    const cluster = new EtcdCluster([url], (await options.access?.())?.tls);
    const voters = (await cluster.members().finally(() => void cluster.close())).filter(
      ({ isLearner }) => !isLearner,
    );
    const successors = voters.map(({ id }) => BigInt(id)).filter((id) => id !== status.leader);
    if (successors.length > 0) await transfer(client, successors, signal);
    return successors.length > 0;
  } finally {
    for (const { client } of members) client.close();
  }
}

/** Tries the successors in turn. The leader accepts no writes meanwhile, which lets them catch up. */
async function transfer(
  leader: Endpoints,
  successors: readonly bigint[],
  signal: AbortSignal,
): Promise<void> {
  const targets = Array.from({ length: transfersPerSuccessor }, () => successors).flat();
  const transfers = targets.map(async (targetID, index) => {
    await sleep(index * transferEveryMs, undefined, { signal: leader.closing });
    await leader.call(({ maintenance }, call) => maintenance.moveLeader({ targetID }, call), {
      signal,
      repeatable: false,
    });
  });
  await Promise.any(transfers).catch(({ errors }: AggregateError) => {
    throw errors[0];
  });
}
