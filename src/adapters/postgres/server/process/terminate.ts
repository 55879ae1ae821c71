/** Stops a server permanently: with a shutdown if possible, and by force otherwise. */

import { setTimeout as sleep } from "node:timers/promises";
import { signalProcess } from "../../../../host/singleton-processes.ts";
import { findTree, killTree, type TreePaths } from "./process-tree.ts";
import { dropSharedMemory } from "./shared-memory.ts";

/** Time for a shutdown, which takes some 50 ms without clients. */
const shutdownTimeoutMs = 3000;

/** Resolves with whether the server was running. */
export async function terminateServer(dataDir: string): Promise<boolean> {
  const paths = dataPathsOf(dataDir);
  const tree = findTree(paths);
  for (const { pid, isPostmaster } of tree) {
    signalProcess(pid, "SIGCONT");
    if (isPostmaster) signalProcess(pid, "SIGINT");
  }
  const deadline = performance.now() + shutdownTimeoutMs;
  while (findTree(paths).length > 0 && performance.now() < deadline) await sleep(20);
  await killTree(paths, AbortSignal.timeout(10_000));
  await dropSharedMemory(dataDir);
  return tree.length > 0;
}

export function isServerRunning(dataDir: string): boolean {
  return findTree(dataPathsOf(dataDir)).length > 0;
}

export function dataPathsOf(dataDir: string): TreePaths {
  return { dataDir, pidFile: `${dataDir}/postmaster.pid` };
}
