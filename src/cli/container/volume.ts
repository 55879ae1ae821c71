/** The lock and the permissions of a container's volume. */
import { execFileSync } from "node:child_process";
import { existsSync, openSync, statSync } from "node:fs";
import { join } from "node:path";
import { lockOpenFile } from "../../host/files/lock.ts";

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
  while (!(await lockOpenFile(stateDir, descriptor, 500, signal))) onWait();
}

/** Kubernetes may make a whole volume writable for its `fsGroup`. PostgreSQL then refuses its data directory and its TLS key. */
export function restorePermissions(directories: readonly string[]): void {
  const opened = directories.filter((path) => existsSync(path) && (statSync(path).mode & 0o020) !== 0);
  // Each directory itself comes last, so that an interrupted run is repeated.
  for (const path of opened)
    execFileSync("find", ["-H", path, "-depth", "!", "-type", "l", "-exec", "chmod", "go-rwx", "{}", "+"]);
}
