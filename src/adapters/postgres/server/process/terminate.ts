/** Stops a server permanently: with a shutdown if possible, and by force otherwise. A killed server leaves files in /dev/shm. */

import { setTimeout as sleep } from "node:timers/promises";
import { signalProcess } from "../../../../host/singleton-processes.ts";
import { endTree, findTree, type TreePlace } from "./process-tree.ts";
import { dropSharedMemory } from "./shared-memory.ts";

/** Time for a shutdown, which takes some 50 ms without clients. */
const orderlyMs = 3000;

/** Resolves with whether the server was running. */
export async function endForGood(dataDir: string): Promise<boolean> {
  const place = placeOf(dataDir);
  const tree = findTree(place);
  for (const { pid, isPostmaster } of tree) {
    signalProcess(pid, "SIGCONT");
    if (isPostmaster) signalProcess(pid, "SIGINT");
  }
  const until = performance.now() + orderlyMs;
  while (findTree(place).length > 0 && performance.now() < until) await sleep(20);
  await endTree(place, AbortSignal.timeout(10_000));
  await dropSharedMemory(dataDir);
  return tree.length > 0;
}

export function placeOf(dataDir: string): TreePlace {
  return { dataDir, pidFile: `${dataDir}/postmaster.pid` };
}
