/** The routing table: which regions serve each service, and which members are primary. Every data plane applies it. */

import type { StateHold } from "./database/following-state.ts";
import type { Epoch, Generation, HostName, MemberName, RegionName, ServiceName, StoreName } from "./id.ts";
import type { TimelineFork } from "./record.ts";
import type { WallMs } from "./time.ts";
import type { Address } from "./topology.ts";
import type { GraphRoute } from "./traffic/call-graph.ts";
import type { Levels, TrafficClass } from "./traffic/degradation.ts";
import type { GrpcMethods, InstanceGroup } from "./traffic/instances.ts";
import type { HttpRoute } from "./traffic/routes.ts";
import type { ServiceRules } from "./traffic/rules.ts";
import type { TrafficRules } from "./traffic/traffic.ts";

/** A drained region may return to service automatically; a forbidden or fenced one may not. */
export type RegionState = "active" | "standby" | "draining" | "drained" | "forbidden" | "fenced";

/** `rw`: all. `ro`: safe methods only. `static`: stale or fixed content. `off`: nothing, on purpose. */
export type ServiceMode = "rw" | "ro" | "static" | "off";

export interface RoutingTable {
  readonly schema: 1;
  readonly topology: string;
  /** Highest of all data stores' epochs: with `generation` the order of tables (TABLE-1). */
  readonly epoch: Epoch;
  readonly generation: Generation;
  /** SHA-256 of the table without `digest`, hexadecimal. */
  readonly digest: string;
  /** Digest of the table before; empty for the first. */
  readonly digestBefore: string;
  readonly issuedAt: WallMs;
  /** The agent that computed it. */
  readonly issuedBy: HostName;
  /** One sentence that explains the change from the previous table. */
  readonly because: string;
  readonly regions: Readonly<Record<RegionName, RegionState>>;
  readonly stores: Readonly<Record<StoreName, StoreRoute>>;
  readonly services: Readonly<Record<ServiceName, ServiceRoute>>;
  /** The number of each drain order that the table reflects, by `drainName`. */
  readonly drains?: Readonly<Record<string, number>> | undefined;
  /** The field is absent if all regions are on one machine, or an agent before 0.5 has published the table. */
  readonly sites?: readonly Site[] | undefined;
  readonly internalNetworks?: readonly string[] | undefined;
}

/** A voting region, as edges of other regions reach it. */
export interface Site {
  readonly region: RegionName;
  readonly agents: readonly Address[];
  /** Admin addresses. */
  readonly edges: readonly Address[];
  /** Data stores whose SQL sessions may pass through this region. */
  readonly stores: readonly StoreName[];
}

/** Where writes to a data store go. */
export interface StoreRoute {
  readonly epoch: Epoch;
  /** The member that may write in this epoch, or null while none has committed. */
  readonly writer: {
    readonly member: MemberName;
    readonly region: RegionName;
    readonly gate: Address;
  } | null;
  /** True during a planned change: edges hold unsafe requests that they have not sent yet. */
  readonly changing: boolean;
  /** Commits wait for seconds, so edges hold unsafe HTTP requests. Edges before 0.6 ignore it. */
  readonly stalled?: boolean | undefined;
  /** STATE-3 */
  readonly stateHold?: StateHold | undefined;
  /** What a `primary-only` service writes beside a former primary is lost. */
  readonly hasFollowingState?: boolean | undefined;
  /** Edges hold SQL sessions this much longer than usual, for a planned pause. */
  readonly holdMs?: number | undefined;
  /**
   * The field is absent if SQL session continuity is off for this data store, or an agent before 0.4 has published the
   * table.
   */
  readonly history?: StoreHistory | undefined;
  /** `history.intactSince` of a route without `history`, if writes were ever lost. Edges before 0.7 ignore it. */
  readonly intactSince?: Epoch | undefined;
  /** See `DataStore`. Edges before 0.5 ignore it. */
  readonly replayAfterLocks?: boolean | undefined;
  /** Set if a service of this data store has `readYourWrites`. Edges before 0.7 ignore it. */
  readonly localReads?: LocalReads | undefined;
  /** `ExternalWriter.traffic` of an external data store. `writer.gate` is then the database itself. */
  readonly external?: string | undefined;
}

export interface LocalReads {
  readonly members: readonly {
    readonly member: MemberName;
    readonly region: RegionName;
    readonly gate: Address;
  }[];
  readonly cookieMaxAgeMs: number;
}

/** How the primary's data descend from those of earlier epochs. Edges need it to recover SQL sessions (ADR 0055). */
export interface StoreHistory {
  /** The primary has every write that was acknowledged in this epoch or a later one. */
  readonly intactSince: Epoch;
  /** The timeline switch at the primary's promotion, if known. */
  readonly fork?: TimelineFork | undefined;
}

/** The primary of `route` has every write that was acknowledged in this epoch or a later one. */
export function intactSinceOf(route: StoreRoute | null | undefined): Epoch {
  return route?.history?.intactSince ?? route?.intactSince ?? 0;
}

export interface ServiceRoute {
  readonly mode: ServiceMode;
  readonly dataStores: readonly StoreName[];
  /**
   * The targets in the order of the failover plan. They never include a region that is outside `allow`, forbidden or
   * fenced (TABLE-2).
   */
  readonly targets: readonly Target[];
  /** The only regions that may serve the service (SAFE-14). */
  readonly allow: readonly RegionName[];
  readonly rules: ServiceRules;
  readonly traffic?: TrafficRules;
  /** If this field is absent, each edge prefers its own region. */
  readonly prefer?: Preference;
  /** The targets are only those beside the primary, and all requests wait while it changes. */
  readonly isPrimaryOnly?: boolean;
  /** This and the following fields are absent unless the topology configures them. */
  readonly grpc?: GrpcMethods;
  /** Region -> the declared version of the service, for logs, spans and outcomes. A target's own `version` takes precedence. */
  readonly versions?: Readonly<Record<RegionName, string>>;
  /** If this field is absent, requests select the service by its name. */
  readonly routes?: readonly HttpRoute[];
  readonly isInternal?: boolean;
  /** Absent if the service neither calls another nor is called. */
  readonly graph?: GraphRoute;
  /** The targets that a drain has removed from `targets`, as a last resort (DRAIN-5). Absent if there are none. */
  readonly drained?: readonly Target[];
  /** All private endpoints, also those that are down or drained: other regions probe them through the edges (RELAY-4). */
  readonly relayed?: readonly Target[];
  readonly classes?: readonly TrafficClass[];
  readonly levels?: Levels;
  /** The degradation level that an operator set; default 0. An edge may raise it automatically, up to `levels.automatic`. */
  readonly level?: number;
  /**
   * Each region's capacity for this service. The field is absent if capacity is not declared, or no degradation level is
   * set automatically.
   */
  readonly capacity?: readonly RegionCapacity[];
}

/** The regions near the primary, which edges try before all others. */
export interface Preference {
  /** An edge in one of them tries its own first; other edges use this order. */
  readonly regions: readonly RegionName[];
  /** Whether the preference applies only to requests with unsafe methods. */
  readonly writesOnly?: boolean | undefined;
  /** Regions whose edges serve users locally while requests queue in the preferred regions. Edges before 0.6 ignore it. */
  readonly overflowIn?: readonly RegionName[] | undefined;
}

export interface RegionCapacity {
  readonly region: RegionName;
  /** Requests per second of this service. */
  readonly rps: number;
  /** The number of edges that share this capacity. */
  readonly edges: number;
}

export interface Target extends InstanceGroup {
  readonly region: RegionName;
  /** If `instances` is set, only edges before 0.4 use this URL (INSTANCE-1). */
  readonly url: string;
  readonly healthPath: string;
  /** 0 or more; relative. */
  readonly weight: number;
  /** The share of its requests that a partly drained target keeps, between 0 and 1 exclusive. Absent if it keeps all. */
  readonly keeps?: number | undefined;
  /** The target's version, if requests in its region are shifted between versions. Empty for an unnamed version. */
  readonly version?: string | undefined;
  /** Marks a canary, to which only edges of the same region send requests (TRIAL-1). */
  readonly isTrial?: boolean | undefined;
}

/** A table with the Ed25519 signature (base64) of its canonical JSON. */
export interface SignedTable {
  readonly table: RoutingTable;
  readonly keyId: string;
  readonly signature: string;
}
