/** Finds the labs of this machine, running or left behind, and ends them. */

import { closeSync, lstatSync, mkdirSync, openSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { terminateServer } from "../../adapters/adapters.ts";
import { commandLineOf, jsonIn } from "../../host/files/best-effort.ts";
import { signalTo } from "../../host/signal.ts";
import { regionNames } from "../layout.ts";
import { removeDisksBelow, thawDisksBelow } from "../net/disk.ts";
import {
  describeNetwork,
  leftOverNetworks,
  type NetworkRecord,
  processesIn,
  removeNetwork,
} from "../net/network.ts";
import type { LabState } from "../net/state-file.ts";
import { closeUserNamespace, isInUserNamespace, ownUserId, processesOf } from "../net/user-namespace.ts";
import { removeOrphanedClocks } from "../net/wall-clock.ts";

const user = ownUserId();
const isRoots = user === 0;
/** One state file per lab. Those of root disappear at a reboot, like the namespaces. */
export const labsDirectory = isRoots ? "/run/holdfast-lab" : join(tmpdir(), `holdfast-labs-${user}`);
/** Prefix of every directory that a lab may remove. */
export const directoryPrefix = "holdfast-lab-";

export interface FoundLab {
  readonly slot: number;
  readonly network: NetworkRecord;
  /** Null if only the namespaces are left. */
  readonly state: LabState | null;
  readonly isRunning: boolean;
}

/** All labs of this machine, running or left behind. Without root: all labs of this user. */
export function findLabs(): FoundLab[] {
  const found = new Map<number, FoundLab>();
  const networks = isRoots
    ? leftOverNetworks()
    : stateFiles().map((file) => describeNetwork(Number.parseInt(file, 10), regionNames).record);
  for (const network of networks)
    found.set(network.slot, { slot: network.slot, network, state: null, isRunning: false });
  for (const file of stateFiles()) {
    const state = jsonIn<LabState>(join(labsDirectory, file));
    if (!state?.network) continue;
    const { network } = state;
    found.set(network.slot, { slot: network.slot, network, state, isRunning: isRunning(state) });
  }
  return [...found.values()].sort((a, b) => a.slot - b.slot);
}

/** Asks a running lab to stop, and then removes the rest by force. */
export async function takeDown(lab: FoundLab): Promise<void> {
  const stateFile = stateFileOf(lab.slot);
  if (lab.isRunning && lab.state) {
    process.kill(lab.state.pid, "SIGTERM");
    const until = performance.now() + 30_000;
    while (isRunning(lab.state) && performance.now() < until) await sleep(100);
    if (isRunning(lab.state)) process.kill(lab.state.pid, "SIGKILL");
  }
  const state = jsonIn<LabState>(stateFile) ?? lab.state;
  const root = state === null ? null : dirname(state.topologyFile);
  if (root !== null) thawDisksBelow(root);
  // First kills the processes that would restart PostgreSQL, and then stops PostgreSQL in order, so that it frees its shared
  // memory.
  const enclosure = state?.enclosure;
  const inside = new Set(enclosure === undefined ? processesIn(lab.network) : processesOf(enclosure));
  for (const { pid } of state?.processes ?? []) if (inside.has(pid)) signalTo(pid, "SIGKILL");
  for (const { dataDir } of state?.members ?? []) await terminateServer(dataDir).catch(() => undefined);
  if (enclosure !== undefined) await closeUserNamespace(enclosure);
  else if (isRoots) removeNetwork(lab.network);
  if (root !== null && basename(root).startsWith(directoryPrefix)) {
    removeDisksBelow(root);
    rmSync(root, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
  }
  removeOrphanedClocks();
  rmSync(stateFile, { force: true });
}

export function stateFileOf(slot: number): string {
  return join(labsDirectory, `${slot}.json`);
}

export function makeLabsDirectory(): void {
  mkdirSync(labsDirectory, { recursive: true, mode: isRoots ? 0o755 : 0o700 });
  if (!isOurs(labsDirectory))
    throw new Error(
      `${labsDirectory} belongs to another user or is writable by others: remove it, or set TMPDIR to a directory of your own`,
    );
}

/**
 * Claims a slot, or returns false if it is taken. Networks cannot show that, because an enclosure hides them.
 */
export function claim(slot: number): boolean {
  try {
    closeSync(openSync(stateFileOf(slot), "wx", 0o600));
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EEXIST") return false;
    throw error;
  }
}

/** State files of labs. Ignores the directory if another user owns it. */
function stateFiles(): string[] {
  if (!isOurs(labsDirectory)) return [];
  return readdirSync(labsDirectory).filter((name) => /^\d\.json$/.test(name));
}

function isOurs(folder: string): boolean {
  const found = lstatSync(folder, { throwIfNoEntry: false });
  return (
    found !== undefined &&
    found.isDirectory() &&
    found.uid === process.geteuid?.() &&
    (found.mode & 0o022) === 0
  );
}

/** Whether this id still belongs to the lab, because the kernel reuses ids and the caller will kill the process. */
function isRunning({ pid, enclosure }: LabState): boolean {
  if (enclosure !== undefined) return isInUserNamespace(enclosure, pid);
  const words = commandLineOf(pid);
  return words.includes("lab") && words.some((word) => /cli\.ts$|holdfast/.test(word));
}
