/** Starts a server and waits until it accepts connections, for as long as its recovery makes progress. */

import type { ChildProcess } from "node:child_process";
import { join } from "node:path";
import type { MemberName } from "../../../../core/model/id.ts";
import type { SpanMs } from "../../../../core/model/time.ts";
import { textIn } from "../../../../host/files/best-effort.ts";
import { DatabaseError } from "../../database-error.ts";
import { until } from "../../until.ts";
import { type LaunchOptions, launch, readLogTail, treePathsOf } from "./postmaster.ts";
import { findTree, titleOf } from "./process-tree.ts";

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
  /** Called once the postmaster is spawned. */
  readonly onLaunched: (child: ChildProcess) => void;
}

/** Resolves with false if the server runs but cannot finish recovery. Throws HOLDFAST_PG_START if it exits. */
export async function startUntilReady(start: StartOptions, signal: AbortSignal): Promise<boolean> {
  const { dataDir, logFile, member, port } = start;
  const { child, logFrom } = launch(start);
  const recovery = new StallDetector(stallTimeoutMs[start.mode], () => recoveryPosition(dataDir));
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

/**
 * The recovery position in the titles of the server's processes. Returns an empty string if no process is recovering, or
 * one is waiting for the disk.
 */
function recoveryPosition(dataDir: string): string {
  return findTree(treePathsOf(dataDir))
    .map(({ pid }) => titleOf(pid))
    .filter((title) => /startup (recovering|waiting for)|walreceiver streaming/.test(title))
    .join();
}

/** The status line of postmaster.pid: `starting`, `ready`, `standby` or `stopping`; empty if it is not written yet. */
export function statusOf(dataDir: string): string {
  return textIn(join(dataDir, "postmaster.pid")).split("\n")[7]?.trim() ?? "";
}

/** Limits how often the position is read, because reading it is costly. */
const readEveryMs: SpanMs = 500;

/** Detects that a position has not moved within a timeout. */
export class StallDetector {
  readonly #timeoutMs: SpanMs;
  readonly #readPosition: () => string;
  #position = "";
  #since = performance.now();
  #nextReadAt = 0;

  /** `readPosition` returns the current position, or an empty string if it is unknown, which counts as progress. */
  constructor(timeoutMs: SpanMs, readPosition: () => string) {
    this.#timeoutMs = timeoutMs;
    this.#readPosition = readPosition;
  }

  isStalled(): boolean {
    const now = performance.now();
    if (now < this.#nextReadAt) return false;
    this.#nextReadAt = now + readEveryMs;
    const position = this.#readPosition();
    if (position === "" || position !== this.#position) {
      this.#position = position;
      this.#since = now;
    }
    return this.#timeoutMs < now - this.#since;
  }
}
