/**
 * Finds the processes and files that a test run has left behind.
 *
 * LEFT-1. Every child inherits the mark in its environment, however it was started, and keeps it when its parent is gone.
 * LEFT-2. PostgreSQL gets an environment without it: it is identified by its working directory, which is below that of the run.
 */
import { readdirSync, readFileSync, readlinkSync } from "node:fs";

/** Environment variable whose value is the run's folder, or one in it. */
export const runMark = "HOLDFAST_TEST_RUN";

export interface LeftBehind {
  readonly pid: number;
  readonly command: string;
}

/** Made by the lab's cache, for whoever comes next. */
const keptByDesign = /^holdfast-compile-cache/;

/**
 * SIGKILL to all of them, until none is left or two seconds are over; resolves with those that there were. What ends by itself
 * within a moment, such as the `sleep` of a shell that was ended, was not left.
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
        // Gone in between.
      }
    }
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  return [...seen.values()];
}

export function filesLeftBehind(folder: string): readonly string[] {
  return readdirSync(folder).filter((name) => !keptByDesign.test(name));
}

/** Living processes but this one. Without /proc (not on Linux) there is nobody to ask, and nobody is found. */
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
    .filter(({ command }) => command !== ""); // It has ended since its environment was read.
}

function isMarked(pid: number, folder: string): boolean {
  // Empty for a zombie, as its command line is: it has ended, and waits for its parent only.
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
