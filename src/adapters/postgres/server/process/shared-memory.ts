/**
 * Removes the shared memory of a killed server. Normally its next start does that, but a replaced directory has no next start.
 *
 * It follows the same references as PostgreSQL, so that it removes nothing of another server: the pid file names a System V segment,
 * whose header names the control file in /dev/shm, which lists the other files there.
 */

import { execFile } from "node:child_process";
import { lstatSync, readFileSync, unlinkSync } from "node:fs";
import { join } from "node:path";
import { textIn } from "../../../../host/files/best-effort.ts";

const segmentTable = "/proc/sysvipc/shm";
/** `PGShmemHeader` and `dsm_control_header`, on 64-bit little-endian machines. */
const headerLayout = { magic: 679_834_894, controlAt: 24, bytes: 28 } as const;
const controlLayout = { magic: 0x9a50_3d32, countAt: 4, itemsAt: 16, itemBytes: 40 } as const;

/**
 * Call this only when no process of the server is left. Line 7 of the pid file names the segment; an orderly shutdown removes
 * that file. After a reboot another server may have a segment with the same id.
 */
export async function dropSharedMemory(dataDir: string): Promise<void> {
  // A segment of unknown origin stays until the next boot.
  const lines = textIn(join(dataDir, "postmaster.pid")).split("\n");
  const segment = findSegment(lines, textIn(segmentTable));
  if (segment === null) return;
  removeDynamicSegments(segment, await outputOf("perl", headerReader(segment)));
  await outputOf("ipcrm", ["-m", segment]);
}

/** Arguments with which Perl prints the header of a System V segment, which Node cannot read. */
export function headerReader(id: string): readonly string[] {
  return ["-e", `binmode STDOUT; shmread($ARGV[0], $_, 0, ${headerLayout.bytes}) and print`, id];
}

/** Removes the files in /dev/shm that the header of segment `id` refers to, if they have the segment's owner. */
export function removeDynamicSegments(id: string, header: Buffer): void {
  const owner = Number(rowOf(id, textIn(segmentTable))?.[7]);
  const fileOf = (handle: number) => `/dev/shm/PostgreSQL.${handle}`;
  const isOwned = (file: string) => {
    const stat = lstatSync(file, { throwIfNoEntry: false });
    return stat?.isFile() && stat.uid === owner;
  };
  try {
    const controlFile = fileOf(header.readUInt32LE(headerLayout.controlAt));
    if (header.readUInt32LE(0) !== headerLayout.magic || !isOwned(controlFile)) return;
    const control = readFileSync(controlFile);
    if (control.readUInt32LE(0) !== controlLayout.magic) return;
    for (const file of [...handlesIn(control).map(fileOf), controlFile].filter(isOwned)) unlinkSync(file);
  } catch {
    // Without Perl, or with an unknown layout, the files stay until the next boot.
  }
}

/** Each item begins with a handle and its reference count, which is 0 in a free slot. */
function handlesIn(control: Buffer): readonly number[] {
  const handles: number[] = [];
  for (let item = 0; item < control.readUInt32LE(controlLayout.countAt); item++) {
    const at = controlLayout.itemsAt + item * controlLayout.itemBytes;
    if (control.readUInt32LE(at + 4) > 0) handles.push(control.readUInt32LE(at));
  }
  return handles;
}

/** Empty if the program fails. */
function outputOf(program: string, args: readonly string[]): Promise<Buffer> {
  return new Promise((resolve) =>
    execFile(program, args, { encoding: "buffer", timeout: 10_000 }, (_, output) => resolve(output)),
  );
}

/** The fields are: key, shmid, perms, size, cpid, lpid, nattch, uid. */
function rowOf(id: string, table: string): readonly string[] | undefined {
  return table
    .split("\n")
    .map((line) => line.trim().split(/\s+/))
    .find((fields) => fields[1] === id);
}

/** Id of the segment that the server of this pid file has made, if no process uses it; `table`: /proc/sysvipc/shm. */
export function findSegment(pidFile: readonly string[], table: string): string | null {
  const [key, id] = (pidFile[6] ?? "").trim().split(/\s+/);
  const pid = pidFile[0]?.trim();
  if (!key || !id || !pid) return null;
  const row = rowOf(id, table);
  // The key is a signed number here and an unsigned one in the pid file.
  const belongsToServer = row !== undefined && Number(row[0]) >>> 0 === Number(key) >>> 0 && row[4] === pid;
  return belongsToServer && row[6] === "0" ? id : null;
}
