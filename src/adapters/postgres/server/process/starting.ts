/** Starts a server and waits until it accepts connections, for as long as its recovery makes progress. */

import type { ChildProcess } from "node:child_process";
import type { MemberName } from "../../../../core/model/id.ts";
import { StallDetector } from "../../../../host/stall.ts";
import { DatabaseError } from "../../database-error.ts";
import { until } from "../../until.ts";
import { statusOf } from "./activity.ts";
import { findPostmaster, type LaunchOptions, launch, readLogTail, treePathsOf } from "./postmaster.ts";
import { findTree, isStopped, titleOf } from "./process-tree.ts";
import type { ServerProgress } from "./progress.ts";

/**
 * How long a start may make no progress in recovery. Then it lacks WAL that will not arrive. A standby without an upstream gets
 * less time.
 */
const stallTimeoutMs = { normal: 60_000, withoutUpstream: 10_000 } as const;
/**
 * A standby has its data but accepts no connections. Either a transaction with more than 64 savepoints was open at the end of its
 * WAL, and only later WAL could show how it ended (procarray.c). Or the standby was rewound, and its upstream is gone.
 */
export class RecoveryStuck extends DatabaseError {
  constructor(member: MemberName) {
    super(
      "HOLDFAST_PG_START",
      `PostgreSQL of ${member} cannot finish its recovery and accepts no connections: it lacks WAL that does not arrive`,
      { retryable: true },
    );
  }
}

export type StartMode = keyof typeof stallTimeoutMs;

export interface StartOptions extends LaunchOptions {
  readonly member: MemberName;
  readonly mode: StartMode;
  readonly progress: ServerProgress;
  /** Called once the postmaster is spawned. */
  readonly onLaunched: (child: ChildProcess) => void;
}

/** Resolves with false if the server runs but cannot finish recovery. Throws HOLDFAST_PG_START if it exits. */
export async function startUntilReady(start: StartOptions, signal: AbortSignal): Promise<boolean> {
  const { dataDir, logFile, member, port } = start;
  const { child, logFrom } = launch(start);
  const recovery = watchRecovery(dataDir, start.progress, start.mode);
  start.onLaunched(child);
  const isReady = () => statusOf(dataDir) === "ready";
  await until(
    () => {
      if (child.exitCode !== null || child.signalCode !== null || child.pid === undefined) {
        const tail = readLogTail(logFile, logFrom);
        const isPortInUse =
          /Address already in use|already running on port|could not create listen socket/.test(tail);
        const advice = isPortInUse
          ? `; port ${port} is taken: stop the program that listens there, or give the member another port`
          : "";
        throw new DatabaseError(
          "HOLDFAST_PG_START",
          `PostgreSQL of ${member} did not start (${child.signalCode ?? `exit ${child.exitCode}`}): ${tail || `see ${logFile}`}${advice}`,
          { retryable: true },
        );
      }
      return isReady() || recovery.isStalled() || undefined;
    },
    3,
    signal,
  );
  return isReady();
}

/** Waits for a server that an earlier operation or agent has launched. Resolves with false if it exits or cannot finish recovery. */
export async function awaitStart(
  dataDir: string,
  progress: ServerProgress,
  signal: AbortSignal,
): Promise<boolean> {
  const isStarting = () => ["", "starting"].includes(statusOf(dataDir));
  const recovery = watchRecovery(dataDir, progress, "withoutUpstream");
  await until(
    () => !isStarting() || !findPostmaster(dataDir) || recovery.isStalled() || undefined,
    20,
    signal,
  );
  return !isStarting();
}

/** Recovery is stuck only if it waits for WAL. A process that waits for the disk, or is suspended, may still have enough. */
function watchRecovery(dataDir: string, progress: ServerProgress, mode: StartMode): StallDetector {
  let blockedSamples = 0;
  return new StallDetector(stallTimeoutMs[mode], () => {
    const titles = findTree(treePathsOf(dataDir)).map(({ pid }) => (isStopped(pid) ? "" : titleOf(pid)));
    if (!titles.some((title) => /startup (recovering|waiting for)/.test(title))) blockedSamples += 1;
    const received = titles.find((title) => title.includes("walreceiver streaming"));
    return `${blockedSamples} ${received} ${progress.read()}`;
  });
}
