/**
 * A restore yields data in the major version of PostgreSQL that wrote it, which may not be the one that runs
 * now.
 */
import type { HostCheck } from "../model/host-requirements.ts";
import { hostOf } from "../model/hosts.ts";
import type { DataStore } from "../model/topology.ts";

export interface VersionChange {
  readonly store: Pick<DataStore, "name" | "members">;
  readonly from: number;
  readonly to: number;
  readonly isAccepted: boolean;
  /** A host without an entry, such as one that is down, does not prevent a restore. */
  readonly hosts: readonly HostCheck[];
}

export interface VersionRefusal {
  readonly code: "not-installed" | "not-accepted";
  readonly because: string;
}

/** Returns null if the restore may replace the data store's data. */
export function refuseVersionChange(change: VersionChange): VersionRefusal | null {
  const { store, from, to, isAccepted, hosts } = change;
  if (from === to) return null;
  const fact = describeVersionChange(change);
  const lacking = hosts
    .filter(({ host, majors }) => store.members.some((one) => hostOf(one) === host) && !majors.includes(to))
    .map(({ host }) => host);
  if (lacking.length > 0) {
    const fix = "install it there, and allow the agents 15 s to find it";
    return {
      code: "not-installed",
      because: `${fact}, which is missing on ${lacking.join(" and ")}: ${fix}`,
    };
  }
  if (isAccepted) return null;
  const fix = `add "--accept version-change", or keep PostgreSQL ${from} by restoring a copy and copying tables back`;
  return { code: "not-accepted", because: `${fact}: ${fix}` };
}

export function describeVersionChange({ store, from, to }: VersionChange): string {
  return `this restore takes ${store.name} from PostgreSQL ${from} to PostgreSQL ${to}`;
}
