/**
 * Ends everything that a lab has started after the lab itself has died: `node reaper.ts STATE_FILE [FOLDER_TO_REMOVE
 * [STATE_FILE_OF_OTHERS]]`.
 *
 * The lab holds the other end of this process's standard input. When it closes, the reaper reads the processes from the lab's
 * state file, resumes and kills them, and ends the PostgreSQL of every data folder (SAFE-15).
 */

import { rmSync } from "node:fs";
import { terminateServer } from "../adapters/postgres/server/process/terminate.ts";
import { jsonIn } from "../host/files/best-effort.ts";
import { signalProcess } from "../host/singleton-processes.ts";
import { markedWith } from "./marked-processes.ts";
import { removeDisksBelow, thawDisksBelow } from "./net/disk.ts";
import { removeNetwork } from "./net/network.ts";
import type { LabState } from "./net/state-file.ts";

const [stateFile, removeFolder, otherStateFile] = process.argv.slice(2);
process
  .on("SIGINT", () => undefined)
  .on("SIGTERM", () => undefined)
  .on("SIGHUP", () => undefined);
process.stdin.resume();
process.stdin.on("data", (chunk) => {
  // "done": the lab has cleaned up itself.
  if (chunk.toString().includes("done")) process.exit(0);
});
process.stdin.on("close", () => void reap());

async function reap(): Promise<void> {
  if (!stateFile) process.exit(2);
  const state = jsonIn<LabState>(stateFile) ?? process.exit(1);
  if (removeFolder) thawDisksBelow(removeFolder);
  // Fencers last, because they guard their members until the end.
  for (const { pid, mark } of state.processes)
    for (const each of mark === undefined ? [pid] : markedWith(mark)) signalProcess(each, "SIGKILL");
  for (const { dataDir } of state.members) await terminateServer(dataDir).catch(() => undefined);
  let isNetworkGone = true;
  try {
    if (state.network) removeNetwork(state.network);
  } catch {
    // The state file stays, so that `holdfast lab down` can remove the network.
    isNetworkGone = false;
  }
  if (otherStateFile && isNetworkGone) rmSync(otherStateFile, { force: true });
  if (removeFolder) removeDisksBelow(removeFolder);
  if (removeFolder) rmSync(removeFolder, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
  process.exit(0);
}
