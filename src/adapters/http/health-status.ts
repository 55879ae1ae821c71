/** Explains the status of a failed health check. */
import { isHealthyStatus } from "../../core/model/traffic/health.ts";

/** Returns an empty string for a healthy status. `host`: the header Host that the check sent. */
export function statusProblem(status: number | undefined, host: string): string {
  return isHealthyStatus(status ?? 0)
    ? ""
    : `status ${status}, expected 200 to 399${likelyFix(status, host)}`;
}

/** Advice for statuses that frameworks return although the service is healthy. */
function likelyFix(status: number | undefined, host: string): string {
  if (status === 404) return " (name the service's health path in healthPath of its endpoints)";
  if (status === 401) return " (health checks do not log in, so exempt this path)";
  if (status === 400 || status === 403 || status === 421)
    return ` (if the service checks the header Host, let it accept ${host})`;
  return "";
}
