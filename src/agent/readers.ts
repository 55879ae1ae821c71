/**
 * Lets clients read from this region's standbys while their data is recent enough, and stops those reads
 * before a promotion.
 *
 * READERS-3. A promotion begins only when the gate has confirmed that no reader is left, or when the last
 *     permission has expired. Otherwise a reader's session could write on a primary beyond its lease.
 */

import type { AgentState, DataStoreState } from "../core/machine/state.ts";
import { hostOfMember } from "../core/model/hosts.ts";
import type { Epoch, MemberName, StoreName } from "../core/model/id.ts";
import type { InstantMs } from "../core/model/time.ts";
import type { Topology } from "../core/model/topology.ts";
import {
  freshAt,
  type ObservedPosition,
  readLagMaxMs,
  readTerms,
  recordPosition,
} from "../core/traffic/standby-lag.ts";
import { sleep } from "../runtime/waiting.ts";
import type { AgentParts } from "./parts.ts";

export interface Readers {
  /** Call this periodically, and at once when a change of primary is announced. Never rejects. */
  look(state: AgentState): Promise<void>;
  /** READERS-3. Never rejects. */
  end(member: MemberName, epoch: Epoch): Promise<void>;
}

export function createReaders(
  topology: Topology,
  { clock, members, log }: Pick<AgentParts, "clock" | "members" | "log">,
): Readers {
  const asked = new Set(topology.edges.flatMap(({ tcpReads = {} }) => Object.keys(tcpReads)));
  const heard = new Map<StoreName, readonly ObservedPosition[]>();
  /**
   * The latest time until which each member may have readers. A newly started agent does not know what its
   * predecessor allowed, possibly under another topology.
   */
  const until = new Map<MemberName, InstantMs>();
  for (const { members: copies, readLagMaxMs: lagMaxMs = readLagMaxMs } of topology.dataStores)
    for (const copy of copies) until.set(copy.name, clock.now() + lagMaxMs);
  const onItsWay = new Map<MemberName, Promise<unknown>>();
  const ending = new Set<MemberName>();
  /** Members that a switchover is about to promote. Their readers have been told to disconnect. */
  const chosen = new Set<MemberName>();

  const order = (member: MemberName, epoch: Epoch, terms: { until: InstantMs; leave: boolean }) => {
    const ordered = members.get(member)?.gate?.orderReaders?.({ member, epoch, ...terms });
    const settled = ordered?.catch(() => false) ?? Promise.resolve(true);
    onItsWay.set(member, settled);
    return settled;
  };

  const lookAt = async (state: AgentState, store: DataStoreState): Promise<void> => {
    const { dataStore, lease, member, local, tenure } = store;
    const primary = lease?.record.phase === "committed" ? lease.record.holder : null;
    const told = primary === null ? undefined : state.agents[hostOfMember(dataStore, primary) ?? ""];
    const position = told?.record.members[primary ?? ""]?.position;
    const before = heard.get(dataStore.name) ?? [];
    const { sight } = local;
    // The first record that this agent sees may be from an agent that stopped long ago.
    const isNews = told !== undefined && told.aliveSince < told.seenAt;
    // A standby that does not follow this primary may be ahead of it, and lack all that it has written.
    const follows = sight?.epoch === lease?.record.epoch;
    const track = isNews && follows && position ? recordPosition(before, [told.seenAt, position]) : before;
    heard.set(dataStore.name, track);
    if (member === null || ending.has(member) || tenure !== null || sight?.state !== "standby") return;
    const replayed = sight.position - (sight.replay?.behindBytes ?? 0);
    const now = clock.now();
    const terms = readTerms(freshAt(track, replayed), dataStore.readLagMaxMs ?? readLagMaxMs, now);
    if (terms === null || lease === null) return;
    if (lease.record.handover?.to === member) chosen.add(member);
    else chosen.delete(member);
    const leave = terms.leave || chosen.has(member);
    until.set(member, Math.max(terms.until, until.get(member) ?? 0));
    await order(member, lease.record.epoch, { until: terms.until, leave });
  };

  return {
    async look(state) {
      const stores = Object.values(state.dataStores).filter(({ dataStore }) => asked.has(dataStore.name));
      await Promise.all(stores.map((store) => lookAt(state, store)));
    },
    async end(member, epoch) {
      const latest = until.get(member) ?? 0;
      if (latest <= clock.now()) return;
      ending.add(member);
      try {
        await onItsWay.get(member);
        if (!(await order(member, epoch, { until: 0, leave: chosen.has(member) }))) {
          log(
            "warning",
            "the gate has not confirmed that no session reads from the member: the agent waits until the gate's permission to serve reads has expired",
            {
              member,
            },
          );
          await sleep(clock, latest - clock.now());
        }
        until.delete(member);
      } finally {
        ending.delete(member);
      }
    },
  };
}
