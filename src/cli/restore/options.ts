/** The options of `holdfast restore`. */
import type { WallMs } from "../../core/model/time.ts";
import type { DataStore, Topology } from "../../core/model/topology.ts";

export interface Options {
  readonly topology: string;
  readonly secretsDir: string;
  readonly to?: WallMs | "latest";
  readonly branch?: string;
  readonly plan?: boolean;
  readonly beside?: boolean;
  readonly from?: string;
  readonly folder: string;
  readonly table?: readonly string[];
  readonly schema?: string;
  readonly database?: string;
  readonly as?: string;
  readonly into?: string;
  readonly end?: boolean;
  readonly asFirst?: boolean;
  readonly inPlace?: boolean;
  readonly back?: boolean;
  readonly cancel?: boolean;
  readonly ifEpoch?: number;
  readonly queues?: boolean;
  readonly accept?: readonly ("version-change" | "suspect-backup")[];
  readonly reason?: string;
  readonly tokenFile?: string;
  readonly verify?: boolean;
  readonly includeDeleted?: boolean;
  readonly pgBin?: string;
  readonly pgUser?: string;
  readonly within: number;
}

export interface RestoreJob {
  readonly topology: Topology;
  readonly store: DataStore;
  /** The target time, or null for the end of the archive. */
  readonly to: WallMs | null;
  readonly options: Options;
  readonly signal: AbortSignal;
}

/** The options needed to read an archive. */
export type ArchiveOptions = Pick<Options, "topology" | "from" | "includeDeleted">;

/** The default parent directory of restored copies. */
export const defaultDirectory = "/var/lib/holdfast/restored";
