/** Finds the backup directories of the data stores that a command names. */
import { basename, dirname, join, resolve } from "node:path";
import type { BackupPolicy, DataStore, Topology } from "../core/model/topology.ts";
import { exit, fail } from "./exit.ts";
import { topologyForCommand } from "./topology/effective-topology.ts";

export interface LocationOptions {
  readonly topology: string;
  readonly dataStore?: string;
  readonly folder?: string;
}

export interface BackupLocation {
  readonly topology: Topology;
  readonly store: DataStore;
  /** Directory of this data store's backups. */
  readonly folder: string;
  /** Null if the topology has no backup policy. */
  readonly policy: BackupPolicy | null;
}

/** The backup directories of every data store that has a policy, or of the named one. */
export function backupsOf(
  options: LocationOptions,
  topology: Topology,
  mayBeEmpty = false,
): readonly BackupLocation[] {
  const names = topology.dataStores.map(({ name }) => name).join(", ") || "none";
  const { dataStore, folder } = options;
  if (dataStore !== undefined && !topology.dataStores.some(({ name }) => name === dataStore))
    fail(`no data store ${dataStore}; known data stores: ${names}`, exit.invalid);
  const locations = topology.dataStores
    .filter(({ name }) => dataStore === undefined || name === dataStore)
    .flatMap((store): readonly BackupLocation[] => {
      const parent = folder === undefined ? store.backups?.folder : resolve(folder);
      if (parent === undefined) return [];
      return [{ topology, store, folder: join(parent, store.name), policy: store.backups ?? null }];
    });
  if (locations.length > 0 || mayBeEmpty) return locations;
  fail(
    `${options.topology} names no backup directory for ${dataStore ?? names}; add spec.backups to the data store, or use --folder. The agents take the backups of an archive by themselves: see "holdfast backup list" and "holdfast backup verify"`,
    exit.invalid,
  );
}

/** The backup directory of the named data store, or of the only one. */
export function onlyBackupsOf(options: LocationOptions): BackupLocation {
  const { topology } = topologyForCommand(options.topology);
  const locations = backupsOf(options, topology);
  const [first] = locations;
  if (first && locations.length === 1) return first;
  fail(
    `there are several data stores: ${locations.map(({ store }) => store.name).join(", ")}; choose one with --data-store`,
    exit.usage,
  );
}

/** Directory and name of a backup that was given as a path, which needs no topology; null for a plain name. */
export function splitPath(backup: string): { readonly folder: string; readonly name: string } | null {
  if (!backup.includes("/")) return null;
  const path = resolve(backup);
  return { folder: dirname(path), name: basename(path) };
}
