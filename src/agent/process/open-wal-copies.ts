/**
 * Opens this region's WAL copies. They are managed like members, but need no fencer because they never become
 * primary.
 */

import { openWalCopy } from "../../adapters/adapters.ts";
import type { AgentState } from "../../core/machine/state.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { MemberName } from "../../core/model/id.ts";
import type { Fencer } from "../../ports/fencer.ts";
import type { MemberParts } from "../parts.ts";
import { walCopiesIn } from "../units.ts";
import type { AgentSetup } from "./setup.ts";

const noFencer: Fencer = {
  keepAlive: () => Promise.resolve(true),
  disarm: () => Promise.resolve(true),
  whyUnguarded: () => Promise.resolve("a copy of the WAL has no fencer"),
  state: () => Promise.reject(new Error("a copy of the WAL has no fencer")),
  close: () => Promise.resolve(),
};

interface Options extends AgentSetup {
  /** Returns the current agent's state, or null while the first agent is starting. */
  readonly state: () => AgentState | null;
  readonly passwords: { readonly replicator: string; readonly digest: string | undefined };
  /** Stops everything that still uses a WAL copy that must be reopened. */
  readonly release: () => Promise<void>;
}

/** Adds them to `members`. One that cannot be opened costs the region neither its vote nor its members. */
export async function openWalCopies(options: Options, members: Map<MemberName, MemberParts>): Promise<void> {
  const { topology, region, log, trust, kept, state, passwords: secrets, release } = options;
  for (const { store, walCopy } of walCopiesIn(topology, region)) {
    const { name, host } = walCopy;
    const note = (text: string) => log("warning", text, { member: name });
    const open = async () => {
      const live = await trust.ofMember({ name, address: { host, port: 0 } });
      const neededFrom = () => lowestWalEnd(store.name, state());
      const database = await openWalCopy({
        walCopy,
        dataStore: store.name,
        secrets,
        trust: live,
        neededFrom,
        members: () => membersOf(store.name, state()),
        note,
      });
      return { database, fencer: noFencer, gate: null };
    };
    try {
      members.set(name, await kept.take(name, JSON.stringify([topology.name, walCopy]), open, release));
    } catch (error) {
      log(
        "alarm",
        `cannot keep the newest WAL of ${store.name} in ${walCopy.folder}: ${(error as Error).message}`,
      );
    }
  }
}

/** Returns the lowest WAL position of all members, or null if a member has not reported one. */
export function lowestWalEnd(
  dataStore: string,
  state: Pick<AgentState, "topology" | "agents"> | null,
): number | null {
  const ends = membersOf(dataStore, state).map(
    (one) => state?.agents[hostOf(one)]?.record.members[one.name]?.position ?? 0,
  );
  return ends.length === 0 ? null : Math.min(...ends) || null;
}

/** The copy stays open while members come and go. */
function membersOf(dataStore: string, state: Pick<AgentState, "topology"> | null) {
  return state?.topology.dataStores.find(({ name }) => name === dataStore)?.members ?? [];
}
