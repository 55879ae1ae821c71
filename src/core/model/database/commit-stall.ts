/** Recognizes that commits would wait for seconds, because the synchronous standbys are far behind or confirm nothing. */
import type { InstantMs, SpanMs } from "../time.ts";
import type { Lsn } from "./lsn.ts";

export interface WalProgress {
  readonly at: InstantMs;
  /** The end of the WAL that the primary has flushed. */
  readonly flushed: Lsn;
  /** The end of the WAL that enough standbys have confirmed for a commit. */
  readonly confirmed: Lsn;
}

export interface CommitStall extends WalProgress {
  readonly isStalled: boolean;
}

/** Longer than a round trip between continents, and shorter than the pause between two inspections of a calm member. */
const windowMs: SpanMs = 450;
/** The expected wait of a commit at which a stall begins, and below which it is over. */
const waitMs = { begins: 3000, ends: 1000 };

export function trackCommitStall(before: CommitStall | null, now: WalProgress): CommitStall {
  if (before === null || before.flushed <= now.confirmed) return { ...now, isStalled: false };
  const elapsedMs = now.at - before.at;
  if (elapsedMs < windowMs) return before;
  const bytesPerMs = (now.confirmed - before.confirmed) / elapsedMs;
  const limitMs = before.isStalled ? waitMs.ends : waitMs.begins;
  return { ...now, isStalled: bytesPerMs * limitMs < now.flushed - now.confirmed };
}
