/**
 * Selects the topology that a process starts with: the host's file, or the last one from `holdfast apply`
 * (`stored-topology.ts`).
 */
import { basename, dirname, join, resolve } from "node:path";
import {
  compileInPlace,
  digestOf,
  readStoredTopology,
  storedTopologyName,
} from "../../agent/process/stored-topology.ts";
import type { TopologyInForce } from "../../features/rollout/record.ts";
import { recordedStateDir } from "./host-directories.ts";
import {
  fileFor,
  hostFile,
  type LoadedTopology,
  type LoadOptions,
  loadTopology,
  requireTopology,
} from "./topology-file.ts";

interface Host {
  readonly file: string;
  readonly stateDir: string;
}

function hostOf(file: string): Host {
  const stateDir = basename(file) === basename(hostFile) ? recordedStateDir(dirname(file)) : null;
  return stateDir === null ? { file: hostFile, stateDir: "/var/lib/holdfast" } : { file, stateDir };
}

/**
 * Loads the running topology. `holdfast apply` does not update the hosts' files, so this host's file may be
 * outdated. Any other file is used as given.
 */
export function runningTopology(named: string, options: LoadOptions = {}) {
  const file = resolve(fileFor(named));
  const host = hostOf(file);
  if (file !== host.file) return requireTopology(named, options);
  return effectiveTopology(host.file, host.stateDir, options).loaded;
}

/**
 * Like `runningTopology`, for commands that act without an agent. Warns about an outdated file, which may
 * name other destinations and directories.
 */
export function topologyForCommand(named: string) {
  const loaded = runningTopology(named);
  warnIfRunningDiffers(named, loaded.topology);
  return loaded;
}

export function warnIfRunningDiffers(
  named: string,
  { name, digest }: { readonly name: string; readonly digest: string },
): void {
  const file = resolve(fileFor(named));
  const kept = readStoredTopology(hostOf(file).stateDir);
  const runs = kept && compileInPlace(file, kept.changed ?? kept.text);
  if (runs?.kind === "valid" && runs.topology.name === name && runs.topology.digest !== digest)
    process.stderr.write(
      `warning: ${file} differs from the topology that this host runs, and is used as it is; "holdfast config apply --print" prints the running one\n`,
    );
}

/** The topology that a process of this host starts with. */
export function effectiveTopology(
  file: string,
  stateDir: string,
  options: LoadOptions = {},
): TopologyInForce & { readonly loaded: Extract<LoadedTopology, { kind: "valid" }> } {
  const kept = readStoredTopology(stateDir);
  const compiled = kept && compileInPlace(file, kept.text);
  if (kept === null || compiled?.kind !== "valid") {
    const loaded = requireTopology(file, options);
    return { loaded, topology: loaded.topology, text: loaded.text, number: 0, overrides: null };
  }
  const own = loadTopology(file);
  if (own.kind === "valid" && own.text === kept.text)
    return { loaded: own, topology: own.topology, text: own.text, number: kept.number, overrides: null };
  if (own.kind === "valid" && kept.file !== digestOf(file))
    return { loaded: own, topology: own.topology, text: own.text, number: 0, overrides: kept.number || null };
  const keptFile = join(stateDir, storedTopologyName);
  if (own.kind !== "valid") {
    process.stderr.write(
      `warning: ${file} cannot be used (see "holdfast config validate ${file}"); the last topology that this host ran is in force\n`,
    );
    const text = kept.changed ?? "";
    const changed = compileInPlace(file, text);
    if (changed.kind === "valid") {
      const loaded = { ...changed, file: keptFile, text };
      return { loaded, topology: changed.topology, text, number: 0, overrides: kept.number || null };
    }
  }
  const loaded = { ...compiled, file: keptFile, text: kept.text };
  return { loaded, topology: compiled.topology, text: kept.text, number: kept.number, overrides: null };
}
