/** Topology rollouts: the `topology` record of the control store, and its API types. */
import type { HostName } from "./id.ts";
import type { SpanMs, WallMs } from "./time.ts";

/** A topology as the control store has it. */
export interface StoredTopology {
  /** Rises with each `holdfast apply`. The number is 0 for a file that was never applied. */
  readonly number: number;
  /** The digest of the compiled topology, as agents report it. */
  readonly digest: string;
  /**
   * Name of its lease profile: `fitted` and `balanced` have the same digest. The field is absent if an agent before 0.3.0
   * wrote the record.
   */
  readonly profile?: string | undefined;
  /** One digit per service for the hold limits that it omits: an explicit default has the same digest. Absent before 0.8.0. */
  readonly adaptiveHolds?: string | undefined;
  /** See `stored/defaults.ts`. */
  readonly defaults?: string | undefined;
  /** Text of the file, deflated, in base64. */
  readonly packed: string;
  /** The writing agent signs all these fields, so that write access to the control store is not enough to configure hosts. */
  readonly keyId: string;
  readonly signature: string;
  /** Present in a restricted installation. */
  readonly adminSignature?: string;
}

export interface RolloutRecord {
  readonly schema: 1;
  readonly next: StoredTopology;
  /** The topology that a rollback restores. */
  readonly before: StoredTopology;
  /** Identifies the topologies that were in force before `next`, oldest first. An agent of 0.9.0 writes no list. */
  readonly replaced?: readonly string[] | undefined;
  readonly by: string;
  readonly why: string;
  readonly at: WallMs;
  /** The rollout order. A region whose agent was down at the start is omitted, and applies the topology when it returns. */
  readonly regions: readonly HostName[];
  /** How many of those regions have applied the topology, or are about to. */
  readonly reached: number;
  /** Whether all regions are healthy with the new topology, and only an operator's confirmation is missing. */
  readonly isWell: boolean;
  /** Problems that predate the rollout (`features/rollout/decisions/progress.ts`). */
  readonly known: readonly string[];
  /**
   * How long a region must stay free of new problems before the next region starts. A problem that lasts this long aborts the
   * rollout. It exceeds the time that a briefly failed endpoint needs to count as healthy again.
   */
  readonly wellForMs: SpanMs;
  /** An agent without a heartbeat for this long counts as a problem. It covers the longer lease profile of the two topologies. */
  readonly silentMs: SpanMs;
  /** The time for an operator to confirm after the last region is healthy; 0 if no confirmation is required. */
  readonly confirmWithinMs: SpanMs;
  /** Empty until an operator confirms. */
  readonly confirmedBy: string;
  /** Null while the rollout is in progress. */
  readonly ended: RolloutEnd | null;
}

export interface RolloutEnd {
  readonly how: "kept" | "taken-back" | "unknown";
  readonly because: string;
  readonly at: WallMs;
}

/** The topology that an agent runs. */
export interface TopologyView {
  readonly region: HostName;
  readonly digest: string;
  /** Whether the topology comes from `holdfast apply`, or from the file on the agent's host. */
  readonly source: "applied" | "file";
  /** The number of the `holdfast apply` that delivered it, or 0. */
  readonly number: number;
  readonly text: string;
  /** See `stored/defaults.ts`. */
  readonly defaults?: string | undefined;
  /** The last rollout, without its topology texts, or null. */
  readonly rollout: RolloutView | null;
  /** The result of the action `try`. */
  readonly lacks?: UnmetRequirements;
}

/** Requirements of a topology that a host does not meet, one sentence each. */
export interface UnmetRequirements {
  /** Settings that its PostgreSQL refuses. */
  readonly refused: readonly string[];
  /** Missing packages and archive directories. Members keep running without them. */
  readonly missing: readonly string[];
}

export type RolloutView = Omit<RolloutRecord, "schema" | "next" | "before"> & {
  readonly number: number;
  readonly digest: string;
  /** What the digest omits (`StoredTopology`). Absent before 0.9.0. */
  readonly variant?: string;
  /** Why this agent does not run the topology that it should. The string is empty if there is no problem. */
  readonly problem: string;
};

/** The topology of the reporting agent's region, for the status. */
export interface ActiveTopologyView {
  readonly source: TopologyView["source"];
  readonly number: number;
  /** Regions whose live agents run a different topology. */
  readonly others: readonly HostName[];
  /** A sentence about the progress of a running rollout. */
  readonly onItsWay?: string;
}

/** An operator's request to change the topology. */
export type TopologyBody =
  | {
      readonly act: "apply";
      readonly text: string;
      /**
       * The digest of the topology that the change was planned against. The request is refused if another topology is active
       * by then.
       */
      readonly after: string;
      readonly confirmWithinMs: SpanMs;
      readonly by: string;
      readonly why: string;
    }
  | {
      /** A dry run, which reports the requirements that the agent's host does not meet. */
      readonly act: "try";
      readonly text: string;
    }
  | {
      readonly act: "confirm" | "take-back";
      /** The number of the rollout to confirm or roll back. */
      readonly number: number;
      /** The operator has named the rollout, so it may be another user's. */
      readonly isNamed?: boolean | undefined;
      readonly by: string;
      readonly why: string;
    };
