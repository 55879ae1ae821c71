/** Prepares a container's volume from the mounted topology and secrets, as `holdfast init` and `join` prepare a host. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, openSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { writeSecretsBundle } from "../../agent/process/secrets-bundle.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import { readTextFile } from "../../host/files/text-file.ts";

/** Stands for "/" in the names of mounted secrets, because the keys of a Kubernetes Secret have no directories. */
export const secretSeparator = "__";

const lockedExitCode = 75;

/**
 * Waits until no other container uses the volume, and holds it until this process exits.
 *
 * A pod that was deleted by force may still run beside its replacement. Neither sees the other's processes, so both would start
 * PostgreSQL on the same files.
 */
export async function lockVolume(stateDir: string, onWait: () => void, signal: AbortSignal): Promise<void> {
  const descriptor = openSync(join(stateDir, "container.lock"), "a", 0o600);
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

/** Copies the secrets that the volume lacks. It never replaces one: agents rotate secrets on the volume. */
export function copySecrets(mounted: string, secretsDir: string): void {
  const files = existsSync(mounted) ? readTree(mounted) : [];
  const missing = files.filter(([name]) => !existsSync(join(secretsDir, name)));
  mkdirSync(secretsDir, { recursive: true, mode: 0o700 });
  writeSecretsBundle(secretsDir, Object.fromEntries(missing));
  // An agent would create its own, which no other host accepts.
  if (!existsSync(join(secretsDir, "token")))
    throw new HoldfastError(
      "HOLDFAST_SECRET_INVALID",
      `${mounted} has no file "token": mount the secrets that "holdfast config kubernetes" has created there`,
    );
}

/** Without hidden entries, in which the kubelet keeps the versions of a volume. */
function readTree(directory: string, prefix = ""): (readonly [name: string, text: string])[] {
  return readdirSync(directory)
    .filter((entry) => !entry.startsWith("."))
    .flatMap((entry) => {
      const [path, name] = [join(directory, entry), prefix + entry.replaceAll(secretSeparator, "/")];
      return statSync(path).isDirectory()
        ? readTree(path, `${name}/`)
        : [[name, readTextFile(path)] as const];
    });
}

/** Kubernetes may make a whole volume writable for its `fsGroup`. PostgreSQL then refuses its data directory and its TLS key. */
export function restorePermissions(directories: readonly string[]): void {
  const opened = directories.filter((path) => existsSync(path) && (statSync(path).mode & 0o020) !== 0);
  // Each directory itself comes last, so that an interrupted run is repeated.
  for (const path of opened)
    execFileSync("find", ["-H", path, "-depth", "!", "-type", "l", "-exec", "chmod", "go-rwx", "{}", "+"]);
}
