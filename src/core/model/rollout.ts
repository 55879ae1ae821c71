/** How a new topology reaches all regions: the record `topology` of the control store, and what people see of it. */
import type { RegionName } from "./id.ts";
import type { SpanMs, WallMs } from "./time.ts";

/** A topology as the control store has it. */
export interface StoredTopology {
  /** Rises with each `holdfast apply`. 0: a file that was never applied. */
  readonly number: number;
  /** That of the compiled topology, as agents report it. */
  readonly digest: string;
  /** Name of its lease profile: `fitted` and `balanced` have the same digest. Absent: written by an agent before 0.3.0. */
  readonly profile?: string | undefined;
  /** Text of the file, deflated, in base64. */
  readonly packed: string;
  /** Of the agent that wrote it, over all of this: write access to the control store is not enough to configure hosts. */
  readonly keyId: string;
  readonly signature: string;
}

export interface RolloutRecord {
  readonly schema: 1;
  readonly next: StoredTopology;
  /** The one that regions go back to. */
  readonly before: StoredTopology;
  readonly by: string;
  readonly why: string;
  readonly at: WallMs;
  /** In the order in which they take it. A region whose agent was silent at the start is not among them, and takes it when it returns. */
  readonly regions: readonly RegionName[];
  /** How many of them, from the first, have it or are about to take it. */
  readonly reached: number;
  /** Whether all of them are well with it, and only a person's word is missing. */
  readonly isWell: boolean;
  /** Troubles that were there before (`features/rollout/decisions/progress.ts`). */
  readonly known: readonly string[];
  /**
   * How long a region must have run it without a new trouble before the next one takes it; a trouble that lasts as long ends the rollout.
   * More than an endpoint that failed for a moment needs to count as up again.
   */
  readonly wellForMs: SpanMs;
  /** After this silence an agent is in trouble. Enough for the longer lease profile of the two topologies. */
  readonly silentMs: SpanMs;
  /** How long a person has to confirm it after the last region is well; 0: nobody needs to. */
  readonly confirmWithinMs: SpanMs;
  /** Empty: nobody has confirmed it yet. */
  readonly confirmedBy: string;
  /** null: it is on its way. */
  readonly ended: RolloutEnd | null;
}

export interface RolloutEnd {
  readonly how: "kept" | "taken-back" | "unknown";
  readonly because: string;
  readonly at: WallMs;
}

/** What an agent says of its topology. */
export interface TopologyView {
  readonly region: RegionName;
  readonly digest: string;
  /** `applied`: by `holdfast apply`. `file`: it comes from the file of the agent's host. */
  readonly source: "applied" | "file";
  /** Of the `holdfast apply` that it came with; 0: none. */
  readonly number: number;
  readonly text: string;
  /** The last one, without its texts; null: there was none. */
  readonly rollout: RolloutView | null;
  /** The answer to `try`. */
  readonly lacks?: HostLacks;
}

/** What the host of an agent cannot give to its members, each a sentence. */
export interface HostLacks {
  /** Settings that its PostgreSQL refuses. */
  readonly refused: readonly string[];
  /** Packages, and folders of archives. A member goes on without them. */
  readonly missing: readonly string[];
}

export type RolloutView = Omit<RolloutRecord, "schema" | "next" | "before"> & {
  readonly number: number;
  readonly digest: string;
  /** Why this agent does not run what it should; empty: it does. */
  readonly problem: string;
};

/** In the status: which topology is in force in the region of the agent that says this. */
export interface InForceView {
  readonly source: TopologyView["source"];
  readonly number: number;
  /** Regions of living agents that run another one. */
  readonly others: readonly RegionName[];
  /** How far the next one is: a sentence. Absent: none is on its way. */
  readonly onItsWay?: string;
}

/** What a person asks for. */
export type TopologyBody =
  | {
      readonly act: "apply";
      readonly text: string;
      /** Digest of the topology that the plan was made for: refused if another one is in force meanwhile. */
      readonly after: string;
      readonly confirmWithinMs: SpanMs;
      readonly by: string;
      readonly why: string;
    }
  | {
      /** Changes nothing: what the agent's host lacks for it. */
      readonly act: "try";
      readonly text: string;
    }
  | {
      readonly act: "confirm" | "take-back";
      /** Of the rollout that is meant. */
      readonly number: number;
      readonly by: string;
      readonly why: string;
    };
