/** Asks etcd's leader to hand over if its links are slow or lose packets, or if it belongs in another region. */

import { setTimeout as sleep } from "node:timers/promises";
import { successorOfSlowLeader } from "../../core/model/database/store-leader.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Vicinity } from "../../ports/store.ts";
import { Endpoints, type EndpointsOptions } from "./endpoints.ts";
import { EtcdCluster } from "./members.ts";

/** Enough for a TLS handshake over a link with a round trip of seconds. */
const callTimeoutMs: SpanMs = 10_000;
/** etcd abandons a transfer after its election timeout, 1 s by default, and a slow link may need longer for the last entries. */
const transferEveryMs: SpanMs = 1000;
const transfersPerSuccessor = 3;
/** A member that takes longer to connect and respond twice is down or far away. */
const measureWithinMs: SpanMs = 3000;

type Options = Omit<EndpointsOptions, "callTimeoutMs">;

/** A client of one member. Its other fields are known after `measure`. */
interface Member {
  readonly url: string;
  readonly client: Endpoints;
  id: bigint;
  isLeader: boolean;
  roundTripMs: SpanMs;
}

function membersOf(options: Options): readonly Member[] {
  return options.endpoints.map((url) => ({
    url,
    client: new Endpoints({ ...options, endpoints: [url], callTimeoutMs }),
    id: 0n,
    isLeader: false,
    roundTripMs: Number.POSITIVE_INFINITY,
  }));
}

/** The faster of two calls counts, because the first one also connects. */
async function measure(member: Member, signal: AbortSignal): Promise<void> {
  for (let count = 0; count < 2; count++)
    await member.client.call(
      async ({ maintenance }, options) => {
        const sentAt = performance.now();
        const { header, leader } = await maintenance.status({}, options);
        member.roundTripMs = Math.min(member.roundTripMs, performance.now() - sentAt);
        member.id = header?.memberId ?? 0n;
        member.isLeader = member.id === leader;
      },
      { signal, repeatable: false },
    );
}

/** See `Store.replaceSlowLeader`. */
export async function replaceSlowLeader(options: Options, signal: AbortSignal): Promise<string | null> {
  const members = membersOf(options);
  const ifLeader = async (member: Member) => {
    await measure(member, signal);
    if (!member.isLeader) throw new Error(`${member.url} is not the leader`);
    return member;
  };
  try {
    // A member that responds after the leader is no candidate, so the decision does not wait for it.
    const leader = await Promise.any(members.map(ifLeader)).catch(() => null);
    const successor = successorOfSlowLeader(members);
    if (!leader || !successor) return null;
    await transfer(leader.client, [successor.id], signal);
    return successor.url;
  } finally {
    for (const { client } of members) client.close();
  }
}

/** See `Store.attractLeader`. */
export async function attractLeader(
  options: Options,
  here: Vicinity,
  signal: AbortSignal,
): Promise<string | null> {
  const members = membersOf(options);
  try {
    const measuring = AbortSignal.any([signal, AbortSignal.timeout(measureWithinMs)]);
    const results = await Promise.allSettled(members.map((member) => measure(member, measuring)));
    if (results.every((result) => result.status === "rejected")) throw results[0]?.reason;
    const onHost = members.filter(({ url }) => new URL(url).hostname.replace(/^\[|\]$/g, "") === here.host);
    // Where several members share an address, it does not show their regions.
    const local = members
      .filter(
        (one) =>
          one.roundTripMs < (onHost.length === 1 && onHost[0] === one ? measureWithinMs : here.withinMs),
      )
      .sort((a, b) => a.roundTripMs - b.roundTripMs);
    const leader = members.find(({ isLeader }) => isLeader);
    if (!leader || !local[0] || local.includes(leader)) return null;
    await transfer(leader.client, [local[0].id], signal);
    return local[0].url;
  } finally {
    for (const { client } of members) client.close();
  }
}

/** See `Store.resignNearestLeader`. Only the nearest member is awaited, because a call over a lossy link takes seconds. */
export async function resignNearestLeader(options: Options, signal: AbortSignal): Promise<boolean> {
  const members = membersOf(options);
  const withStatus = async ({ url, client }: Member) => ({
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
    const access = await options.access?.();
    const cluster = new EtcdCluster([url], access?.tls, access?.credentials);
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
