/** Refuses a clone that cannot fit on its disk, before it fills that disk. An operator can let it replace the old data instead. */

import { existsSync } from "node:fs";
import { rm, stat, statfs } from "node:fs/promises";
import { join } from "node:path";
import { describeSize } from "../../../core/model/primitives/describe.ts";
import { DatabaseError } from "../database-error.ts";
import type { BackupSize } from "../replication/base-backup.ts";
import type { Server } from "../server/server.ts";
import { retainedDirectoryIn } from "../server/storage/directory-checks.ts";
import { managedBytesIn } from "../server/storage/managed-files.ts";
import { tablespacesRoot } from "../server/storage/tablespaces.ts";

/** ZFS and Btrfs (statfs(2)) may compress a clone to any size. */
const compressingTypes = [0x2fc1_2fc1, 0x9123_683e];

/** An operator creates this file to allow the next clone to remove the old data first. PostgreSQL's sandbox cannot. */
export const discardConsentFile = ({ context }: Server): string =>
  join(context.stateDir, "discard-before-clone");

interface Shortage {
  readonly neededBytes: number;
  readonly freeBytes: number;
}

/**
 * Runs `clone`, which checks its size with the result of `measure`. If the clone fits only in place of the old data, and an
 * operator has allowed that, calls `discard` and runs it again. Otherwise a clone that does not fit rejects with HOLDFAST_PG_SEED.
 */
export async function cloneWithinSpace(
  server: Server,
  clone: (measure: () => Promise<(size: BackupSize) => void>) => Promise<void>,
  discard: () => Promise<void>,
): Promise<void> {
  const consent = discardConsentFile(server);
  const found: { shortage?: Shortage } = {};
  try {
    await clone(() =>
      spaceCheckFor(server, (shortage) => {
        found.shortage = shortage;
        throw new Error("the clone does not fit");
      }),
    );
  } catch (error) {
    if (!found.shortage) throw error;
  }
  const isAllowed = existsSync(consent);
  // The consent is for this clone, and must not apply to one months later.
  await rm(consent, { force: true });
  if (!found.shortage) return;
  const { neededBytes, freeBytes } = found.shortage;
  const fitsInstead = server.hasData() && neededBytes <= freeBytes + (await managedBytesIn(server.dataDir));
  if (!fitsInstead || !isAllowed)
    throw new DatabaseError(
      "HOLDFAST_PG_SEED",
      `a clone needs ${describeSize(neededBytes)}, but the disk of ${server.dataDir} has ${describeSize(freeBytes)} free: enlarge the disk${otherWay(server, fitsInstead)}`,
      { retryable: true },
    );
  await discard();
  await cloneWithinSpace(server, clone, discard);
}

/** Measures the free space. The result calls `onShortage` for a size that exceeds it. */
async function spaceCheckFor(
  server: Server,
  onShortage: (shortage: Shortage) => never,
): Promise<(size: BackupSize) => void> {
  const { dataDir, context } = server;
  const { type, bavail, bsize, blocks } = await statfs(dataDir);
  const tablespaces = await stat(tablespacesRoot(context.stateDir)).catch(() => stat(context.stateDir));
  const isOneDisk = tablespaces.dev === (await stat(dataDir)).dev;
  return ({ totalBytes, dataDirBytes }) => {
    const neededBytes = isOneDisk ? totalBytes : dataDirBytes;
    if (neededBytes <= bavail * bsize || blocks === 0 || compressingTypes.includes(type)) return;
    onShortage({ neededBytes, freeBytes: bavail * bsize });
  };
}

function otherWay(server: Server, fitsInstead: boolean): string {
  if (fitsInstead)
    return `; or, if you have another copy besides the primary, run "touch ${discardConsentFile(server)}" on this host, so that the next attempt removes the old data first`;
  const retained = retainedDirectoryIn(server.context.stateDir);
  return existsSync(retained) ? `, or move the former data in ${retained} to another disk` : "";
}
