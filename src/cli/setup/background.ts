/** The `holdfast run` of a host: whether it runs, and its start in the background. */

import { spawn } from "node:child_process";
import {
  closeSync,
  existsSync,
  fstatSync,
  lstatSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { textIn } from "../../host/files/best-effort.ts";
import { isLocked, lockOpenFile } from "../../host/files/lock.ts";
import { rotateLogIfLarge } from "../../host/files/log-rotation.ts";
import { poll } from "../../host/poll.ts";
import { packageDirectory } from "../../host/program-file.ts";
import type { HostDirectories } from "./host.ts";

export const pidFile = (stateDir: string) => join(stateDir, "run.pid");

export const logFileIn = (stateDir: string) => join(stateDir, "holdfast.log");

const lockFile = (stateDir: string) => join(stateDir, "run.lock");

/** Makes this process the only one that runs the host. Resolves with a function for its exit, or null if another one runs. */
export async function lockHost(stateDir: string): Promise<(() => void) | null> {
  const path = lockFile(stateDir);
  if (!(await lockOpenFile(path, openSync(path, "a", 0o600), 1000))) return null;
  writeFileSync(pidFile(stateDir), `${process.pid}\n`);
  return () => {
    for (const file of [pidFile(stateDir), path]) rmSync(file, { force: true });
  };
}

/** Returns the process ID, or null if none is running. */
export function runningIn(stateDir: string): number | null {
  const pid = Number(textIn(pidFile(stateDir)));
  if (!(pid > 0) || existsSync(`/proc/self/task/${pid}`)) return null;
  // A process that is still starting has no lock.
  return isLocked(lockFile(stateDir)) !== false && isHoldfastRun(wordsOf(pid)) ? pid : null;
}

/** After a restart of the host another process may have its id, such as "npm run start". */
function isHoldfastRun(words: readonly string[]): boolean {
  const at = words.indexOf("run");
  const program = words[at - 1] === "server" ? words[at - 2] : words[at - 1];
  return /(^|\/)(holdfast(\.mjs)?|cli\.[jt]s)$/.test(program ?? "");
}

/** Empty for a process that has ended. */
function wordsOf(pid: number): readonly string[] {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0").filter(Boolean);
  } catch {
    return [];
  }
}

/** Returns its log file. */
export function runInBackground({ configDir, stateDir }: HostDirectories): string {
  const logFile = logFileIn(stateDir);
  const log = openSync(logFile, "a", 0o600);
  const place = ["--config-dir", configDir, "--state-dir", stateDir];
  if (isLocked(lockFile(stateDir)) === false) rmSync(lockFile(stateDir));
  const child = spawn(process.execPath, [join(packageDirectory, "bin", "holdfast.mjs"), "run", ...place], {
    detached: true,
    stdio: ["ignore", log, log],
    cwd: "/",
  });
  // It takes a while until it writes that itself, and a command that is repeated meanwhile must not start another.
  if (child.pid !== undefined) writeFileSync(pidFile(stateDir), `${child.pid}\n`);
  child.unref();
  closeSync(log);
  return logFile;
}

/** Rotates the log now and then, if it is this process's output (`descriptor`), which all its children share. */
export function keepLogRotated(stateDir: string, descriptor: number): void {
  const rotate = () => {
    try {
      const [file, output] = [lstatSync(logFileIn(stateDir)), fstatSync(descriptor)];
      if (file.dev === output.dev && file.ino === output.ino)
        rotateLogIfLarge(logFileIn(stateDir), descriptor);
    } catch {
      // There is no such file.
    }
  };
  rotate();
  setInterval(rotate, 60_000).unref();
}

/** A handover takes up to 60 s, and stopping every process by force another 30 s. */
const endWithinMs = 120_000;

/** Stops it with its PostgreSQL; after SIGTERM it first hands over. Resolves with an error message, or an empty string. */
export async function stopRunning(pid: number, signal: "SIGINT" | "SIGTERM" = "SIGINT"): Promise<string> {
  process.kill(pid, signal);
  // A process that Ctrl-Z or a debugger has stopped handles no other signal until it continues.
  process.kill(pid, "SIGCONT");
  if (await poll(50, endWithinMs, () => wordsOf(pid).length === 0)) return "";
  return `"holdfast server run" (process ${pid}) has not exited after ${endWithinMs / 1000} s: see its log, and try again`;
}
