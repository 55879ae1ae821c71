/** Stored drill results: the failure that was tested, and whether the objectives were met. */
import type { SpanMs, WallMs } from "../time.ts";

/** A drill result, stored under the key `drill/ID`. */
export interface DrillRecord extends DrillBody {
  readonly schema: 1;
  readonly id: string;
  /** The user or agent that submitted the result. */
  readonly by: string;
}

/** A drill result as it is submitted. */
export interface DrillBody {
  /** When the drill began. */
  readonly at: WallMs;
  /** The fault of a demo, such as `region-kill`, or the scenario of a lab. */
  readonly failure: string;
  /** This is false if the drill ran on this installation. Records from before 0.4.0 lack the field: see `isSimulated`. */
  readonly isSimulated?: boolean;
  /** The fault in one sentence. */
  readonly text: string;
  /**
   * `met` and `missed` refer to the objectives. `done`: the only objective was to recover. `unproven`: the run is
   * inconclusive, for example because the machine was overloaded.
   */
  readonly outcome: "met" | "missed" | "done" | "unproven";
  /** One sentence for each reason why the outcome is `missed` or `unproven`. */
  readonly problems: readonly string[];
  readonly objectives: readonly DrillObjective[];
  /** The time from the fault to its detection, or null if it was not detected or the time was not measured. */
  readonly detectedMs: SpanMs | null;
  readonly recoveredMs: SpanMs | null;
  /** The key events, timed from the fault. */
  readonly events: readonly { readonly atMs: SpanMs; readonly who: string; readonly what: string }[];
  /** The Holdfast version under test. */
  readonly version: string;
  /** The URL of the full report, or empty if it is not published. */
  readonly report: string;
}

export interface DrillObjective {
  readonly label: string;
  readonly unit: "ms" | "count";
  readonly atMost: number;
  /** The measured value, or null if it was not measured. An unmeasured objective counts as not met. */
  readonly measured: number | null;
  readonly met: boolean;
}

/** Scheduled switchovers were the only drills that versions before 0.4.0 ran on the installation, and only their text marks them. */
const formerSwitchoverText = "every primary went to another region and back";

/** Whether the drill ran in a demo or lab, and so shows nothing about the installation's hosts. */
export function isSimulated(drill: Pick<DrillBody, "isSimulated" | "failure" | "text">): boolean {
  return (
    drill.isSimulated ?? !(drill.failure === "switchover" && drill.text.startsWith(formerSwitchoverText))
  );
}

/** The ID is deterministic, so that filing a run twice stores it once. */
export function drillId({ at, failure }: Pick<DrillBody, "at" | "failure">): string {
  return `drill-${Math.round(at / 1000)}-${failure}`;
}
