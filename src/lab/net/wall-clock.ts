/**
 * Wrong wall clocks: libfaketime shows the processes of a region, PostgreSQL included, another time of day.
 *
 * - Only the time of day changes. Leases use the monotonic clock, which stays that of the machine.
 * - libfaketime allocates memory when it rereads the file, even in a signal handler. A timer of PostgreSQL that fires
 *   during an allocation, as in JIT compilation, therefore aborts the server with "malloc assertion failure".
 * - No repair is necessary, because the file with the difference is removed with the lab.
 */
import { chmodSync, existsSync, mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { SpanMs } from "../../core/model/time.ts";

const libraryRoots = ["/usr/lib", "/usr/lib64", "/usr/local/lib"];
const sharedMemory = "/dev/shm";

/** Returns null if libfaketime is not installed. */
export function findFaketime(): string | null {
  for (const root of libraryRoots.filter((each) => existsSync(each)))
    for (const folder of [root, ...readdirSync(root).map((name) => join(root, name))]) {
      const library = join(folder, "faketime", "libfaketime.so.1");
      if (existsSync(library)) return library;
    }
  return null;
}

/** Sets the clock of all processes that use `file` to `byMs` off within a second; positive: fast. */
export function setClock(file: string, byMs: SpanMs): void {
  writeFileSync(file, `${byMs < 0 ? "-" : "+"}${Math.abs(byMs) / 1000}\n`);
}

/** Command prefix that makes a command use the clock in `file`. */
export function clockPrefix(library: string, file: string): readonly string[] {
  return [
    "env",
    `LD_PRELOAD=${library}`,
    `FAKETIME_TIMESTAMP_FILE=${file}`,
    "FAKETIME_CACHE_DURATION=1",
    "FAKETIME_DONT_FAKE_MONOTONIC=1",
  ];
}

/**
 * Creates a directory with PostgreSQL's programs whose server runs with `prefix`, because agents start it
 * with an environment of their own.
 */
export function wrapPostgres(folder: string, binDir: string, prefix: readonly string[]): string {
  mkdirSync(folder, { recursive: true, mode: 0o755 });
  for (const name of ["initdb", "pg_rewind"])
    if (existsSync(join(binDir, name))) symlinkSync(join(binDir, name), join(folder, name));
  const server = join(folder, "postgres");
  const words = [...prefix, join(binDir, "postgres")].map((word) => `'${word}'`).join(" ");
  writeFileSync(server, `#!/bin/sh\nexec ${words} "$@"\n`);
  chmodSync(server, 0o755);
  return folder;
}

/** Removes the shared memory that libfaketime leaves behind for killed processes. That of other users stays. */
export function removeOrphanedClocks(): void {
  for (const name of existsSync(sharedMemory) ? readdirSync(sharedMemory) : []) {
    const pid = /^(?:sem\.faketime_sem|faketime_shm)_(\d+)$/.exec(name)?.[1];
    if (pid === undefined || existsSync(`/proc/${pid}`)) continue;
    try {
      rmSync(join(sharedMemory, name), { force: true });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EPERM") throw error;
    }
  }
}
