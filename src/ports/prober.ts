/** Port for health checks: each probe gives one sample. */

import type { SpanMs, WallMs } from "../core/model/time.ts";
import type { SyntheticCheckStep } from "../core/model/topology.ts";
import type { RegionalGroup } from "../core/model/traffic/instances.ts";

export interface Sample {
  readonly ok: boolean;
  /** Time until the end of the answer or the timeout. */
  readonly tookMs: SpanMs;
  /** Reason of a failure, for people; else empty. */
  readonly problem: string;
}

export interface DependencySample extends Sample {
  /** null: it speaks without TLS, or did not come so far. */
  readonly certificateEndsAt: WallMs | null;
}

export interface Prober {
  /** Sends GET `url`; the sample is ok if the status is 200 to 399 in time. With `group`: if any instance is healthy, at `path` or its own. */
  http(url: string, timeoutMs: SpanMs, group?: RegionalGroup, path?: string): Promise<Sample>;
  /** Runs all steps in order through the edge at `base`. With `group`: at a healthy one of its instances. */
  journey(
    base: string,
    steps: readonly SyntheticCheckStep[],
    timeoutMs: SpanMs,
    group?: RegionalGroup,
  ): Promise<Sample>;
  /** Looks at something of others; the sample is ok if it answers at all, and not with a fault of its own. */
  dependency(url: string, timeoutMs: SpanMs): Promise<DependencySample>;
  close(): Promise<void>;
}
