/** The lock and the permissions of a container's volume. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, openSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { HoldfastError } from "../../core/model/error-code.ts";

const lockedExitCode = 75;

/**
 * Waits until no other container uses the volume, and holds it until this process exits.
 *
 * A pod that was deleted by force may still run beside its replacement. Neither sees the other's processes, so both would start
 * PostgreSQL on the same files.
 */
export async function lockVolume(
  stateDir: string,
  onWait: () => void,
  signal: AbortSignal,
  name = "container.lock",
): Promise<void> {
  const descriptor = openSync(join(stateDir, name), "a", 0o600);
  for (;;) {
    // The lock belongs to the open file, so it outlives flock(1).
    const flock = spawn("flock", ["--nonblock", "--conflict-exit-code", String(lockedExitCode), "3"], {
      stdio: ["ignore", "inherit", "inherit", descriptor],
    });
    const [code] = await once(flock, "exit");
    if (code === 0) return;
    if (code !== lockedExitCode)
      throw new HoldfastError(
        "HOLDFAST_PROCESS_NOT_STARTED",
        `cannot lock ${stateDir}: use a volume whose file system supports flock`,
      );
    onWait();
    await sleep(500, undefined, { signal });
  }
}

/** Kubernetes may make a whole volume writable for its `fsGroup`. PostgreSQL then refuses its data directory and its TLS key. */
export function restorePermissions(directories: readonly string[]): void {
  const opened = directories.filter((path) => existsSync(path) && (statSync(path).mode & 0o020) !== 0);
  // Each directory itself comes last, so that an interrupted run is repeated.
  for (const path of opened)
    execFileSync("find", ["-H", path, "-depth", "!", "-type", "l", "-exec", "chmod", "go-rwx", "{}", "+"]);
}
