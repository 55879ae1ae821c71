/** A data plane as its agent sees it: what it can do of what a table asks for, which table it uses, and how far it drifted. */
import type { EdgeName, Epoch, Generation, RegionName, ServiceName } from "../id.ts";
import type { SpanMs } from "../time.ts";
import type { Speaks } from "../version.ts";

export type PlaneKind = "edge" | "haproxy";

/** What a routing table can ask of a data plane, in the order in which people are shown it. */
export const abilityNames = [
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

export type AbilityName = (typeof abilityNames)[number];

export interface Ability {
  readonly can: "yes" | "partly" | "no";
  /** How it does it, or what happens instead. */
  readonly how: string;
}

export type Abilities = Readonly<Record<AbilityName, Ability>>;

export interface TableMark {
  readonly epoch: Epoch;
  readonly generation: Generation;
  readonly digest: string;
}

export interface PlaneSight {
  /** Of a process of ours: its version, and which forms of tables it reads (`formats.ts`). */
  readonly speaks?: Speaks;
  /** The table that it keeps; null: none yet. */
  readonly table: TableMark | null;
  /** What it does otherwise than that table says, a sentence each; empty: nothing. */
  readonly drift: readonly string[];
}

export interface VersionCounts {
  readonly service: ServiceName;
  readonly region: RegionName;
  /** Empty: it has no name. */
  readonly version: string;
  readonly answered: number;
  readonly failed: number;
  /** With a status 4xx, and 3xx other than 304. Absent: none. */
  readonly rejected?: number;
  readonly redirected?: number;
  /** How many took at most so many seconds, from the shortest time on. */
  readonly within: readonly (readonly [seconds: number, count: number])[];
}

/** What a data plane has done since it started. */
export interface TrafficCounts {
  /** `region`: the one that answered; `none`: the plane itself. `failed`: with a status of 500 or more. */
  readonly requests: readonly {
    readonly service: ServiceName;
    readonly region: RegionName;
    readonly answered: number;
    readonly failed: number;
  }[];
  /** Tries at versions of a service that share the requests of a region. Absent: there are none. */
  readonly versions?: readonly VersionCounts[];
  /** Requests that it holds now, and that it has ever held. */
  readonly holding: number;
  readonly held: number;
  /** Answers that took longer than the latency target of their class. Absent: not counted. */
  readonly late?: number;
  /** Why requests failed -> how many: a code of the edge, or the status that the service answered. Absent: not counted. */
  readonly errors?: Readonly<Record<string, number>>;
}

export interface PlaneView {
  readonly name: EdgeName;
  readonly kind: PlaneKind;
  /**
   * `current`: uses the newest table. `behind`: by an older one, or none. `drifted`: it has the table and does otherwise.
   * `refused`: it does not take the table, see `because`. `unreachable`: it did not say; it goes on with what it has.
   */
  readonly state: "current" | "behind" | "drifted" | "refused" | "unreachable";
  /** As it says; null: none, or not known. */
  readonly table: TableMark | null;
  readonly drift: readonly string[];
  /** Why it is not `current`; empty when it is. */
  readonly because: string;
  /** How often its agent has put it right since it started, and what was wrong the last time. */
  readonly mended: number;
  readonly mendedLast: string;
  readonly abilities: Abilities;
  /** Absent: it counts nothing, or did not say. */
  readonly counts?: TrafficCounts;
}

/** The data planes of one region, as its agent sees them. */
export interface RoutersView {
  readonly region: RegionName;
  /** What they were given last; null: no table yet. */
  readonly wanted: TableMark | null;
  /** How long the agent looked. */
  readonly tookMs: SpanMs;
  readonly planes: readonly PlaneView[];
}

/** What a gate lets through to its member: all, log-ins only, nothing for now, or nobody any more (`core/sql/gate.ts`). */
export type GateMode = "open" | "login" | "hold" | "closed";
