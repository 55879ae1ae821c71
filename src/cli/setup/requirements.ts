/** Checks the requirements of the host that `init` or `join` sets up. */
import { findUnmet, type Unmet } from "../../agent/process/host-checks/requirements.ts";
import { withAdvice } from "../../core/model/diagnostic.ts";
import type { RequirementsByStore } from "../../core/model/host-requirements.ts";
import type { Topology } from "../../core/model/topology.ts";
import { usualCommandsFile } from "../place.ts";
import { type HostFolders, type Runner, runnerOf } from "./host.ts";
import { say } from "./say.ts";

/** What the inviting host or a recovery kit knows of the installation. */
export interface Existing {
  readonly etcdVersion?: string | undefined;
  readonly requirements?: RequirementsByStore | undefined;
}

export function unmetHere(
  topology: Topology,
  name: string,
  { requirements = {} }: Existing,
  runsEtcd: boolean,
  account: Runner | null = null,
): Promise<readonly Unmet[]> {
  const commandsFile = process.env.HOLDFAST_COMMANDS ?? usualCommandsFile;
  return findUnmet(topology, requirements, { name, commandsFile, runsEtcd, account });
}

/** Lists what the operator still has to provide. It often needs the account and the files that the setup has only now created. */
export async function reportUnmet(
  topology: Topology,
  name: string,
  existing: Existing,
  runsEtcd: boolean,
  { stateDir }: HostFolders,
): Promise<void> {
  for (const unmet of await unmetHere(topology, name, existing, runsEtcd, runnerOf(stateDir)))
    say("missing", withAdvice(unmet));
}
