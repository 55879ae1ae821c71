/** Computes all time limits of an agent from its lease profile. Limits of work that grows with the data count from its last progress (TIMELIMIT-1). */
import { type LeaseProfile, profileForLease } from "../model/profile.ts";
import type { SpanMs } from "../model/time.ts";

export interface Timing {
  /** Timeout of one control store call. Two attempts fit between the last renewal and the freeze. */
  readonly storeTimeoutMs: SpanMs;
  /** The control store counts as unreachable after this long without a response. */
  readonly storeLostMs: SpanMs;
  /** A holder requests an extension this long after its last renewal, and then every `extensionIntervalMs` (LEASE-6). */
  readonly extensionAfterMs: SpanMs;
  readonly extensionIntervalMs: SpanMs;
  /** Pause between two heartbeats, in which agents write their record. */
  readonly heartbeatMs: SpanMs;
  /** A vote waits at most this long for the seal that started with it. */
  readonly reportSealWithinMs: SpanMs;
  /** A heartbeat reports within this time that the data planes have a new routing table. */
  readonly reportAppliedWithinMs: SpanMs;
  /** An agent without a heartbeat for this long counts as silent. */
  readonly silentMs: SpanMs;
  /** The gate closes a region's sessions after this long without a heartbeat from its agent, if its edges are silent too. */
  readonly lostMs: SpanMs;
  /** A hung primary, whose processes exist but do not respond, is killed after this time. */
  readonly hungMs: SpanMs;
  /** A claim whose promotion makes no progress for this long is abandoned (TRAP-3). */
  readonly promoteWithinMs: SpanMs;
  /** The promotion timeout for the first primary, which must be created, and has no clients yet. */
  readonly initializeWithinMs: SpanMs;
  /** The second-best candidate waits this long for the best one. */
  readonly candidateWaitMs: SpanMs;
  /** A stopped member that is probably not needed starts this long after a lease ends, if there is no claim by then. */
  readonly startStoppedAfterMs: SpanMs;
  /** A published standby that does not stream for this long is removed from the published set. */
  readonly redundancyWaitMs: SpanMs;
  /** A standby that has not streamed from a live primary for this long must rejoin. */
  readonly rejoinAfterMs: SpanMs;
  /** First pause after an operation failed; doubles up to `retryMaxMs`. */
  readonly retryMs: SpanMs;
  readonly retryMaxMs: SpanMs;
  /** Pause after an `end`, a `freeze` or a `thaw` failed; longer than an inspection takes, so that one gets through. */
  readonly fencingRetryMs: SpanMs;
  /** A planned change waits this long for edges to report that they hold, and then for sessions to finish. */
  readonly holdWithinMs: SpanMs;
  readonly drainWithinMs: SpanMs;
  readonly stopWithinMs: SpanMs;
  readonly endWithinMs: SpanMs;
  /** A primary whose shutdown makes no progress for this long counts as hung, and is killed. */
  readonly shutdownStallMs: SpanMs;
  readonly seedWithinMs: SpanMs;
  /** A `take-wal` fails after this long without progress. Meanwhile the member does nothing else, even if its primary returns. */
  readonly takeWalWithinMs: SpanMs;
  /** In a rolling restart each member must be back within this time of its last progress, or the others do not restart. */
  readonly restartWithinMs: SpanMs;
  /** In a rolling restart the primary hands over this long after the last standby is back. */
  readonly settledAfterMs: SpanMs;
  /** "holdfast release" must have shut down its cluster by then. */
  readonly releaseWithinMs: SpanMs;
}

export function timing(profile: LeaseProfile, storeTimeoutMs?: SpanMs): Timing {
  const { leaseMs, renewMs, freezeMs } = profile;
  return {
    // Two tries, the first sent one renewal after the last that succeeded: 1100 - 250 = 850 -> 425 in `fast`.
    storeTimeoutMs: storeTimeoutMs ?? (freezeMs - renewMs) / 2,
    storeLostMs: renewMs * 1.5,
    extensionAfterMs: renewMs * 1.5,
    extensionIntervalMs: renewMs / 2,
    heartbeatMs: renewMs,
    reportSealWithinMs: 30,
    reportAppliedWithinMs: 250,
    silentMs: leaseMs * 1.5,
    // Other clients wait for the row locks of a lost region, at most 10 s. The gate may learn of the loss one renewal later. 6 s are two
    // heartbeats of `cautious`.
    lostMs: Math.min(Math.max(leaseMs, 3000), 6000),
    // CPU starvation is more common than a real hang, and killing a primary that would have responded costs a failover.
    hungMs: 2 * leaseMs,
    promoteWithinMs: Math.max(3 * leaseMs, 5000),
    initializeWithinMs: 120_000,
    candidateWaitMs: renewMs * 2,
    // Regions 80 ms apart claim after 0.9 s.
    startStoppedAfterMs: Math.min(leaseMs, 1000),
    redundancyWaitMs: Math.max(leaseMs, 2000),
    rejoinAfterMs: Math.max(6 * leaseMs, 15_000),
    retryMs: 50,
    retryMaxMs: 5000,
    fencingRetryMs: 150,
    holdWithinMs: 150,
    drainWithinMs: 1000,
    stopWithinMs: 3000,
    endWithinMs: 2000,
    // A shutdown may wait 2 s for logical consumers and 3 s for standbys.
    shutdownStallMs: Math.max(3 * leaseMs, 7000),
    // Enough for terabytes over a slow link. A base backup that makes no progress fails earlier.
    seedWithinMs: 7 * 24 * 3_600_000,
    // A standby writes its memory to disk when it stops, and replays from its last checkpoint when it starts.
    restartWithinMs: 600_000,
    takeWalWithinMs: 10_000,
    releaseWithinMs: 60_000,
    settledAfterMs: 5000,
  };
}

/**
 * Timing for fitted leases. Failure detection follows the shortest current lease. Timeouts that would abandon a merely slow
 * primary or standby keep the values of the longest lease. `usualWriteMs` is this agent's latency to the store, if it is known.
 */
export function fittedTiming(profile: LeaseProfile, shortestMs: SpanMs, usualWriteMs?: SpanMs): Timing {
  const longest = timing(profile);
  const { storeTimeoutMs, storeLostMs, extensionAfterMs, extensionIntervalMs, heartbeatMs, candidateWaitMs } =
    timing(profileForLease(shortestMs));
  const usualMs = usualWriteMs ?? Number.POSITIVE_INFINITY;
  return {
    ...longest,
    // A write takes up to twice as long after the loss of an etcd member, and one endpoint gets two thirds of this time.
    storeTimeoutMs: Math.min(longest.storeTimeoutMs, Math.max(storeTimeoutMs, 3 * usualMs)),
    storeLostMs,
    // Otherwise a distant holder would ask for promises during every renewal.
    extensionAfterMs: Math.min(
      longest.extensionAfterMs,
      Math.max(extensionAfterMs, heartbeatMs + 1.5 * (usualWriteMs ?? 0)),
    ),
    extensionIntervalMs,
    heartbeatMs,
    candidateWaitMs,
  };
}
