/**
 * The length of a fitted lease: the shortest that would have meant no false alarm in the last days, with a margin.
 *
 * FIT-1. A renewal that is late costs writes when it arrives after the freeze. So between a renewal that is due and the freeze there is four
 *     times the longest delay of the last three days in which this agent ran: its own, and that of the control store. Of this hour and the
 *     one before it is six times the longest.
 * FIT-2. A delay counts at once, but for those of an agent's first ten seconds. It is forgotten when the hour in which it happened is three
 *     days old.
 * FIT-3. Without ten minutes of measurements the lease is as long as that of `balanced`, and it is never longer. For the rest of the
 *     first hour it is at least `shortestEarlyMs`.
 * FIT-4. It is never shorter than `fittedLeaseMinMs`, however punctual the host was: a first long stall shows itself by nothing.
 */
import { describeSpan } from "../model/primitives/describe.ts";
import { fittedLeaseMinMs, leaseProfiles, profileForLease } from "../model/profile.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";

/** What an agent was late by. Hours count while it runs, so no wall clock is needed. */
export interface Delays {
  /** The longest of each whole hour, oldest first. */
  readonly hours: readonly SpanMs[];
  /** The longest of the hour that began at `since`. */
  readonly longestMs: SpanMs;
  readonly since: InstantMs;
}

/** As it is kept from one start of an agent to the next. */
export interface StoredDelays extends Omit<Delays, "since"> {
  /** Age of the hour that has begun. */
  readonly ranMs: SpanMs;
}

export interface FittedLeaseDuration {
  readonly leaseMs: SpanMs;
  readonly because: string;
}

const hourMs: SpanMs = 3_600_000;
const warmUpMs: SpanMs = 600_000;
/** A promotion between distant regions adds about 1.3 s, so writes can resume within 4 s. */
const shortestEarlyMs: SpanMs = 2600;
const hoursKept = 72;
/** More: a shorter delay lengthens the lease. */
const margin = 4;
/** A host that gets busy is late by little before it is late by much. */
const marginLately = 6;

export function delaysFrom(kept: StoredDelays | undefined, at: InstantMs): Delays {
  if (kept === undefined) return { hours: [], longestMs: 0, since: at };
  return { hours: kept.hours, longestMs: kept.longestMs, since: at - kept.ranMs };
}

export function toStoredDelays({ hours, longestMs, since }: Delays, at: InstantMs): StoredDelays {
  return { hours, longestMs, ranMs: Math.min(at - since, hourMs) };
}

/** The same value while nothing changes. */
export function withDelay(delays: Delays, at: InstantMs, delayMs: SpanMs): Delays {
  if (delays.since + hourMs <= at)
    return { hours: [...delays.hours, delays.longestMs].slice(-hoursKept), longestMs: delayMs, since: at };
  return delays.longestMs < delayMs ? { ...delays, longestMs: delayMs } : delays;
}

export function fitLeaseDuration({ hours, longestMs, since }: Delays, at: InstantMs): FittedLeaseDuration {
  const { fast, balanced, fitted } = leaseProfiles;
  if (hours.length === 0 && at < since + warmUpMs)
    return { leaseMs: fitted.leaseMs, because: "the agent has not measured delays for ten minutes yet" };
  const worstMs = Math.max(longestMs, ...hours);
  const latelyMs = Math.max(longestMs, hours.at(-1) ?? 0);
  const shortest = fast.freezeMs - fast.renewMs;
  // The longest where `balanced` would have just enough, although this one renews more often.
  const longest = balanced.freezeMs - balanced.renewMs;
  const neededMs = Math.max(margin * worstMs, marginLately * latelyMs);
  const share = Math.max(0, neededMs - shortest) / (longest - shortest);
  const { leaseMs } = profileForLease(fast.leaseMs + share * (fitted.leaseMs - fast.leaseMs));
  if (hours.length === 0)
    return {
      leaseMs: Math.max(shortestEarlyMs, Math.ceil(leaseMs)),
      because: `no renewal was late by more than ${describeSpan(Math.ceil(longestMs))} so far in the first hour`,
    };
  const isLately = margin * worstMs < marginLately * latelyMs;
  const ran = isLately ? Math.min(hours.length, 2) : hours.length;
  return {
    leaseMs: Math.max(fittedLeaseMinMs, Math.ceil(leaseMs)),
    because: `no renewal was late by more than ${describeSpan(Math.ceil(isLately ? latelyMs : worstMs))} in the last ${ran < 24 ? `${ran} h` : `${Math.floor(ran / 24)} d`}`,
  };
}
