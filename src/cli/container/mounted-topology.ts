/**
 * Rolls a changed mounted topology out, as `holdfast config apply` does.
 *
 * Each region has its own mount, and they change at different times. So a pod acts on a change of its mount, not on a difference from the
 * running topology, and ignores a change that the cluster has already been through.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { compileFor } from "../../agent/process/stored-topology.ts";
import { shellWord } from "../../core/model/primitives/shell-word.ts";
import { scopesInMaintenance } from "../../core/model/shutdown-blockers.ts";
import { digest } from "../../host/digest.ts";
import { noInspector } from "../../host/exec.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { jsonIfAny } from "../../host/files/json.ts";
import { readTextFile, readTextIfAny } from "../../host/files/text-file.ts";
import { packageDirectory } from "../../host/program-file.ts";
import { filesIn } from "../setup/host.ts";
import { agentAccess, type Handover } from "./handover.ts";
import { isRestarting } from "./handover-step.ts";

/** Topologies are identified by the digest of their text. */
export interface MountHistory {
  /** The last mounted topology that needs no further action. */
  readonly settled: string;
  /** What this host has run since then, oldest first. */
  readonly ran: readonly string[];
}

const historyMax = 100;

/** The mount needs a rollout unless the result has settled it. Without a history, it may be older than the running topology. */
export function observeMount(before: MountHistory | null, mounted: string, running: string): MountHistory {
  if (!before || mounted === running) return { settled: mounted, ran: [running] };
  const ran = before.ran.at(-1) === running ? before.ran : [...before.ran, running].slice(-historyMax);
  return mounted !== before.settled && ran.includes(mounted)
    ? { settled: mounted, ran: ran.slice(ran.indexOf(mounted) + 1) }
    : { settled: before.settled, ran };
}

const historyFile = (configDir: string) => join(configDir, "mounted-topology.json");

/** Returns the mounted text if it needs a rollout. */
export function pendingTopology(
  from: string,
  configDir: string,
  runningText: string,
  log: Handover["log"],
): string | null {
  const text = readTextFile(filesIn(from).topology);
  const stored = readTextIfAny(historyFile(configDir)) ?? "";
  const before = jsonIfAny(stored) as MountHistory | null;
  const history = observeMount(before, digest(text), digest(runningText));
  if (history.settled !== before?.settled && text !== runningText)
    log(
      `the mounted topology may be older than the running one, so it is not applied automatically: to apply it, run "holdfast config apply ${shellWord(filesIn(from).topology)}"`,
    );
  if (JSON.stringify(history) !== stored) replaceFile(historyFile(configDir), JSON.stringify(history));
  return history.settled === digest(text) ? null : text;
}

/** The text stays pending while another rollout or a restart is in progress, and if the agents refuse it. */
export async function applyMounted(
  { connection, host, log }: Handover,
  configDir: string,
  text: string,
  signal: AbortSignal,
): Promise<void> {
  const { rollout } = await connection.ask((client) => client.topology());
  const view = await connection.ask((client) => client.status());
  if (rollout?.ended === null || scopesInMaintenance(view).some((scope) => isRestarting(view, scope))) return;
  // Beside the host's file, so that relative paths mean the same.
  const file = join(configDir, "mounted.yaml");
  const compiled = compileFor(file, text);
  if (typeof compiled === "string") return log(`the mounted topology is not valid: ${compiled}`);
  if (rollout?.ended?.how === "taken-back" && rollout.digest === compiled.digest) {
    log(`the mounted topology was rolled back, and is not applied again: ${rollout.ended.because}`);
  } else {
    replaceFile(file, text);
    const { topology, tokenFile } = agentAccess(configDir);
    const options = ["--topology", topology, "--token-file", tokenFile, "--reason", `mounted on ${host}`];
    const program = join(packageDirectory, "bin", "holdfast.mjs");
    const apply = spawn(process.execPath, [noInspector, program, "apply", file, ...options], {
      stdio: ["ignore", "inherit", "inherit"],
      signal,
    });
    const [code] = await once(apply, "exit");
    if (code !== 0) return log("the mounted topology is not in force: see the lines above");
  }
  replaceFile(
    historyFile(configDir),
    JSON.stringify({ settled: digest(text), ran: [] } satisfies MountHistory),
  );
}
