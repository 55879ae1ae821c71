/**
 * `holdfast backup verify`, also `holdfast restore --verify`: reads everything a restore could need, from
 * each destination that this host can reach.
 */
import { type Verified, verifyArchive } from "../../adapters/adapters.ts";
import { type ArchiveView, locationOf } from "../../core/model/archive.ts";
import { formatLsn } from "../../core/model/database/lsn.ts";
import { describeSize } from "../../core/model/primitives/describe.ts";
import type { DataStore, Topology } from "../../core/model/topology.ts";
import { exit, exitWith } from "../exit.ts";
import { archiveStatusOf, openLocally, printProgress, unreachableReason } from "./from-archive.ts";
import type { ArchiveOptions } from "./options.ts";

export async function verify(
  topology: Topology,
  store: DataStore,
  options: ArchiveOptions & { readonly secretsDir: string },
  signal: AbortSignal,
): Promise<void> {
  const { from } = options;
  const { places = [], keepMs = 0 } = store.archive ?? {};
  const wanted = places.filter(({ name }) => from === undefined || name === from);
  const isAnyReachable = wanted.some((one) => unreachableReason(one, store, options) === null);
  for (const one of wanted) {
    const skipReason = isAnyReachable ? unreachableReason(one, store, options) : null;
    if (skipReason !== null) {
      printProgress(`not read: ${skipReason}`);
      continue;
    }
    const destination = openLocally(one, store, options);
    const status = await archiveStatusOf(topology, store, one, options.secretsDir);
    // The topology of this command may give the same name to another location, such as a copy.
    const isRecorded = status?.written?.location === locationOf(one);
    const { backups, bytes, segments, damages, keyless, end, whyUnrecorded } = await verifyArchive(
      destination,
      printProgress,
      signal,
      0,
      undefined,
      status?.branch,
      isRecorded && status.written
        ? {
            ...status.written,
            from: status.from,
            ...(status.lastBackup && { lastBackup: status.lastBackup }),
          }
        : undefined,
      Date.now() - keepMs,
    );
    if (backups + damages.length + keyless.length === 0) {
      process.stdout.write(`${one.name}: NO BASE BACKUP, so nothing can be restored from it\n`);
      exitWith(exit.damaged);
      continue;
    }
    const what = `${one.name}: ${backups} base backups (${describeSize(bytes)}) and ${segments} segments of WAL`;
    const verdict =
      damages.length > 0
        ? `DAMAGED:\n${damages.map(({ file, because }) => `  ${file}: ${because}`).join("\n")}`
        : keyless.length > 0
          ? "NOT FULLY CHECKED:"
          : "all whole";
    process.stdout.write(`${what}, ${verdict}\n`);
    if (keyless[0])
      process.stdout.write(
        `  no listed key can decrypt ${keyless.length} objects. The first: ${keyless[0].because}\n`,
      );
    if (whyUnrecorded)
      process.stdout.write(
        `  the damage could not be recorded, so the agents do not know of it: run "holdfast backup now --full", and repeat this command with credentials that may write. The error was: ${whyUnrecorded}\n`,
      );
    if (end) process.stdout.write(describeEnd(end, status, isRecorded));
    if (damages.length + keyless.length > 0) exitWith(exit.damaged);
  }
}

function describeEnd(
  { position, time, isChecked }: NonNullable<Verified["end"]>,
  status: ArchiveView | undefined,
  isRecorded: boolean,
): string {
  const when = time.of === "commit" ? "its last commit is from" : "it was last written at";
  const reach = `  the archive ends at ${formatLsn(position)}, and ${when} ${time.at}\n`;
  if (isChecked) return reach;
  const because =
    status === undefined
      ? "no agent reports on this destination"
      : status.written === undefined
        ? "the agent that responds has no record of it"
        : `the agents' record is of ${isRecorded ? "another branch" : status.written.location}`;
  return `${reach}  its end could not be checked, because ${because}: if anything was archived after that time, it is missing\n`;
}
