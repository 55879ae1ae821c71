/** The results of an agent's synthetic checks and dependency checks over the last day. */
import type { ServiceName } from "../id.ts";
import type { SpanMs, WallMs } from "../time.ts";

export interface ChecksView {
  readonly checks: readonly CheckView[];
}

export interface CheckView {
  /** `journey` is a synthetic check of the service; `dependency` checks an external service that it needs. */
  readonly kind: "journey" | "dependency";
  readonly service: ServiceName;
  readonly name: string;
  /** The intervals, oldest first. Intervals without a run are omitted. */
  readonly slots: readonly CheckSlot[];
}

/** The results of a five-minute interval. */
export interface CheckSlot {
  readonly at: WallMs;
  readonly runs: number;
  readonly failed: number;
  readonly slowestMs: SpanMs;
}

/** The latest check of an external dependency. */
export interface DependencyView {
  readonly service: ServiceName;
  readonly name: string;
  readonly url: string;
  readonly at: WallMs;
  readonly tookMs: SpanMs;
  /** The number of consecutive failures. */
  readonly failed: number;
  readonly problem: string;
  /** When the dependency's certificate expires, or null if none was seen. */
  readonly certificateEndsAt: WallMs | null;
}
