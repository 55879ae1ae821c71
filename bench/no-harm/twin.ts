/** What clients and troubles need of a deployment: plain PostgreSQL or Holdfast, on three hosts. */
import type { Network } from "../../src/lab/net/network.ts";
import type { NetworkSite } from "../../src/lab/net/site.ts";
import type { LabProcess } from "../../src/lab/process.ts";

export interface Twin {
  readonly network: Network;
  /** The host of the first primary, the second host that serves clients, and the witness. */
  readonly hosts: readonly [TwinHost, TwinHost, TwinHost];
  /** The proxies of the first two hosts. */
  readonly entries: readonly [Entry, Entry];
  /** The mount point of the primary's volume. */
  readonly disk: string;
  /** The process ids of the primary's PostgreSQL. */
  postgres(): readonly number[];
  changesOfPrimary(): number;
  /** Copies the primary's data to the second host. */
  clone(): Promise<void>;
  /** What the deployment tells its operator at this moment. */
  diagnostics(): Promise<readonly string[]>;
  /** Resolves when the deployment has recovered from the last trouble. */
  settled(): Promise<void>;
  keepLogs(to: string): void;
  close(): Promise<void>;
}

export interface TwinHost {
  readonly site: NetworkSite;
  /** Without PostgreSQL. HAProxy has the role `edge`. */
  readonly processes: readonly LabProcess[];
}

export interface Entry {
  readonly sql: string;
  readonly http: string;
}

export interface TwinOptions {
  readonly reportProgress: (text: string) => void;
  readonly signal: AbortSignal;
}

export const roundTripMs = 30;
export const diskMb = 2048;
/** PostgreSQL's settings in both twins. The default of `max_connections` would refuse hundreds of sessions. */
export const settings = { max_connections: "300", shared_buffers: "256MB", max_wal_size: "512MB" };
/** Like most applications, the service waits for a slow database, and has a small pool. */
export const serviceEnvironment = {
  QUERY_TIMEOUT_MS: "30000",
  CONNECT_TIMEOUT_MS: "30000",
  SESSIONS_MAX: "5",
};
