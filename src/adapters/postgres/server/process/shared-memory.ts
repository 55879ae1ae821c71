/**
 * Removes the System V shared memory segment of a killed server. The segment has 56 bytes, and a machine can have some 4,000.
 * Normally the next start in the same directory removes it, but a replaced directory has no next start.
 */

import { execFile } from "node:child_process";
import { join } from "node:path";
import { textIn } from "../../../../host/files/best-effort.ts";

/**
 * Call this only when no process of the server is left. Line 7 of the pid file names the segment; an orderly shutdown removes
 * that file. After a reboot another server may have a segment with the same id.
 */
export async function dropSharedMemory(dataDir: string): Promise<void> {
  // A segment of unknown origin stays until the next boot.
  const lines = textIn(join(dataDir, "postmaster.pid")).split("\n");
  const segment = findSegment(lines, textIn("/proc/sysvipc/shm"));
  if (segment !== null)
    await new Promise<void>((resolve) => execFile("ipcrm", ["-m", segment], () => resolve()));
}

/** Id of the segment that the server of this pid file has made, if no process uses it; `table`: /proc/sysvipc/shm. */
export function findSegment(pidFile: readonly string[], table: string): string | null {
  const [key, id] = (pidFile[6] ?? "").trim().split(/\s+/);
  const pid = pidFile[0]?.trim();
  if (!key || !id || !pid) return null;
  const row = table
    .split("\n")
    .map((line) => line.trim().split(/\s+/))
    .find((fields) => fields[1] === id);
  // key shmid perms size cpid lpid nattch. The key is a signed number here and an unsigned one in the pid file.
  const belongsToServer = row !== undefined && Number(row[0]) >>> 0 === Number(key) >>> 0 && row[4] === pid;
  return belongsToServer && row[6] === "0" ? id : null;
}
