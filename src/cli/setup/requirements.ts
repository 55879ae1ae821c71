/** Checks the requirements of the host that `init` or `join` sets up. */
import {
  findUnmetRequirements,
  type UnmetRequirement,
} from "../../agent/process/host-checks/requirements.ts";
import { withAdvice } from "../../core/model/diagnostic.ts";
import type { RequirementsByStore } from "../../core/model/host-requirements.ts";
import type { Topology } from "../../core/model/topology.ts";
import { findGroupId } from "../../host/accounts.ts";
import { defaultCommandsFile } from "../host-options.ts";
import { secretsGroup } from "../secrets-vault.ts";
import { type HostDirectories, type ServiceUser, serviceUserOf } from "./host.ts";
import { printStep } from "./print-step.ts";

/** What the inviting host or a recovery kit knows of the installation. */
export interface ExistingInstallation {
  readonly etcdVersion?: string | undefined;
  readonly requirements?: RequirementsByStore | undefined;
}

export function unmetOnThisHost(
  topology: Topology,
  name: string,
  { requirements = {} }: ExistingInstallation,
  runsEtcd: boolean,
  user: ServiceUser | null = null,
): Promise<readonly UnmetRequirement[]> {
  const commandsFile = process.env.HOLDFAST_COMMANDS ?? defaultCommandsFile;
  const account = user && { ...user, secretsGid: findGroupId(secretsGroup) };
  return findUnmetRequirements(topology, requirements, { name, commandsFile, runsEtcd, account });
}

/** Lists what the operator still has to provide. It often needs the account and the files that the setup has only now created. */
export async function reportUnmet(
  topology: Topology,
  name: string,
  existing: ExistingInstallation,
  runsEtcd: boolean,
  { stateDir }: HostDirectories,
): Promise<void> {
  for (const unmet of await unmetOnThisHost(topology, name, existing, runsEtcd, serviceUserOf(stateDir)))
    printStep("missing", withAdvice(unmet));
}
