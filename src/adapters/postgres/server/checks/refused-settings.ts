/** Finds the settings of a topology that this host's PostgreSQL refuses, before any server is changed for it. */

import { hostOf } from "../../../../core/model/hosts.ts";
import type { HostName } from "../../../../core/model/id.ts";
import type { Topology } from "../../../../core/model/topology.ts";
import { findOsUser } from "../os-user.ts";
import { findBinaries, majorOf } from "../process/binaries.ts";
import type { Settings } from "../settings/settings.ts";
import { findRefused, mergeUserSettings } from "../settings/user-settings.ts";
import { findSandboxConflicts } from "./sandbox-conflicts.ts";

/** `settings` apply only to this host. */
export interface HostOptions {
  readonly binDir?: string | undefined;
  readonly runAs?: string | undefined;
  readonly settings?: Settings | undefined;
}

export async function findRefusedSettings(
  topology: Topology,
  host: HostName,
  { binDir, runAs, settings: hostSettings = {} }: HostOptions,
): Promise<readonly string[]> {
  const refused: string[] = [];
  for (const store of topology.dataStores)
    for (const member of store.members.filter((candidate) => hostOf(candidate) === host)) {
      const account = findOsUser(runAs);
      const settings = mergeUserSettings(store, hostSettings);
      refused.push(...findSandboxConflicts(member.dataDir, settings).map((text) => `on ${host}, ${text}`));
      try {
        const binaries = await findBinaries({ binDir, account, major: majorOf(member.dataDir) });
        const { messages } = await findRefused({ member, settings, store }, { binaries, account });
        refused.push(...messages);
      } catch {
        // The check of the host's requirements reports missing programs.
      }
    }
  return refused;
}
