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
import { shellWord } from "../../core/model/primitives/shell-word.ts";
import { withStoredDefaults } from "../../core/model/stored/defaults.ts";
import type { ActiveTopology } from "../../features/rollout/record.ts";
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
  const stored = readStoredTopology(hostOf(file).stateDir);
  const running = stored && compileInPlace(file, stored.changed ?? stored.text);
  if (running?.kind === "valid" && running.topology.name === name && running.topology.digest !== digest)
    process.stderr.write(
      `warning: ${file} differs from the topology that this host runs, and is used as it is; "holdfast config apply --print" prints the running one\n`,
    );
}

/** The topology that a process of this host starts with. */
export function effectiveTopology(file: string, stateDir: string, options: LoadOptions = {}): Effective {
  const stored = readStoredTopology(stateDir);
  const chosen = chooseTopology(file, stateDir, stored, options);
  if (stored === null || ![stored.text, stored.changed].includes(chosen.text)) return chosen;
  const topology = withStoredDefaults(chosen.topology, stored);
  return { ...chosen, topology, loaded: { ...chosen.loaded, topology } };
}

type Effective = ActiveTopology & { readonly loaded: Extract<LoadedTopology, { kind: "valid" }> };

function chooseTopology(
  file: string,
  stateDir: string,
  stored: ReturnType<typeof readStoredTopology>,
  options: LoadOptions,
): Effective {
  const local = stored && loadTopology(file);
  // Usually both texts are the same, and one compilation is enough.
  if (local?.kind === "valid" && local.text === stored?.text)
    return {
      loaded: local,
      topology: local.topology,
      text: local.text,
      number: stored.number,
      overrides: null,
    };
  const compiled = stored && compileInPlace(file, stored.text);
  if (stored === null || local === null || compiled?.kind !== "valid") {
    const loaded = requireTopology(file, options);
    return { loaded, topology: loaded.topology, text: loaded.text, number: 0, overrides: null };
  }
  if (local.kind === "valid" && stored.file !== digestOf(file))
    return {
      loaded: local,
      topology: local.topology,
      text: local.text,
      number: 0,
      overrides: stored.number || null,
    };
  const storedFile = join(stateDir, storedTopologyName);
  if (local.kind !== "valid") {
    process.stderr.write(
      `warning: ${file} cannot be used (see "holdfast config validate ${shellWord(file)}"); the last topology that this host ran is in force\n`,
    );
    const text = stored.changed ?? "";
    const changed = compileInPlace(file, text);
    if (changed.kind === "valid") {
      const loaded = { ...changed, file: storedFile, text };
      return { loaded, topology: changed.topology, text, number: 0, overrides: stored.number || null };
    }
  }
  const loaded = { ...compiled, file: storedFile, text: stored.text };
  return { loaded, topology: compiled.topology, text: stored.text, number: stored.number, overrides: null };
}
