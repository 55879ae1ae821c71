/**
 * Finds the processes and files that a test run has left behind.
 *
 * LEFT-1. Every child inherits the mark in its environment, however it was started, and keeps it when its parent is gone.
 * LEFT-2. PostgreSQL gets an environment without it: it is identified by its working directory, which is below that of the run.
 */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";

/** An environment variable whose value is the run's directory, or one inside it. */
export const runMark = "HOLDFAST_TEST_RUN";

export interface LeftBehind {
  readonly pid: number;
  readonly command: string;
}

/** The lab's compile cache is kept for later runs. */
const keptByDesign = /^holdfast-compile-cache/;

/**
 * Sends SIGKILL until no process is left or two seconds have passed, and resolves with those that it found.
 * A process that exits by itself within a moment, such as the `sleep` of a killed shell, does not count.
 */
export async function endLeftBehind(folder: string): Promise<readonly LeftBehind[]> {
  const seen = new Map<number, LeftBehind>();
  for (let round = 0; round < 30 && findLeftBehind(folder).length > 0; round++)
    await new Promise((resolve) => setTimeout(resolve, 50));
  for (let round = 0; round < 40; round++) {
    const left = findLeftBehind(folder);
    if (left.length === 0) break;
    for (const one of left) {
      seen.set(one.pid, one);
      try {
        process.kill(one.pid, "SIGKILL");
      } catch {
        // The process has exited meanwhile.
      }
    }
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  return [...seen.values()];
}

export function filesLeftBehind(folder: string): readonly string[] {
  return readdirSync(folder).filter((name) => !keptByDesign.test(name));
}

/** All running processes except this one. Without /proc, as outside Linux, it finds none. */
function findLeftBehind(folder: string): readonly LeftBehind[] {
  let entries: readonly string[];
  try {
    entries = readdirSync("/proc").filter((entry) => /^\d+$/.test(entry));
  } catch {
    return [];
  }
  return entries
    .map(Number)
    .filter((pid) => pid !== process.pid && (isMarked(pid, folder) || worksBelow(pid, folder)))
    .map((pid) => ({ pid, command: read(pid, "cmdline").replaceAll("\0", " ").trim() }))
    .filter(({ command }) => command !== ""); // The process has exited since its environment was read.
}

function isMarked(pid: number, folder: string): boolean {
  // A zombie has an empty environment and command line: it has exited, and only waits for its parent.
  const mark = `${runMark}=${folder}`;
  return read(pid, "environ")
    .split("\0")
    .some((line) => line === mark || line.startsWith(`${mark}/`));
}

function worksBelow(pid: number, folder: string): boolean {
  try {
    return readlinkSync(`/proc/${pid}/cwd`).startsWith(`${folder}/`);
  } catch {
    return false;
  }
}

function read(pid: number, file: string): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "latin1");
  } catch {
    return "";
  }
}
