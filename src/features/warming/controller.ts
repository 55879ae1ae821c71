/** Keeps standbys warm, so that a new primary serves at full speed at once. Nothing here decides which member is primary, or can fail a change. */
import type { AgentState } from "../../core/machine/state.ts";
import { messageOf } from "../../core/model/error-code.ts";
import { hostOf, hostOfMember } from "../../core/model/hosts.ts";
import type { HostName, MemberName } from "../../core/model/id.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Database } from "../../ports/database.ts";
import type { Peers } from "../../ports/peers.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { sleep } from "../../runtime/waiting.ts";
import { startDeadRowCounts } from "./dead-rows.ts";
import { startWarmer, type Warmer } from "./warmer.ts";

interface WarmingParts {
  readonly members: ReadonlyMap<
    MemberName,
    { readonly database: Pick<Database, "pageCache" | "countDeadRows"> }
  >;
  readonly peers: Pick<Peers, "readHotPages" | "topUpCache">;
}

export type Warming = ReturnType<typeof startWarming>;

const listWithinMs: SpanMs = 120_000;
/** With the wait for sessions, this still fits into the minute that a host's shutdown allows a switchover. */
const topUpMaxMs: SpanMs = 20_000;
const topUpCallMs: SpanMs = 3000;
/** Meanwhile the agent runs no other operation on the member, such as a change of the commit quorum. */
const waitPerCallMs: SpanMs = 1000;

export function startWarming(runtime: Runtime, state: () => AgentState, { members, peers }: WarmingParts) {
  const { clock, signal, log } = runtime;
  const storeOf = (name: MemberName) =>
    Object.values(state().dataStores).find(({ member }) => member === name);
  const cacheOf = (name: MemberName) =>
    storeOf(name)?.dataStore.prewarm === false ? undefined : members.get(name)?.database.pageCache;
  const warmers = new Map<MemberName, Warmer>();
  const topUps = new Map<MemberName, { readonly request: string; readonly done: Promise<unknown> }>();

  for (const { name, promotable, ...location } of state().topology.dataStores.flatMap(
    (store) => store.members,
  )) {
    if (hostOf(location) !== state().self || !promotable) continue;
    startDeadRowCounts(
      runtime,
      name,
      () => storeOf(name),
      () => members.get(name)?.database,
    );
    const member = () => {
      const [cache, seen] = [cacheOf(name), storeOf(name)?.local.inspection];
      if (!cache || !seen?.incarnation || seen.state === "stopped") return null;
      return { cache, incarnation: seen.incarnation, isPrimary: seen.state === "primary" };
    };
    const fetchHot = () => {
      const store = storeOf(name);
      const lease = store?.lease?.record;
      if (!store?.local.inspection?.streaming || lease?.phase !== "committed") return null;
      // A listing writes a little WAL, which must not happen while the primary stops.
      if (lease.handover) return null;
      return peers.readHotPages(
        hostOfMember(store.dataStore, lease.holder) ?? "",
        lease.holder,
        clock.timeout(listWithinMs, signal),
      );
    };
    warmers.set(name, startWarmer(runtime, { name, member, fetchHot }));
  }

  const listHot = async (name: MemberName) =>
    (storeOf(name)?.local.inspection?.state === "primary" && (await cacheOf(name)?.listHot(signal))) || [];

  const topUp = async (
    primary: MemberName,
    host: HostName,
    target: { member: MemberName; request: string },
    limit: AbortSignal,
  ) => {
    try {
      if ((await listHot(primary)).length === 0) return;
      log("info", `${target.member} loads the pages that clients use before it takes over`);
      while (!(await peers.topUpCache(host, target, clock.timeout(topUpCallMs, limit))).isDone)
        limit.throwIfAborted();
    } catch (error) {
      log("info", `the switchover continues although the cache of ${target.member} may be cold`, {
        because: messageOf(error),
      });
    }
  };

  return {
    listHot,
    topUp: async (name: MemberName, request: string) =>
      (await warmers.get(name)?.topUp(request)) ?? { isDone: true },
    remarksOn: (name: MemberName) => warmers.get(name)?.remarks() ?? [],
    /** Warms the target of the primary's switchover. Resolves within a second: call it again until it returns true. */
    async prepareTarget(primary: MemberName): Promise<boolean> {
      const store = storeOf(primary);
      const change = store?.holderState?.change;
      if (!store || !change || change.isUrgent || !cacheOf(primary)) return true;
      const { request, to: member } = change;
      const { storage, inspection } = store.local;
      const isServing =
        storage?.report.condition !== "stalled" && !inspection?.areCommitsStalled && !inspection?.full;
      if (!isServing || state().requests[request]?.record.sessions?.waitMs === 0) return true;
      let running = topUps.get(primary);
      if (running?.request !== request) {
        const limit = clock.timeout(topUpMaxMs, signal);
        const work = topUp(primary, hostOfMember(store.dataStore, member) ?? "", { member, request }, limit);
        running = { request, done: Promise.race([work, sleep(clock, topUpMaxMs, signal)]) };
        topUps.set(primary, running);
      }
      return Promise.race([
        running.done.then(() => true),
        sleep(clock, waitPerCallMs, signal).then(() => false),
      ]);
    },
  };
}
