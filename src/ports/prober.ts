/** Port for health checks: each probe gives one sample. */

import type { SpanMs, WallMs } from "../core/model/time.ts";
import type { SyntheticCheckStep } from "../core/model/topology.ts";
import type { RegionalGroup } from "../core/model/traffic/instances.ts";

export interface Sample {
  readonly ok: boolean;
  /** Time until the response was complete or timed out. */
  readonly tookMs: SpanMs;
  /** The error message, or "" on success. */
  readonly problem: string;
  /** Set for a failed health check whose connection was accepted. */
  readonly wasAccepted?: true;
}

export interface DependencySample extends Sample {
  /** Null if the dependency does not use TLS, or the probe failed before the handshake. */
  readonly certificateEndsAt: WallMs | null;
  /** The IP address that the probe connected to, if any. */
  readonly address?: string;
}

export interface Prober {
  /**
   * Sends GET `url`, and succeeds on a timely status from 200 to 399. With `group`, succeeds if any instance
   * is healthy at `path`, which defaults to the instance's own health path.
   */
  http(url: string, timeoutMs: SpanMs, group?: RegionalGroup, path?: string): Promise<Sample>;
  /**
   * Runs a synthetic check's steps in order, through the edge at `base` or on a healthy instance of `group`.
   */
  journey(
    base: string,
    steps: readonly SyntheticCheckStep[],
    timeoutMs: SpanMs,
    group?: RegionalGroup,
  ): Promise<Sample>;
  /** Probes an external dependency. Any response other than a server error counts as success. */
  dependency(url: string, timeoutMs: SpanMs): Promise<DependencySample>;
  close(): Promise<void>;
}
