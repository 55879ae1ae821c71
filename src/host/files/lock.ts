/** Locks of the kernel, which end with their process and therefore never survive a crash or a reboot. Node has no binding for them. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync } from "node:fs";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { SpanMs } from "../../core/model/time.ts";

const heldExitCode = 75;
const conflictOption = ["--conflict-exit-code", String(heldExitCode)];

/** Locks an open file or directory until it is closed. Resolves with false if another holder keeps it for `withinMs`. */
export async function lockOpenFile(
  path: string,
  descriptor: number,
  withinMs: SpanMs,
  signal?: AbortSignal,
): Promise<boolean> {
  // The lock belongs to the open file, so it outlives flock(1).
  const flock = spawn("flock", ["--timeout", String(withinMs / 1000), ...conflictOption, "3"], {
    stdio: ["ignore", "ignore", "inherit", descriptor],
    env: { PATH: `${process.env.PATH}:/usr/bin:/bin` },
    signal,
  });
  const [code] = await once(flock, "exit");
  if (code === 0 || code === heldExitCode) return code === 0;
  throw new HoldfastError(
    "HOLDFAST_PROCESS_NOT_STARTED",
    `cannot lock ${path}: use a volume whose file system supports flock`,
  );
}

/** Runs `task` while no other one runs for this directory, in any process. */
export async function withLock<T>(
  directory: string,
  signal: AbortSignal,
  task: () => Promise<T>,
): Promise<T> {
  const descriptor = openSync(directory, "r");
  try {
    while (!(await lockOpenFile(directory, descriptor, 1000, signal))) signal.throwIfAborted();
    return await task();
  } finally {
    closeSync(descriptor);
  }
}

/** Returns null if the file cannot be opened. */
export function isLocked(path: string): boolean | null {
  let descriptor: number;
  try {
    descriptor = openSync(path, "r");
  } catch {
    return null;
  }
  const { status } = spawnSync("flock", ["--shared", "--nonblock", ...conflictOption, "3"], {
    stdio: ["ignore", "ignore", "ignore", descriptor],
  });
  closeSync(descriptor);
  return status === null ? null : status === heldExitCode;
}
