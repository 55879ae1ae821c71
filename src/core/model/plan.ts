/** Plans: what is done when a region is left or comes back, or what people have written down, step by step. */

import type { Role } from "./access/users.ts";
import type { RegionName, ServiceName, StoreName } from "./id.ts";
import type { SpanMs, WallMs } from "./time.ts";

/** `planned`: the region answers, and can hand over. `unplanned`: it does not. */
export type PlanCase = "planned" | "unplanned";

/** What a step does. */
export type StepAct =
  | DrainAct
  /** `from`: where the primary must not be afterwards; null: anywhere but `toRegion`. `toRegion` null: the agents choose. */
  | {
      readonly kind: "switchover";
      readonly dataStore: StoreName;
      readonly from: RegionName | null;
      readonly toRegion: RegionName | null;
    }
  | { readonly kind: "approve"; readonly dataStore: StoreName; readonly from: RegionName }
  | {
      readonly kind: "failback";
      readonly dataStore: StoreName;
      readonly toRegion: RegionName;
      /** After the maintenance of one host. */
      readonly toMember?: string;
    }
  | { readonly kind: "degrade"; readonly service: ServiceName; readonly level: number }
  | OutsideAct
  /** Somebody says yes who may approve. */
  | { readonly kind: "approval"; readonly text: string }
  | { readonly kind: "wait"; readonly for: Condition };

export interface DrainAct {
  readonly kind: "drain" | "undrain";
  readonly region: RegionName;
  /** Absent: all of the region. */
  readonly service?: ServiceName;
  /** Of the requests, 1 to 100. Absent: 100. */
  readonly percent?: number;
  /** They go to this version of the service in the same region. Absent: to other regions. */
  readonly version?: string;
  /** It begins or finishes maintenance. Absent: an ordinary drain. */
  readonly maintenance?: { readonly alone: boolean };
}

/** The flags of `holdfast maintenance`. */
export interface MaintenanceOptions {
  /** Primaries elsewhere may continue without a standby. */
  readonly alone?: boolean | undefined;
  /** The primaries that left at the beginning stay where they are. */
  readonly keepPrimaries?: boolean | undefined;
}

/** What Holdfast cannot do by itself. */
export type OutsideAct =
  /** One that the host allows by this name. */
  | {
      readonly kind: "command";
      readonly run: string;
      /** Whose host runs it; null: any that allows it, but those of the region that is left. */
      readonly region: RegionName | null;
      /** The region that its plan within the plan is about. Absent: that of the run. */
      readonly about?: RegionName;
      /** It may run twice. */
      readonly repeatable: boolean;
    }
  | {
      readonly kind: "request";
      readonly url: string;
      readonly method: string;
      readonly headers: Readonly<Record<string, string>>;
      readonly body: string | null;
      /** null: 200 to 299. */
      readonly expectStatus: number | null;
      /** File on the agents' machines with a bearer token; null: none. */
      readonly tokenFile: string | null;
      readonly repeatable: boolean;
    }
  /** By hand. */
  | { readonly kind: "person"; readonly text: string };

/** What agents can measure. */
export type Condition =
  /** Another region has taken over. */
  | { readonly kind: "led-elsewhere"; readonly dataStore: StoreName; readonly from: RegionName }
  /** The region can take part again. */
  | { readonly kind: "back"; readonly region: RegionName }
  /** Customers are served. */
  | { readonly kind: "served" }
  | { readonly kind: "journey"; readonly service: ServiceName; readonly name: string }
  /** Every region answers, and no other is drained. */
  | { readonly kind: "whole"; readonly besides: RegionName }
  /** The service fails no more often in the region than in others, by what its edges count. */
  | {
      readonly kind: "sound";
      readonly service: ServiceName;
      readonly region: RegionName;
      /** Answers that it takes. */
      readonly requests: number;
      /** Share of failures that does not matter, 0 to 1. */
      readonly worseBy: number;
      readonly forMs: SpanMs;
    }
  /** Every standby streams. `lagBytesMax` null: however far behind. */
  | { readonly kind: "copies"; readonly dataStore: StoreName; readonly lagBytesMax: number | null }
  /** The answer of a Prometheus lies within these bounds. */
  | {
      readonly kind: "prometheus";
      readonly url: string;
      readonly query: string;
      readonly atLeast: number | null;
      readonly atMost: number | null;
    }
  | ({ readonly kind: "rows"; readonly dataStore: StoreName } & DataCheck);

/** A query of one value gives this text. */
export interface DataCheck {
  /** null: the only one, or the first that the topology names. */
  readonly database: string | null;
  readonly query: string;
  readonly expect: string;
}

export interface PlanStep {
  /** Unique in its plan: `requests`; of a plan within it: `move/requests`. */
  readonly id: string;
  readonly act: StepAct;
  /** Steps that are over before this one begins. */
  readonly after: readonly string[];
  /** Absent: in both cases. */
  readonly only?: PlanCase;
  /** After that a person is asked. Absent: that of its kind (`features/plans/decisions/run.ts`). */
  readonly withinMs?: SpanMs;
  /** What must be true when it is done, besides what its act says. */
  readonly until?: Condition;
  /** What takes it back, besides what is known of its act. */
  readonly undo?: OutsideAct;
  /** When it fails, the whole run is rolled back, or stopped. Absent: an operator is asked. */
  readonly otherwise?: "undo" | "stop";
}

/** What people write: `kind: Plan` of the topology. `region` null: the one that the plan is run for. */
export interface WrittenPlan {
  readonly name: string;
  readonly about: string;
  /** It also begins by itself, for the region that has lost a primary. Absent: only people start it. */
  readonly afterFailover?: true;
  readonly steps: readonly WrittenStep[];
}

export interface WrittenStep extends Pick<PlanStep, "only" | "withinMs" | "undo" | "otherwise"> {
  readonly name: string;
  /** It begins with the step before it. */
  readonly together: boolean;
  readonly do: WrittenAct;
  readonly until?: WrittenCondition;
}

export type WrittenAct =
  | { readonly kind: "leave" | "return"; readonly region: RegionName | null }
  | {
      readonly kind: "drain";
      readonly region: RegionName | null;
      readonly service: ServiceName | null;
      readonly percent: number;
      readonly toVersion: string | null;
    }
  | { readonly kind: "undrain"; readonly region: RegionName | null; readonly service: ServiceName | null }
  /** All steps of another one. */
  | { readonly kind: "plan"; readonly name: string; readonly region: RegionName | null }
  | {
      readonly kind: "switchover" | "failback";
      readonly dataStore: StoreName;
      readonly to: RegionName | null;
    }
  | { readonly kind: "degrade"; readonly service: ServiceName; readonly level: number }
  | OutsideAct
  | { readonly kind: "approval"; readonly text: string }
  | { readonly kind: "wait"; readonly for: WrittenCondition };

export type WrittenCondition =
  | Exclude<Condition, { readonly kind: "back" | "led-elsewhere" | "whole" | "sound" }>
  | { readonly kind: "back" | "whole"; readonly region: RegionName | null }
  | {
      readonly kind: "sound";
      readonly region: RegionName | null;
      readonly service: ServiceName;
      readonly requests: number;
      readonly worseBy: number;
      readonly during: SpanMs;
    };

/** For people. */
export interface PlanStepView extends Pick<PlanStep, "id" | "after" | "only"> {
  readonly text: string;
  /** The same by hand; empty: the text says it. */
  readonly command: string;
  /** What is true when it is done. */
  readonly until: string;
  /** How it is taken back; null: there is nothing to take back. */
  readonly undo: string | null;
  readonly who: readonly Role[];
  /** null: it was not timed yet. */
  readonly took: PastTime | null;
  /** Why it would not succeed now; empty: it would, or it is done. */
  readonly problem: string;
  /** It is so already. */
  readonly isDone: boolean;
}

/** How long something took before. */
export interface PastTime {
  readonly medianMs: SpanMs;
  readonly of: number;
}

export interface PlanView {
  /** `leave eu-west` */
  readonly name: string;
  /** What is the case now. */
  readonly now: PlanCase;
  /** What changes for customers and data: sentences. */
  readonly effects: readonly string[];
  /** In their order. */
  readonly steps: readonly PlanStepView[];
}

/** Every plan, as one agent computes it. */
export interface PlansView {
  /** Whose agent says this. */
  readonly region: RegionName;
  readonly at: WallMs;
  readonly topology: string;
  readonly plans: readonly PlanView[];
  /** For the day on which no command answers. */
  readonly places: readonly PlanPlace[];
  /** So many agents decide on a failover, of all that vote. */
  readonly majority: number;
  /** Why the steps may lead nowhere now, such as a control store that is lost: a sentence. Absent: nothing is known against them. */
  readonly stuck?: string;
}

/** What one host says of a step, without doing it. */
export interface PlanCheck {
  readonly plan: string;
  readonly step: string;
  /** Whose word counts: `all`, `any`, or a region. */
  readonly by: string;
  /** Why it would fail now; empty: it would not. */
  readonly because: string;
}

/** A step that would fail. */
export interface PlanTrouble {
  /** In the status: without the region that it would be run for. */
  readonly plan: string;
  readonly step: string;
  readonly because: string;
}

export interface PlanChecksView {
  readonly region: RegionName;
  readonly steps: readonly PlanCheck[];
}

/** The page of a plan, in the folder of its host: `leave-eu-west.md`. */
export function pageOf({ name }: Pick<PlanView, "name">): string {
  return `${name.replaceAll(" ", "-")}.md`;
}

/** Where the parts of a region are. */
export interface PlanPlace {
  readonly region: RegionName;
  readonly hasVote: boolean;
  /** `agent 10.1.0.5:7400`, `pg-west 10.1.0.6:5432, data in /var/lib/holdfast/pg-west` */
  readonly parts: readonly string[];
}
