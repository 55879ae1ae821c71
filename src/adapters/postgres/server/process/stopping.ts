/** Shuts a server down cleanly, without waiting for processes that only refuse connections. */

import type { SpanMs } from "../../../../core/model/time.ts";
import { signalTo } from "../../../../host/signal.ts";
import { until } from "../../until.ts";
import { readControlFile } from "../hot-standby-limits.ts";
import { findPostmaster, treePathsOf } from "./postmaster.ts";
import { canRun, findTree, titleOf } from "./process-tree.ts";

/**
 * How long a shutdown waits for the user's archiver, which PostgreSQL lets finish all pending WAL before it exits. The next
 * primary archives the rest.
 */
const archiverTimeoutMs: SpanMs = 1000;

/**
 * PostgreSQL waits without limit for a logical consumer to confirm the last change, and for a standby to receive it. Both continue from
 * the next primary, so clients wait no longer than this for them.
 */
const consumersTimeoutMs: SpanMs = 2000;
const standbysTimeoutMs: SpanMs = 3000;

/** Fast shutdown; resolves when the data directory is cleanly shut down. The caller must kill the remaining processes. */
export async function shutDownServer(dataDir: string, signal: AbortSignal): Promise<void> {
  const postmaster = findPostmaster(dataDir);
  if (postmaster === null) return;
  process.kill(postmaster.pid, "SIGINT");
  // From now on the postmaster starts only processes that refuse connections.
  let remaining = findTree(treePathsOf(dataDir)).filter(({ pid }) => pid !== postmaster.pid);
  let disconnectAt = performance.now() + consumersTimeoutMs;
  let shutDownAt = Number.POSITIVE_INFINITY;
  const isFinished = () => {
    if (!canRun(postmaster)) return true;
    const now = performance.now();
    if (disconnectAt < now) {
      disconnectAt = now + 100;
      remaining = remaining.filter(canRun);
      for (const { pid } of remaining) if (isConsumerWalSender(pid)) signalTo(pid, "SIGTERM");
    }
    // Reading every backend's state in each poll would take a core from the backends that exit.
    if (!isCleanlyShutDown(dataDir)) return undefined;
    remaining = remaining.filter(canRun);
    shutDownAt = Math.min(shutDownAt, now);
    const timeoutMs = remaining.some(({ pid }) => mayBeWalSender(pid))
      ? standbysTimeoutMs
      : archiverTimeoutMs;
    return remaining.length === 0 || shutDownAt + timeoutMs < now || undefined;
  };
  // The postmaster itself would wait for each connection that still arrives.
  await until(isFinished, 1, signal);
}

/** Whether pg_control records a clean shutdown. Standbys may still be receiving the last record. */
function isCleanlyShutDown(dataDir: string): boolean {
  const state = readControlFile(dataDir)?.state;
  return state === "shut down" || state === "shut down in recovery";
}

/** Whether the process may be a WAL sender, judging by its title. After the shutdown checkpoint, all others wait for the archiver. */
function mayBeWalSender(pid: number): boolean {
  const title = titleOf(pid);
  return title === "" || title.includes(" walsender ");
}

/** Standbys log in as `replicator`. */
function isConsumerWalSender(pid: number): boolean {
  return /: walsender (?!replicator )/.test(titleOf(pid));
}
