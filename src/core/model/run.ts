/** Plans that are carried out: the record that agents carry on, and what people see and answer. */
import type { RegionName } from "./id.ts";
import type { MaintenanceOptions, PlanCase, PlanStep, PlanStepView } from "./plan.ts";
import type { WallMs } from "./time.ts";

/** A run as agents think of it. In the control store, key `run/ID`, it is signed (`features/plans/record.ts`). */
export interface Run {
  readonly schema: 1;
  readonly id: string;
  /** By which a repeated request is known. */
  readonly request: string;
  /** Of times that it was written: the last one counts (RUN-5). */
  readonly writes: number;
  /** `leave eu-west` */
  readonly plan: string;
  /** The region that it is about; null: none. */
  readonly region: RegionName | null;
  readonly now: PlanCase;
  readonly by: string;
  readonly why: string;
  readonly at: WallMs;
  /** As they were when it began, and what takes them back. */
  readonly steps: readonly PlanStep[];
  /** By id of a step. Absent: it has not begun. */
  readonly progress: Readonly<Record<string, StepProgress>>;
  /** What people have said, the newest last. */
  readonly answers: readonly GivenAnswer[];
  /** Its steps are being taken back. */
  readonly isBack: boolean;
  readonly ended: RunEnd | null;
}

/** `with-exceptions`: a person has skipped something. */
export interface RunEnd {
  readonly how: "done" | "with-exceptions" | "taken-back" | "stopped" | "unknown";
  readonly at: WallMs;
  readonly because: string;
}

export interface StepProgress {
  /**
   * `ready`: a person wants it to begin, or a rollout waits. `begun`: an agent does it. `ordered`: that was done, and what it is for must
   * come true. `asks`: a person decides. `unknown`: a word of a newer version.
   */
  readonly state: "ready" | "begun" | "ordered" | "asks" | "done" | "skipped" | "unknown";
  /** `REGION/BOOT` of the agent that does it, or did. */
  readonly by: string;
  /** From 1; a repetition of what may have happened has the same number, and so the same key. */
  readonly tries: number;
  readonly at: WallMs;
  /** Absent: it is not over. */
  readonly endedAt?: WallMs | undefined;
  /** What came of it, or what is asked. */
  readonly because: string;
  /** `already-done`: the step changed nothing, so a rollback skips it. Agents before 0.4.0 write no code. */
  readonly code?: string | undefined;
  /** Of an `ordered` step: why it is not done yet, and when that was written. Absent: no agent has said so. */
  readonly waitsFor?: { readonly because: string; readonly at: WallMs } | undefined;
  /** Absent: nobody is asked. `unknown`: nobody knows whether it was done. */
  readonly question?: "person" | "approval" | "failed" | "unknown" | undefined;
}

export const runAnswers = ["done", "approve", "again", "skip", "undo", "stop"] as const;
/** `undo`: takes all steps back, the last first. `stop`: leaves everything as it is. */
export type RunAnswer = (typeof runAnswers)[number];

export interface GivenAnswer {
  readonly step: string;
  readonly answer: RunAnswer;
  readonly by: string;
  readonly why: string;
  readonly at: WallMs;
}

/** What a person sends. */
export interface RunBody {
  readonly plan: string;
  /** Absent: what is the case now. */
  readonly now?: PlanCase | undefined;
  /** Turns `leave` and `return` into the plans that begin and finish maintenance. */
  readonly maintenance?: MaintenanceOptions | undefined;
  readonly by: string;
  readonly why: string;
}

export interface AnswerBody {
  /** Absent: the only one that asks; `undo` and `stop` are about all. */
  readonly step?: string | undefined;
  readonly answer: RunAnswer;
  readonly by: string;
  readonly why: string;
}

export interface RunView extends Omit<Run, "schema" | "request" | "writes" | "steps" | "progress"> {
  readonly kind: "run";
  readonly steps: readonly RunStepView[];
}

export interface RunStepView extends Pick<PlanStepView, "id" | "after" | "text" | "command" | "until"> {
  readonly state: "open" | StepProgress["state"];
  /** Whose agent did it; empty: nobody has. */
  readonly region: string;
  readonly tries: number;
  readonly at: WallMs | null;
  readonly endedAt: WallMs | null;
  readonly because: string;
  /** What a person may answer now. */
  readonly answers: readonly RunAnswer[];
}

/** Of an open run, for everybody who looks at the status. */
export interface RunBrief {
  readonly id: string;
  readonly plan: string;
  readonly by: string;
  readonly at: WallMs;
  readonly now: PlanCase;
  /** Steps that wait for a person: sentences. */
  readonly asks: readonly string[];
}
