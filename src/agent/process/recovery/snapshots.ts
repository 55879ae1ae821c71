/** The copy of all records that each agent keeps, for a recovery after the control store has lost its data. */
import { join } from "node:path";
import type { AgentState } from "../../../core/machine/state.ts";
import { standbysAndFollowers } from "../../../core/model/survival.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Topology } from "../../../core/model/topology.ts";
import { votingHosts } from "../../../core/model/voters.ts";
import {
  isPopulated,
  type Records,
  recordsOf,
  type Snapshot,
} from "../../../features/store-recovery/record.ts";
import { replaceFileAsync } from "../../../host/files/atomic-file.ts";
import type { Runtime } from "../../../runtime/runtime.ts";

const everyMs = 300_000;
/** A host without a vote has no member of etcd, so a recovery there always starts from the snapshot (VOTER-6). */
const withoutVoteEveryMs = 30_000;
const retryMs = 10_000;
const checkEveryMs = 1000;

export const snapshotFile = (stateDir: string) => join(stateDir, "store-snapshot.json");

type State = Pick<AgentState, "self" | "topology" | "dataStores" | "agents">;

export function keepSnapshots(runtime: Runtime, stateDir: string, state: () => State): void {
  const { clock } = runtime;
  let dueAt = clock.now() + retryMs;
  let attempted = "";
  const save = async () => {
    const { self, topology } = state();
    const hasVote = votingHosts(topology).some(({ name }) => name === self);
    const current = hasVote ? "" : recoveryFactsOf(state());
    if (clock.now() < dueAt && current === attempted) return;
    [dueAt, attempted] = [clock.now() + retryMs, current];
    // The watch already reports a store that does not respond.
    const records = await runtime.store.list("", clock.timeout(retryMs)).then(recordsOf, () => null);
    if (records === null || !isPopulated(records, topology.dataStores)) return;
    dueAt = clock.now() + (hasVote ? everyMs : withoutVoteEveryMs);
    await saveSnapshot(stateDir, topology, records, clock.wall());
  };
  runtime.every("saving a snapshot of the control store", checkEveryMs, save);
}

/** What a recovery on this host reads to tell the operator which writes may be lost. */
function recoveryFactsOf({ self, topology, dataStores, agents }: State): string {
  const leases = Object.values(dataStores).map(({ lease }) => {
    const { primary, durable } = lease?.record ?? {};
    const published = durable ? standbysAndFollowers(durable).map(({ member }) => member) : [];
    return [primary?.member, published, durable?.rpo?.maxMs];
  });
  const copies = Object.values(agents[self]?.record.members ?? {}).map(({ incarnation }) => incarnation);
  return JSON.stringify([topology.digest, leases, copies]);
}

export function saveSnapshot(
  stateDir: string,
  { name }: Topology,
  records: Records,
  at: WallMs,
): Promise<void> {
  const snapshot: Snapshot = { schema: 1, topology: name, at, records };
  return replaceFileAsync(snapshotFile(stateDir), JSON.stringify(snapshot));
}
