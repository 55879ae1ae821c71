/** Runs of plans: the record that agents advance, and the views and responses of operators. */
import type { RegionName } from "./id.ts";
import type { MaintenanceOptions, PlanCase, PlanStep, PlanStepView } from "./plan.ts";
import type { WallMs } from "./time.ts";

/** A decoded run. The control store holds it signed, under the key `run/ID` (`features/plans/record.ts`). */
export interface Run {
  readonly schema: 1;
  readonly id: string;
  /** Identifies retries of the request that started the run. */
  readonly request: string;
  /** Counts the writes of this record. The version with the highest count is valid (RUN-5). */
  readonly writes: number;
  /** The plan's name, such as `leave eu-west`. */
  readonly plan: string;
  /** The region that the run concerns, or null if it concerns no region. */
  readonly region: RegionName | null;
  /** The case, planned or unplanned, in which the plan runs. */
  readonly now: PlanCase;
  readonly by: string;
  readonly why: string;
  readonly at: WallMs;
  /** The plan's steps when the run started, and their rollback steps. */
  readonly steps: readonly PlanStep[];
  /** The progress of each step, by step ID. A step that has not begun has no entry. */
  readonly progress: Readonly<Record<string, StepProgress>>;
  /** Operators' responses, oldest first. */
  readonly answers: readonly OperatorResponse[];
  /** Whether the run is rolling back. */
  readonly isBack: boolean;
  readonly ended: RunEnd | null;
}

/** `with-exceptions`: an operator skipped a step. */
export interface RunEnd {
  readonly how: "done" | "with-exceptions" | "taken-back" | "stopped" | "unknown";
  readonly at: WallMs;
  readonly because: string;
}

export interface StepProgress {
  /**
   * `ready`: an operator has released the step, or a rollout waits. `begun`: an agent is performing it. `ordered`: the action
   * is done, and its postcondition is awaited. `asks`: an operator must decide. `unknown`: a value from a newer version.
   */
  readonly state: "ready" | "begun" | "ordered" | "asks" | "done" | "skipped" | "unknown";
  /** The agent process that performs or performed the step, as `REGION/BOOT`. */
  readonly by: string;
  /** The attempt number, from 1. A retry after an unknown outcome keeps its number. */
  readonly tries: number;
  readonly at: WallMs;
  /** When the step finished. The field is absent until then. */
  readonly endedAt?: WallMs | undefined;
  /** The step's result, or the question for the operator. */
  readonly because: string;
  /**
   * `already-done`: the step changed nothing, so a rollback skips it. A skipped step has `failed`, `outcome-unknown`,
   * `not-needed` if a rollback skipped it, or no code. Agents before 0.4.0 write no code.
   */
  readonly code?: string | undefined;
  /** Why an `ordered` step is not done yet, and when that was recorded. */
  readonly waitsFor?: { readonly because: string; readonly at: WallMs } | undefined;
  /** Why an operator must respond. `unknown` means that the step's outcome is unknown. */
  readonly question?: "person" | "approval" | "failed" | "unknown" | undefined;
}

export const runResponses = ["done", "approve", "again", "skip", "undo", "stop"] as const;
/** `undo` rolls back all steps in reverse order. `stop` leaves everything as it is. */
export type RunResponse = (typeof runResponses)[number];

export interface OperatorResponse {
  readonly step: string;
  readonly answer: RunResponse;
  readonly by: string;
  readonly why: string;
  readonly at: WallMs;
  /** Identifies retries of the request that gave the response. */
  readonly request?: string | undefined;
}

/** A request to start a run. */
export interface RunBody {
  readonly plan: string;
  /** Default: the case that applies now. */
  readonly now?: PlanCase | undefined;
  /** Turns `leave` and `return` into the plans that begin and finish maintenance. */
  readonly maintenance?: MaintenanceOptions | undefined;
  readonly by: string;
  readonly why: string;
}

export interface RunResponseBody {
  /** Default: the only step that awaits a response. `undo` and `stop` apply to the whole run. */
  readonly step?: string | undefined;
  readonly answer: RunResponse;
  readonly by: string;
  readonly why: string;
  /** Derived from the idempotency key. */
  readonly request?: string | undefined;
}

export interface RunView extends Omit<Run, "schema" | "request" | "writes" | "steps" | "progress"> {
  readonly kind: "run";
  readonly steps: readonly RunStepView[];
}

export interface RunStepView extends Pick<PlanStepView, "id" | "after" | "text" | "command" | "until"> {
  readonly state: "open" | StepProgress["state"];
  /** The region whose agent performed the step, or empty. */
  readonly region: string;
  readonly tries: number;
  readonly at: WallMs | null;
  readonly endedAt: WallMs | null;
  readonly because: string;
  /** The responses that are valid now. */
  readonly answers: readonly RunResponse[];
}

/** The summary of an active run in the status. */
export interface RunSummary {
  readonly id: string;
  readonly plan: string;
  readonly by: string;
  readonly at: WallMs;
  readonly now: PlanCase;
  /** One sentence for each step that awaits an operator. */
  readonly asks: readonly string[];
}
