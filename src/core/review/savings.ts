/** What a setting would save, by what the installation has measured. */
import { describeSize, describeSpan } from "../model/primitives/describe.ts";
import type { Saving } from "../model/review/readiness.ts";
import type { StatusView } from "../model/status.ts";
import type { Topology } from "../model/topology.ts";

/** One entry for each data store without incremental backups, once it has two base backups. */
export function savingsOf(
  { dataStores }: Pick<Topology, "dataStores">,
  { archives = [] }: Pick<StatusView, "archives">,
): readonly Saving[] {
  return dataStores.flatMap(({ name, archive }) => {
    const last = archives.find((one) => one.dataStore === name && one.lastBackup?.changed)?.lastBackup;
    if (archive?.fullBackupEveryMs || !last?.changed || !last.bytes) return [];
    const { takenAt, bytes, changed } = last;
    const saved = Math.round(100 * (1 - changed.bytes / bytes));
    return {
      key: `incremental-backups/${name}`,
      text: `the last base backup of ${name} copied ${describeSize(bytes)}, of which ${describeSize(changed.bytes)} had changed in the ${describeSpan(takenAt - changed.since)} since the one before, so an incremental backup would have saved ${saved} %`,
      // Above half the size, every other backup would be full anyway.
      advice:
        saved < 50
          ? "archive.fullBackupEvery helps only with a shorter backupEvery"
          : "set archive.fullBackupEvery, which needs PostgreSQL 17.13, 18.8 or 19.1 (docs/guide/backups.md#incremental-backups)",
    };
  });
}
