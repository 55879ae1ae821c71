/** Defines when a health check passes, for agents, edges and HAProxy. The defaults are those of a Kubernetes probe. */
import type { SpanMs } from "../time.ts";

/** The health check timeout for a service without `checks.timeout`. */
export const healthTimeoutMs: SpanMs = 1000;

/**
 * Agents open a connection for each check, from every region, so a timeout that suits the nearest edge may be too short for them.
 * Without `checks`, the profile `cautious` keeps its released 3 s.
 */
export function agentTimeoutMs(declaredMs: SpanMs | undefined, isCautious: boolean): SpanMs {
  return Math.max(healthTimeoutMs, declaredMs ?? (isCautious ? 3000 : 0));
}

/** A redirect passes, and is not followed. */
export function isHealthyStatus(status: number): boolean {
  return 200 <= status && status < 400;
}
