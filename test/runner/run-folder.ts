/**
 * The directory for all files that tests create. It is in memory if there is enough, because tests mostly
 * wait for the disk. Power loss is tested on separate disks, wherever those are stored.
 */
import {
  accessSync,
  chmodSync,
  constants,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statfsSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** The environment variable for the directory of clusters that are created once per run (`test/adapters/postgres/kept-cluster.ts`). */
export const clustersFolder = "HOLDFAST_TEST_CLUSTERS";

const memory = "/dev/shm";
/** About ten members of 100 MB with their logs, and the tests' disks. */
const memoryMinBytes = 8 * 2 ** 30;
const ownerFile = "run.pid";

/** The path is short, because a Unix socket's is limited to 107 bytes. It is readable, because PostgreSQL runs as another user. */
export function makeRunFolder(): string {
  const folder = (process.env.TMPDIR ? null : makeIn(memory)) ?? mkdtempSync(join(tmpdir(), "hf-"));
  chmodSync(folder, 0o755);
  return folder;
}

/** Returns null if it is too small, or does not allow executing programs. */
function makeIn(parent: string): string | null {
  let folder: string | null = null;
  try {
    removeAbandoned(parent);
    const { bavail, bsize } = statfsSync(parent);
    const available = Number(/^MemAvailable:\s+(\d+) kB$/m.exec(readFileSync("/proc/meminfo", "utf8"))?.[1]);
    if (!(memoryMinBytes <= Math.min(bavail * bsize, available * 1024))) return null;
    folder = mkdtempSync(join(parent, "hf-"));
    const owner = join(folder, ownerFile);
    writeFileSync(owner, String(process.pid), { mode: 0o755 });
    accessSync(owner, constants.X_OK);
    return folder;
  } catch {
    if (folder !== null) rmSync(folder, { recursive: true });
    return null;
  }
}

/** Removes the leftovers of killed runs, which would otherwise fill the memory unnoticed. */
function removeAbandoned(parent: string): void {
  for (const name of readdirSync(parent).filter((each) => /^hf-\w{6}$/.test(each))) {
    try {
      process.kill(Number(readFileSync(join(parent, name, ownerFile), "utf8")), 0);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ESRCH")
        rmSync(join(parent, name), { recursive: true, force: true });
    }
  }
}
