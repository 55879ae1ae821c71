/** Predicts whether a switchover would break a session, so that it can wait for the session or name it. */
import type { SessionRisk } from "../../../core/model/session.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { Stay } from "../../../core/sql/move.ts";
import { setOf } from "../text/functions.ts";

export interface SessionFacts {
  /** Whether a transaction or request is in progress. */
  readonly isBusy: boolean;
  /** The time since its current or last transaction began. */
  readonly sinceStartMs: SpanMs;
  /** Whether that transaction uses one of `longCommands`. */
  readonly hasLongCommand: boolean;
  readonly isDraining: boolean;
  /** Why the session cannot move even when it is idle, and for how long that has been known; null if it can. */
  readonly pinned: (Omit<Stay, "kind"> & { readonly forMs: SpanMs }) | null;
  readonly isReplication: boolean;
}

/** These count as work from their first moment. */
export const longCommands = setOf("create alter reindex vacuum");
/** State that migrations, imports and exports keep only while they run. */
const jobState = setOf("temporary cursor lock unlogged");
/** A drain waits a second, so a transaction that has taken this long may well outlast it. */
const longAfterMs: SpanMs = 1000;
/** A transaction that is open for longer is taken to be a leader's lock, or forgotten. */
const transactionMaxMs: SpanMs = 6 * 3_600_000;
/** Likewise for session state between transactions, if it is older than this or its session pauses for longer. */
const jobStateMaxMs: SpanMs = 600_000;
const jobPauseMaxMs: SpanMs = 10_000;

export function riskOf({
  isBusy,
  sinceStartMs,
  hasLongCommand,
  isDraining,
  pinned,
  isReplication,
}: SessionFacts): SessionRisk | null {
  if (isReplication) return { because: "it is a replication connection", isWork: false };
  if (isBusy && (isDraining || hasLongCommand || longAfterMs <= sinceStartMs)) {
    const work = hasLongCommand ? "a schema change or maintenance" : "a transaction or statement";
    return { because: `${work} is in progress`, isWork: sinceStartMs < transactionMaxMs };
  }
  if (pinned === null) return null;
  const { because, what = "", forMs } = pinned;
  return { because, isWork: jobState.has(what) && forMs < jobStateMaxMs && sinceStartMs < jobPauseMaxMs };
}
