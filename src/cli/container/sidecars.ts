/**
 * Starts processes in other containers of the pod, which run `sidecar.sh` of the chart.
 *
 * Before each start, a sidecar creates a file in `requests/`. This container prepares the start, writes a script to `commands/`, which
 * sidecars can only read, and removes the request. Sidecars keep running while this container restarts.
 */

import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { shellWord } from "../../core/model/primitives/shell-word.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import type { HostProcess, ProcessName } from "../setup/processes.ts";
import { runOnce } from "../setup/supervisor.ts";
import { lockVolume } from "./volume.ts";

const pollMs = 200;
const commandsIn = (stateDir: string) => join(stateDir, "sidecars", "commands");

export const isSidecar = (name: ProcessName) =>
  (process.env.HOLDFAST_SIDECARS ?? "").split(",").includes(name);

/** The sidecar stops its process until `serveSidecars` writes the command again. */
export function withdrawCommand(stateDir: string, name: ProcessName): void {
  rmSync(join(commandsIn(stateDir), name), { force: true });
}

/** Resolves when the signal aborts. */
export async function serveSidecars(
  processes: readonly HostProcess[],
  { stateDir, log }: { readonly stateDir: string; readonly log: (text: string) => void },
  signal: AbortSignal,
): Promise<void> {
  if (processes.length === 0) return;
  // After SIGTERM, sidecars wait for this lock.
  await lockVolume(commandsIn(stateDir), () => undefined, signal);
  const serve = async (one: HostProcess) => {
    const request = join(stateDir, "sidecars", "requests", one.name);
    const command = join(commandsIn(stateDir), one.name);
    for (; !signal.aborted; await sleep(pollMs)) {
      if (one.isWanted?.() === false) {
        withdrawCommand(stateDir, one.name);
        continue;
      }
      if (existsSync(command) && !existsSync(request)) continue;
      try {
        if (one.prepare) await runOnce(one.prepare, null, signal);
        replaceFile(command, scriptOf(one));
        rmSync(request, { force: true });
      } catch (error) {
        log(`cannot start ${one.name}: ${(error as Error).message}`);
      }
    }
  };
  await Promise.all(processes.map(serve));
}

function scriptOf({ command, args, env }: HostProcess): string {
  const words = [...Object.entries(env()).map((pair) => pair.join("=")), command, ...args];
  return `exec env ${words.map(shellWord).join(" ")}\n`;
}
