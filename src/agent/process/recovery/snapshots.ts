/** The copy of all records that each agent keeps, for a recovery after the control store has lost its data. */
import { join } from "node:path";
import type { HostName } from "../../../core/model/id.ts";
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

export const snapshotFile = (stateDir: string) => join(stateDir, "store-snapshot.json");

export function keepSnapshots(
  runtime: Runtime,
  host: HostName,
  stateDir: string,
  topology: () => Topology,
): void {
  const { clock } = runtime;
  let pauseMs = retryMs;
  const save = async () => {
    pauseMs = retryMs;
    // The watch already reports a store that does not respond.
    const records = await runtime.store.list("", clock.timeout(retryMs)).then(recordsOf, () => null);
    if (records === null || !isPopulated(records, topology().dataStores)) return;
    pauseMs = votingHosts(topology()).some(({ name }) => name === host) ? everyMs : withoutVoteEveryMs;
    await saveSnapshot(stateDir, topology(), records, clock.wall());
  };
  runtime.every("saving a snapshot of the control store", () => pauseMs, save, retryMs);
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
