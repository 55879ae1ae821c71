/** A data plane as its agent sees it: its capabilities, its current routing table, and any drift from that table. */
import type { EdgeName, Epoch, Generation, RegionName, ServiceName } from "../id.ts";
import type { SpanMs } from "../time.ts";
import type { VersionInfo } from "../version.ts";

export type DataPlaneKind = "edge" | "haproxy";

/** The capabilities that a routing table may need, in display order. */
export const capabilityNames = [
  "shift",
  "restart",
  "fence",
  "modes",
  "repeat",
  "breaker",
  "hold",
  "weights",
  "choice",
  "limits",
  "classes",
  "stale",
  "tcp",
  "gates",
] as const;

export type CapabilityName = (typeof capabilityNames)[number];

export interface Capability {
  readonly can: "yes" | "partly" | "no";
  /** How the data plane implements the capability, or what it does instead. */
  readonly how: string;
}

export type Capabilities = Readonly<Record<CapabilityName, Capability>>;

/** Identifies a routing table. */
export interface TableIdentity {
  readonly epoch: Epoch;
  readonly generation: Generation;
  readonly digest: string;
}

export interface DataPlaneInspection {
  /** For a Holdfast edge: its version and supported table formats (`formats.ts`). */
  readonly speaks?: VersionInfo;
  /** The stored table, or null. */
  readonly table: TableIdentity | null;
  /** One sentence for each difference between the table and the plane's actual configuration. */
  readonly drift: readonly string[];
}

export interface VersionCounts {
  readonly service: ServiceName;
  readonly region: RegionName;
  /** Empty for an unnamed version. */
  readonly version: string;
  readonly answered: number;
  readonly failed: number;
  /** `rejected` counts 4xx responses, and `redirected` 3xx responses other than 304. */
  readonly rejected?: number;
  readonly redirected?: number;
  /** A cumulative latency histogram, in ascending order. */
  readonly within: readonly (readonly [seconds: number, count: number])[];
}

/** A data plane's counters since its start. */
export interface TrafficCounts {
  /** `region` is the region that responded, or `none` for the plane itself. `failed` counts 5xx responses. */
  readonly requests: readonly {
    readonly service: ServiceName;
    readonly region: RegionName;
    readonly answered: number;
    readonly failed: number;
  }[];
  /** Attempts by version, where several versions share a region's requests. */
  readonly versions?: readonly VersionCounts[];
  /** `holding` counts the requests that are on hold now, and `held` all that ever were. */
  readonly holding: number;
  readonly held: number;
  /** How many it can hold. Absent for HAProxy. */
  readonly holdCapacity?: number;
  /** Responses slower than their class's latency target, if the plane counts them. */
  readonly late?: number;
  /** Failed requests by edge error code or upstream status, if the plane counts them. */
  readonly errors?: Readonly<Record<string, number>>;
}

export interface PlaneView {
  readonly name: EdgeName;
  readonly kind: DataPlaneKind;
  /**
   * `current`: uses the newest table. `behind`: uses an older one, or none. `drifted`: its configuration differs from its
   * table. `refused`: rejects the table. `unreachable`: does not respond to its agent, but may keep serving.
   */
  readonly state: "current" | "behind" | "drifted" | "refused" | "unreachable";
  /** The table that the plane reports, or null. */
  readonly table: TableIdentity | null;
  readonly drift: readonly string[];
  /** Why the state is not `current`, or empty. */
  readonly because: string;
  /** How often the agent has corrected the plane since it started, and the last problem. */
  readonly mended: number;
  readonly mendedLast: string;
  readonly abilities: Capabilities;
  /** Absent if the plane reported no counters. */
  readonly counts?: TrafficCounts;
}

/** The data planes of one region, as its agent sees them. */
export interface RoutersView {
  readonly region: RegionName;
  /** The last table sent to the planes, or null. */
  readonly wanted: TableIdentity | null;
  /** How long the inspection took. */
  readonly tookMs: SpanMs;
  readonly planes: readonly PlaneView[];
}

/** Whether a gate passes everything, passes only logins, pauses traffic, or rejects all sessions (`core/sql/gate.ts`). */
export type GateMode = "open" | "login" | "hold" | "closed";

/** The result of emptying one edge's response cache. */
export interface EdgePurge {
  readonly edge: string;
  readonly isPurged: boolean;
  /** Empty on success. */
  readonly because: string;
}

/** The services to which an edge has sent unsafe requests that have not finished, and the routing table that it uses. */
export interface WritesInFlight {
  readonly generation: Generation;
  readonly services: readonly string[];
}
