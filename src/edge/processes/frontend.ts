/** The part of an edge that serves clients: this process itself, or several others (`workers.ts`). */

import type { LogSettings } from "../../core/model/primitives/log-settings.ts";
import type { RoutingTable } from "../../core/model/routing.ts";
import type { SessionMoveSettings } from "../../core/model/session.ts";
import type { Address } from "../../core/model/topology.ts";
import type { ServiceTraffic } from "../../core/model/traffic/traffic-failover.ts";
import type { BusyInstances } from "../../core/traffic/busy-instances.ts";
import type { PathsView } from "../../core/traffic/distance/link-health.ts";
import type { ServiceCheck } from "../../core/traffic/distance/withdrawal.ts";
import type { ExpectedPrimary } from "../sql/proxy/session-listener.ts";
import type { SqlAddresses } from "../sql/proxy/sql-listeners.ts";
import type { MetricsSnapshot } from "../telemetry/metrics-sum.ts";
import type { TimedFault } from "../upstreams/service-backend.ts";
import type { ServingState } from "./serving-state.ts";

export interface ServingAddresses {
  readonly http: Address | null;
  readonly https?: Address;
  readonly tcp: Readonly<Record<string, Address>>;
  readonly tcpReads: Readonly<Record<string, Address>>;
}

export interface Frontend {
  /** Ids of the processes that serve clients. */
  readonly pids: readonly number[];
  /** The oldest table that any of them uses. */
  readonly tableInUse: RoutingTable | null;
  readonly busy: Pick<BusyInstances, "reported" | "receive">;
  listen(): Promise<ServingAddresses>;
  /** Applies a table that is verified and on disk. `bytes`: the signed table as it arrived. */
  applyTable(table: RoutingTable, bytes: Uint8Array): void;
  /** Lets clients log in to a local member before a table names it as the primary; null cancels that. */
  expectPrimary(store: string, expected: ExpectedPrimary | null): void;
  /** Sets the roles with which sessions of a data store can move (LOGIN-1). */
  setRoles(store: string, roleKeys: SessionMoveSettings): void;
  /** Sets the fault of a drill for one service. */
  injectFault(fault: TimedFault): void;
  /** Applies the edge's setting `cache`. */
  configureCache(setting: boolean | undefined): void;
  /** Applies the edge's setting `logs`. */
  configureLogs(settings: LogSettings | undefined): void;
  /** Drops the cached responses of one service, or of all. Resolves with whether every process has confirmed it. */
  purgeCache(service: string | null): Promise<boolean> | boolean;
  updatePaths(view: PathsView, linkKey: string): void;
  /** Checks every service that is switched on. */
  checkServices(): Promise<readonly ServiceCheck[]>;
  /** Closes or reopens the HTTP listeners. */
  refuseClients(isRefusing: boolean): void;
  /** Opens and closes SQL listeners. Resolves with the changes that failed, or "" on success. */
  changeSql(addresses: SqlAddresses): Promise<string>;
  /** Describes the processes that may not use the newest table yet. The result is empty if all of them use it. */
  describeLag(): Promise<string> | string;
  state(): Promise<ServingState> | ServingState;
  /** Each service's traffic statistics for the last few seconds. */
  traffic(): Promise<readonly ServiceTraffic[]> | readonly ServiceTraffic[];
  metrics(): Promise<MetricsSnapshot> | MetricsSnapshot;
  reload(): Promise<void>;
  close(): Promise<void>;
}
