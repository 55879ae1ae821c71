/** Classifies the errors of an agent's failed queries and connections to its server. */
import { until } from "../../until.ts";
import { isAlive, type TreeProcess } from "./process-tree.ts";

/**
 * Whether the server responded but rejected the agent, for example because all connections are in use (53300). Killing it as
 * hung would cause an outage, and the next primary would respond the same way. Excludes data corruption, disk failure and
 * shutdown.
 */
export function isRejectedByServer(error: unknown): boolean {
  const code = codeOf(error);
  return code === "53300" || /^([0-4]\w{4}|5[45]\w{3}|P0\w{3})$/.test(code);
}

/** Whether the data directory's owner or mode denies the server access. A session whose files are already open would not notice. */
export function isDataDirectoryDenied(error: unknown): boolean {
  return codeOf(error) === "42501" && (error as { routine?: unknown }).routine === "pg_stat_file";
}

/** Whether the session's role was dropped. If the role has been recreated, only a new session has its privileges. */
export function hasLostPrivileges(error: unknown): boolean {
  return codeOf(error) === "42501" && !isDataDirectoryDenied(error);
}

/** Whether the connection was closed or refused without a reason from the server. This is the first sign of a killed server. */
export function isConnectionLost(error: unknown): boolean {
  return (
    ["ECONNRESET", "EPIPE", "ECONNREFUSED", "57P01"].includes(codeOf(error)) ||
    messageOf(error).startsWith("Connection terminated")
  );
}

/** `status` comes from postmaster.pid. 57P03 is cannot_connect_now. A server without a socket is still starting. */
export function isStarting(error: unknown, status: string): boolean {
  return codeOf(error) === "57P03" || status === "starting" || (status === "" && isNotListening(error));
}

/** Whether no process listens on the server's socket. */
export function isNotListening(error: unknown): boolean {
  return ["ENOENT", "ECONNREFUSED"].includes(codeOf(error));
}

/**
 * Whether the postmaster is gone within 50 ms. A killed process exists for some milliseconds, until its memory is released; the
 * next inspection would be 100 ms later.
 */
export async function exitsSoon(postmaster: TreeProcess): Promise<boolean> {
  const isGone = () => (isAlive(postmaster) ? undefined : true);
  await until(isGone, 1, AbortSignal.timeout(50)).catch(() => undefined);
  return !isAlive(postmaster);
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

function codeOf(error: unknown): string {
  return String((error as { code?: unknown }).code);
}
