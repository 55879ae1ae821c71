/**
 * The arithmetic of the short deadline: a second, reversible limit on a fitted lease, after which a lossless failover may begin.
 *
 * SHORT-1. The holder's gate holds at the short deadline. It counts from the last renewal, extension or direct heartbeat that a
 *   majority has confirmed, as of when it was sent. Only the lease decides when the primary is killed.
 * SHORT-2. Each write of the lease states its short deadline, and no earlier order to the gate lasts beyond that. The holder obeys
 *   the shortest one that may be in the control store.
 * SHORT-3. An agent may vote once that time, plus drift, has passed since the last renewal that it saw and the last heartbeat that it
 *   acknowledged. As in LEASE-1, the holder has started to count earlier.
 * SHORT-4. A silence of the holder's host or its links lengthens the deadline, by the factors that fit a lease (FIT-1). So does a stall
 *   of its agent or edge, which looks the same from inside. A wait for a CPU does not: the kernel still accepts the other agents'
 *   connections then, so they would not have voted (EARLY-1).
 */
import { type LeaseProfile, leaseProfiles, shortDeadlineMinMs } from "../model/profile.ts";
import { shortDeadlineOf } from "../model/record.ts";
import { type InstantMs, NEVER, type SpanMs } from "../model/time.ts";
import { type Delays, delayToOutlastMs } from "./fit.ts";
import type { ObservedLease } from "./lease.ts";

/** Five in a row may be lost. */
export const directHeartbeatEveryMs: SpanMs = 200;
/** Time for the gate's timers to stop TCP routes. The shortest lease leaves the fencer as much. */
const closeWithinMs: SpanMs = 100;

/** SHORT-2. It is part of the stamp, because an older version would copy a field into its writes without obeying it. */
export function withShortDeadline(stamp: string, deadlineMs: SpanMs | undefined): string {
  return deadlineMs === undefined ? stamp : `${stamp}/${Math.ceil(deadlineMs)}`;
}

/** SHORT-3. The instant after which an observer may vote, or `NEVER` if the lease has no short deadline. */
export function earlyVoteAt(
  seen: ObservedLease,
  acknowledgedAt: InstantMs | undefined,
  profile: LeaseProfile,
): InstantMs {
  const deadlineMs = shortDeadlineOf(seen.record);
  if (deadlineMs === undefined || profile.name !== "fitted") return NEVER;
  const from = Math.max(seen.sentBy ?? seen.seenAt, acknowledgedAt ?? Number.NEGATIVE_INFINITY);
  return from + deadlineMs * (1 + profile.maxClockDriftRatio) + closeWithinMs;
}

/**
 * The length for these silences (SHORT-4). What the shortest deadline would not outlast counts twice, so that it grows as fast as a
 * fitted lease. It is never later than the freeze, at which the gate holds anyway.
 */
export function fitShortDeadline(silences: Delays): SpanMs {
  const excessMs = Math.max(0, directHeartbeatEveryMs + delayToOutlastMs(silences) - shortDeadlineMinMs);
  return Math.min(leaseProfiles.fitted.freezeMs, Math.ceil(shortDeadlineMinMs + 2 * excessMs));
}
