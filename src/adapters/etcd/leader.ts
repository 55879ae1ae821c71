/** Measures the round trips to etcd's members, and asks a slow leader to hand over. */
import { setTimeout as sleep } from "node:timers/promises";
import { successorOfSlowLeader } from "../../core/model/database/store-leader.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { Endpoints, type EndpointsOptions } from "./endpoints.ts";

/** Enough for a TLS handshake over a link with a round trip of seconds. */
const callTimeoutMs: SpanMs = 10_000;
/** etcd abandons a transfer after its election timeout, 1 s by default, and a slow link may need longer for the last entries. */
const transferEveryMs: SpanMs = 1000;
const transfersMax = 3;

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
    const transfer = async (_: unknown, index: number) => {
      await sleep(index * transferEveryMs, undefined, { signal: leader.client.closing });
      await leader.client.call(
        ({ maintenance }, options) => maintenance.moveLeader({ targetID: successor.id }, options),
        call,
      );
    };
    await Promise.any(Array.from({ length: transfersMax }, transfer)).catch(({ errors }: AggregateError) => {
      throw errors[0];
    });
    return successor.url;
  } finally {
    for (const { client } of members) client.close();
  }
}
