/**
 * A system under comparison: it manages PostgreSQL members in several regions, and routes clients to the
 * primary.
 */

import type { Network } from "../../src/lab/net/network.ts";
import type { LabProcess } from "../../src/lab/process.ts";
import type { Lab } from "../../src/lab/scenarios/lab.ts";

export interface System {
  readonly name: string;
  /** Its settings, in one line. */
  readonly settings: string;
  readonly family: "holdfast" | "patroni" | "pg_auto_failover";
  readonly replication: "synchronous" | "asynchronous";
  /** The time span of acknowledged writes that may be lost; null: it guarantees nothing. */
  readonly rpoMs: number | null;
  /** How long the benchmark waits for a failover. */
  readonly patienceMs: number;
  /**
   * Resolves when every standby streams and clients reach the primary; otherwise removes everything and
   * rejects.
   */
  start(surroundings: Surroundings): Promise<RunningSystem>;
}

export interface Surroundings {
  /** Between any two regions, and between the clients and each region. Default: 0. */
  readonly roundTripMs?: number;
  /** The rate of each link between distant regions. Default: no limit. */
  readonly rateMbit?: number | undefined;
  /** For Holdfast and Patroni: gives each member a disk of its own, at the parent of `dataDir`, and these settings. */
  readonly large?: { readonly diskMb: number; readonly settings: Readonly<Record<string, string>> };
  /** PostgreSQL's `max_connections`. Default: that of the system. */
  readonly maxConnections?: number | undefined;
  readonly reportProgress: (text: string) => void;
  readonly signal: AbortSignal;
}

export interface RunningSystem {
  readonly network: Network;
  /** Only Holdfast runs in its own lab. */
  readonly lab?: Lab;
  /** A directory for the benchmark's files, which is removed with the system. */
  readonly folder: string;
  readonly regions: readonly SystemRegion[];
  /** Processes of the region that are started again when it returns; PostgreSQL is a child of one of them. */
  processes(region: string): readonly LabProcess[];
  /** The processes that manage the region's PostgreSQL, excluding PostgreSQL itself. */
  managers(region: string): readonly number[];
  /** Requests a switchover to another region; resolves when it is accepted or done. */
  switchOver(from: string, signal: AbortSignal): Promise<void>;
  /** Creates `to`, and copies the logs of the system's processes into it. */
  keepLogs(to: string): void;
  /** Resolves when the region has started to recover. */
  returnRegion(region: string): Promise<void>;
  close(): Promise<void>;
}

export interface SystemRegion {
  readonly name: string;
  /** Makes this a further host of that region. */
  readonly neighbourOf?: string;
  readonly member: string;
  readonly dataDir: string;
  /** An application's connection string: the region's edge or proxy, which routes to the current primary. */
  readonly writerUrl: string;
  /** A direct connection to the member, bypassing every edge and proxy. */
  readonly directUrl: string;
  /** The port for clients of other regions, if it is not PostgreSQL's own. */
  readonly gatePort?: number;
  /** The HTTP service, through the edge or the proxy of the region. */
  readonly httpUrl: string;
}
