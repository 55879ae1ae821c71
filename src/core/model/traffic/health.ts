/** Defines when a health check passes, for agents, edges and HAProxy. The defaults are those of a Kubernetes probe. */
import type { SpanMs } from "../time.ts";

/** The health check timeout for a service without `checks.timeout`. */
export const healthTimeoutMs: SpanMs = 1000;

/**
 * The timeout without `checks.timeout`, once an instance has accepted a check and not responded in time. Three failures then take 13 s;
 * with HAProxy's defaults they take 10 to 12 s.
 */
export const busyTimeoutMs: SpanMs = 6000;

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
