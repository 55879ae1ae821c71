/** Plans are executable runbooks: built-in ones that evacuate a region or return to it, and those that users write. */

import type { Role } from "./access/users.ts";
import type { HostName, RegionName, ServiceName, StoreName } from "./id.ts";
import type { SpanMs, WallMs } from "./time.ts";

/** `planned`: the region is up and can switch over. `unplanned`: it is down. */
export type PlanCase = "planned" | "unplanned";

/** What a step does. */
export type StepAction =
  | DrainAction
  /** `from` is the region that the primary must leave, or null for any but `toRegion`. If `toRegion` is null, the agents choose. */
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
  | ExternalAction
  /** Waits for a user with permission to approve. */
  | { readonly kind: "approval"; readonly text: string }
  | { readonly kind: "wait"; readonly for: Condition };

export interface DrainAction {
  readonly kind: "drain" | "undrain";
  readonly region: RegionName;
  /** Default: all services of the region. */
  readonly service?: ServiceName;
  /** The percentage of requests to move, 1 to 100. Default: 100. */
  readonly percent?: number;
  /** Moves requests to this version of the service in the same region, instead of to other regions. */
  readonly version?: string;
  /** This is set if the step begins or finishes maintenance, and absent for an ordinary drain. */
  readonly maintenance?: { readonly alone: boolean };
}

/** The flags of `holdfast maintenance`. */
export interface MaintenanceOptions {
  /** Primaries elsewhere may continue without a standby. */
  readonly alone?: boolean | undefined;
  /** Primaries that were switched over when maintenance began do not fail back. */
  readonly keepPrimaries?: boolean | undefined;
}

/** A step that acts outside Holdfast. */
export type ExternalAction =
  /** A command from a host's allow list. */
  | {
      readonly kind: "command";
      readonly run: string;
      /** The region that runs the command. If null, any host that allows it, outside the region being evacuated. */
      readonly region: RegionName | null;
      /** The target region of the nested plan that contains this step. Default: the run's region. */
      readonly about?: RegionName;
      /** Whether the command is idempotent. */
      readonly repeatable: boolean;
    }
  | {
      readonly kind: "request";
      readonly url: string;
      readonly method: string;
      readonly headers: Readonly<Record<string, string>>;
      readonly body: string | null;
      /** The expected HTTP status, or null to accept 200 to 299. */
      readonly expectStatus: number | null;
      /** File on the agents' machines with a bearer token. The value is null if no token is sent. */
      readonly tokenFile: string | null;
      readonly repeatable: boolean;
    }
  /** A manual step. */
  | { readonly kind: "person"; readonly text: string };

/** A condition that agents can check, and that a step can wait for. */
export type Condition =
  /** Another region has taken over. */
  | { readonly kind: "led-elsewhere"; readonly dataStore: StoreName; readonly from: RegionName }
  /** The region is ready to serve again. */
  | { readonly kind: "back"; readonly region: RegionName }
  /** Customers are served. */
  | { readonly kind: "served" }
  | { readonly kind: "journey"; readonly service: ServiceName; readonly name: string }
  /** Every region is up, and none except `besides` is drained. */
  | { readonly kind: "whole"; readonly besides: RegionName }
  /** The service fails no more often in the region than in others, by what its edges count. */
  | {
      readonly kind: "sound";
      readonly service: ServiceName;
      readonly region: RegionName;
      /** The number of responses needed for the comparison. */
      readonly requests: number;
      /** The tolerated excess error rate, 0 to 1. */
      readonly worseBy: number;
      readonly forMs: SpanMs;
    }
  /** Every standby streams. If `lagBytesMax` is null, any lag is accepted. */
  | { readonly kind: "copies"; readonly dataStore: StoreName; readonly lagBytesMax: number | null }
  /** The result of a Prometheus query lies within these bounds. */
  | {
      readonly kind: "prometheus";
      readonly url: string;
      readonly query: string;
      readonly atLeast: number | null;
      readonly atMost: number | null;
    }
  | ({ readonly kind: "rows"; readonly dataStore: StoreName } & DataCheck);

/** A query for a single value, and the expected result as text. */
export interface DataCheck {
  /** If null, the first database of the topology. */
  readonly database: string | null;
  readonly query: string;
  readonly expect: string;
}

export interface PlanStep {
  /** Unique within the plan, such as `requests`, or `move/requests` in a nested plan. */
  readonly id: string;
  readonly act: StepAction;
  /** Steps that must finish before this one starts. */
  readonly after: readonly string[];
  /** Restricts the step to one case. By default the step runs in both cases. */
  readonly only?: PlanCase;
  /** The timeout, after which an operator must decide. The default depends on the kind (`features/plans/decisions/run.ts`). */
  readonly withinMs?: SpanMs;
  /** A postcondition, in addition to the action's own. */
  readonly until?: Condition;
  /** A rollback action, in addition to the action's built-in one. */
  readonly undo?: ExternalAction;
  /** Whether the whole run is rolled back or stopped when the step fails. By default an operator is asked. */
  readonly otherwise?: "undo" | "stop";
}

/** A `kind: Plan` document of the topology. A null `region` in a step means the run's region. */
export interface UserPlan {
  readonly name: string;
  readonly about: string;
  /** Also starts the plan automatically for a region that has lost a primary. */
  readonly afterFailover?: true;
  readonly steps: readonly UserStep[];
}

export interface UserStep extends Pick<PlanStep, "only" | "withinMs" | "undo" | "otherwise"> {
  readonly name: string;
  /** Runs in parallel with the previous step. */
  readonly together: boolean;
  readonly do: UserAction;
  readonly until?: UserCondition;
}

export type UserAction =
  | { readonly kind: "leave" | "return"; readonly region: RegionName | null }
  | {
      readonly kind: "drain";
      readonly region: RegionName | null;
      readonly service: ServiceName | null;
      readonly percent: number;
      readonly toVersion: string | null;
    }
  | { readonly kind: "undrain"; readonly region: RegionName | null; readonly service: ServiceName | null }
  /** Includes all steps of another plan. */
  | { readonly kind: "plan"; readonly name: string; readonly region: RegionName | null }
  | {
      readonly kind: "switchover" | "failback";
      readonly dataStore: StoreName;
      readonly to: RegionName | null;
    }
  | { readonly kind: "degrade"; readonly service: ServiceName; readonly level: number }
  | ExternalAction
  | { readonly kind: "approval"; readonly text: string }
  | { readonly kind: "wait"; readonly for: UserCondition };

export type UserCondition =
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

/** A step as operators see it. */
export interface PlanStepView extends Pick<PlanStep, "id" | "after" | "only"> {
  readonly text: string;
  /** The equivalent manual command, or empty if `text` is the instruction. */
  readonly command: string;
  /** Describes the step's postcondition. */
  readonly until: string;
  /** How the step is rolled back, or null if it needs no rollback. */
  readonly undo: string | null;
  readonly who: readonly Role[];
  /** How long the step took in the past, or null if it has not been timed yet. */
  readonly took: PastDuration | null;
  /** Why the step would not succeed now. The string is empty if the step would succeed, or is already done. */
  readonly problem: string;
  /** Whether the step's postcondition already holds. */
  readonly isDone: boolean;
}

/** The median duration of earlier runs, and their number. */
export interface PastDuration {
  readonly medianMs: SpanMs;
  readonly of: number;
}

export interface PlanView {
  /** The plan's name, such as `leave eu-west`. */
  readonly name: string;
  /** The case that applies now. */
  readonly now: PlanCase;
  /** One sentence for each effect on clients and data. */
  readonly effects: readonly string[];
  readonly steps: readonly PlanStepView[];
}

/** Every plan, as one agent computes it. */
export interface PlansView {
  /** The region of the reporting agent. */
  readonly region: RegionName;
  readonly at: WallMs;
  readonly topology: string;
  readonly plans: readonly PlanView[];
  /** Addresses and paths for manual recovery when no agent responds. */
  readonly places: readonly RegionAddresses[];
  /** The number of votes that a failover needs. */
  readonly majority: number;
  /** Why plans may be unable to run now, such as an unreachable control store. */
  readonly stuck?: string;
}

/** One host's dry-run result for a step. */
export interface PlanCheck {
  readonly plan: string;
  readonly step: string;
  /** Whose result counts: `all`, `any`, or a region. */
  readonly by: string;
  /** Why the step would fail now. The string is empty if the step would succeed. */
  readonly because: string;
}

/** A step that would fail. */
export interface PlanProblem {
  /** The plan's name. In the status it omits the region that the plan would be run for. */
  readonly plan: string;
  readonly step: string;
  readonly because: string;
}

export interface PlanChecksView {
  /** The region in the control store, and the host in the API. */
  readonly region: string;
  readonly steps: readonly PlanCheck[];
}

/** The file name of a plan's runbook on each host, such as `leave-eu-west.md`. */
export function runbookFileName({ name }: Pick<PlanView, "name">): string {
  return `${name.replaceAll(" ", "-")}.md`;
}

/** The addresses and paths of a region's components. */
export interface RegionAddresses {
  readonly region: HostName;
  readonly hasVote: boolean;
  /** `agent 10.1.0.5:7400`, `pg-west 10.1.0.6:5432, data in /var/lib/holdfast/pg-west` */
  readonly parts: readonly string[];
}
