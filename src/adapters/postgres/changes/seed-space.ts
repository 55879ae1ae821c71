/** Refuses a clone that cannot fit on its disk, before it fills that disk. An operator can let it replace the old data instead. */
import { existsSync } from "node:fs";
import { stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import { describeSize } from "../../../core/model/primitives/describe.ts";
import { DatabaseError } from "../database-error.ts";
import type { BackupSize } from "../replication/base-backup.ts";
import type { Server } from "../server/server.ts";
import { retainedDirectoryIn } from "../server/storage/directory-checks.ts";
import { tablespacesRoot } from "../server/storage/tablespaces.ts";

/** ZFS and Btrfs (statfs(2)) may compress a clone to any size. */
const compressingTypes = [0x2fc1_2fc1, 0x9123_683e];

/** An operator creates this file to allow the next clone to remove the old data first. PostgreSQL's sandbox cannot. */
export const discardConsentFile = ({ context }: Server): string =>
  join(context.stateDir, "discard-before-clone");

/** Measures the free space. The result throws HOLDFAST_PG_SEED for a size that exceeds it. */
export async function spaceCheckFor(server: Server): Promise<(size: BackupSize) => void> {
  const { dataDir, context } = server;
  const { type, bavail, bsize, blocks } = await statfs(dataDir);
  const tablespaces = await stat(tablespacesRoot(context.stateDir)).catch(() => stat(context.stateDir));
  const isOneDisk = tablespaces.dev === (await stat(dataDir)).dev;
  return ({ totalBytes, dataDirBytes }) => {
    const neededBytes = isOneDisk ? totalBytes : dataDirBytes;
    if (neededBytes <= bavail * bsize || blocks === 0 || compressingTypes.includes(type)) return;
    throw new DatabaseError(
      "HOLDFAST_PG_SEED",
      `a clone needs ${describeSize(neededBytes)}, but the disk of ${dataDir} has ${describeSize(bavail * bsize)} free: enlarge the disk${otherWay(server)}`,
      { retryable: true },
    );
  };
}

function otherWay(server: Server): string {
  if (server.hasData())
    return `; or, if you have another copy besides the primary, run "touch ${discardConsentFile(server)}" on this host, so that the next attempt removes the old data first`;
  const retained = retainedDirectoryIn(server.context.stateDir);
  return existsSync(retained) ? `, or move the former data in ${retained} to another disk` : "";
}
