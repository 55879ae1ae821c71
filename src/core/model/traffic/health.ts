/** What a passed health check is, for agents, edges and HAProxy alike. The defaults are those of a Kubernetes probe. */
import type { SpanMs } from "../time.ts";

/** For a service without `checks.timeout`. */
export const healthTimeoutMs: SpanMs = 1000;

/** A redirect passes, and is not followed. */
export function isHealthyStatus(status: number): boolean {
  return 200 <= status && status < 400;
}
