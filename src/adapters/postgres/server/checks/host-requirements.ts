/** Tells what this host cannot give to the members of a topology, before any server is changed for it. */

import { hostOf } from "../../../../core/model/hosts.ts";
import type { RegionName } from "../../../../core/model/id.ts";
import type { HostLacks } from "../../../../core/model/rollout.ts";
import type { Topology } from "../../../../core/model/topology.ts";
import { findOsUser } from "../os-user.ts";
import { findBinaries, majorOf } from "../process/binaries.ts";
import { findRefused, givenSettings } from "../settings/given-settings.ts";
import type { Settings } from "../settings/settings.ts";
import { missingPackages } from "./missing-extensions.ts";

/** `settings`: for this host alone. */
export interface HostOptions {
  readonly binDir?: string | undefined;
  readonly runAs?: string | undefined;
  readonly settings?: Settings | undefined;
}

export async function findLacks(
  topology: Topology,
  region: RegionName,
  { binDir, runAs, settings: own = {} }: HostOptions,
): Promise<HostLacks> {
  const refused: string[] = [];
  const missing: string[] = [];
  for (const store of topology.dataStores)
    for (const member of store.members.filter((one) => hostOf(one) === region)) {
      const account = findOsUser(runAs);
      try {
        const binaries = await findBinaries({ binDir, account, major: majorOf(member.dataDir) });
        const settings = givenSettings(store, own);
        const { told } = await findRefused({ member, settings, store }, { binaries, account });
        refused.push(...told);
        missing.push(missingPackages(member, store, binaries));
      } catch (error) {
        missing.push(`${member.name}: ${(error as Error).message}`);
      }
    }
  return { refused, missing: missing.filter(Boolean) };
}
