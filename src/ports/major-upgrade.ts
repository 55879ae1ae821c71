/** Port to the steps of a major upgrade on one member's host. None replaces its data, and each rejects on failure. */
import type { Lsn } from "../core/model/database/lsn.ts";
import type { StepResult } from "../core/model/database/major-upgrade.ts";
import type { Incarnation } from "../core/model/id.ts";

export interface StepContext {
  readonly signal: AbortSignal;
  readonly onProgress: (text: string) => void;
  /** The risks that the operator has accepted. */
  readonly accepted?: readonly string[];
}

export type ReadPiece = (index: number) => Promise<Buffer>;

export interface MajorUpgrade {
  /** Whether this host can run the member's data with version `to`. */
  check(to: number, context: StepContext): Promise<StepResult>;
  /** Whether this host can return to data that it has kept. */
  checkRetainedData(incarnation: Incarnation, context: StepContext): Promise<StepResult>;
  /** Upgrades a scratch copy, and measures it. */
  rehearse(to: number, context: StepContext): Promise<StepResult>;
  /** Makes a scratch copy, and resolves when it has caught up. It follows the member until `replay`, `clean` or the agent's exit. */
  copy(to: number, context: StepContext): Promise<StepResult>;
  /** Stops the scratch copy after it has replayed the WAL up to `position`. */
  replay(position: Lsn, context: StepContext): Promise<void>;
  /** Runs pg_upgrade on the scratch copy. */
  convert(context: StepContext): Promise<StepResult>;
  /** Reads one chunk of the files that `convert` created. Returns null if there is no such chunk. */
  readPiece(index: number): Promise<Buffer | null>;
  /** Upgrades the scratch copy with the result of another member's `convert`. */
  link(read: ReadPiece, context: StepContext): Promise<StepResult>;
  /** On the primary: collects planner statistics. */
  analyze(context: StepContext): Promise<void>;
  /** Removes all scratch copies, and the kept data that `drop` names. */
  clean(drop: "all" | readonly Incarnation[]): Promise<void>;
}
