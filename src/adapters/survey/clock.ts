/**
 * Measures another host's clock offset from the `Date` header of its agent's responses.
 *
 * The header has whole seconds, so the agent is polled until the second changes. The midpoint of the two
 * surrounding requests is then accurate to half the time between them.
 */
import { setTimeout as pause } from "node:timers/promises";
import type { SpanMs } from "../../core/model/time.ts";

export interface ClockMeasurement {
  /** The other clock minus this host's. */
  readonly offsetMs: SpanMs;
  readonly errorMs: SpanMs;
  /** When it was measured, by this host's monotonic clock. */
  readonly at: number;
  /**
   * The other clock minus this host's monotonic clock at that instant. Between two measurements, the difference of these values
   * is drift.
   */
  readonly againstMonotonicMs: number;
}

export interface AgentProbe {
  /** Round trips. */
  readonly ms: readonly SpanMs[];
  /** The error message, or "" if the agent responded. */
  readonly because: string;
  readonly clock: ClockMeasurement | null;
}

const everyMs = 10;
const failuresMax = 2;

/** A slow link or an overloaded host may need a second change. */
const atLeastMs = 1200;
const atMostMs = 3000;

/**
 * Polls `url` (an agent's `/livez`, which needs no token) for a little over a second, or until it sees a
 * change.
 */
export async function probeAgent(url: string, timeoutMs: SpanMs): Promise<AgentProbe> {
  const ms: SpanMs[] = [];
  let before: { readonly second: number; readonly at: number } | null = null;
  let clock: ClockMeasurement | null = null;
  let failures = 0;
  const startedAt = performance.now();
  const elapsedMs = () => performance.now() - startedAt;
  while (elapsedMs() < atLeastMs || (clock === null && elapsedMs() < atMostMs)) {
    const sentAt = performance.now();
    let second: number;
    try {
      const response = await fetch(url, { signal: AbortSignal.timeout(timeoutMs) });
      await response.arrayBuffer();
      if (!response.ok) return { ms, because: `the server responded with ${response.status}`, clock: null };
      second = Date.parse(response.headers.get("date") ?? "");
    } catch (error) {
      // The first call also loads the HTTP client, which may exceed the time limit on an overloaded host.
      failures += 1;
      if (failures < failuresMax) continue;
      const cause = (error as Error).cause;
      return { ms, because: (cause instanceof Error ? cause : (error as Error)).message, clock: null };
    }
    const now = performance.now();
    ms.push(now - sentAt);
    if (before !== null && before.second < second) {
      const found = measurementOf(second, before.at, now);
      if (clock === null || found.errorMs < clock.errorMs) clock = found;
    }
    if (!Number.isNaN(second)) before = { second, at: sentAt };
    await pause(everyMs);
  }
  return { ms, because: ms.length === 0 ? "the request timed out" : "", clock };
}

/** The second began between `after` and `by`, by this host's monotonic clock. */
function measurementOf(second: number, after: number, by: number): ClockMeasurement {
  const at = (after + by) / 2;
  const localWallMs = Date.now() - (performance.now() - at);
  return { offsetMs: second - localWallMs, errorMs: (by - after) / 2, at, againstMonotonicMs: second - at };
}
