/** Lease profiles: how long the right to write lasts, and when its holder freezes and stops before it ends. */
import type { SpanMs } from "./time.ts";

export type ProfileName = "fitted" | "fast" | "balanced" | "cautious";

/**
 * The timing of a lease, with `renewMs < freezeMs < stopMs < leaseMs`. A longer lease means fewer needless failovers, but
 * longer outages.
 */
export interface LeaseProfile {
  readonly name: ProfileName;
  /** Observers may claim when they have seen no renewal for longer than this (LEASE-1). */
  readonly leaseMs: SpanMs;
  /** The holder renews this often. */
  readonly renewMs: SpanMs;
  /** Writes are frozen this long after the last confirmed renewal was sent (LEASE-5). This is reversible. */
  readonly freezeMs: SpanMs;
  /** The fencer kills the member this long after that renewal was sent (LEASE-5). */
  readonly stopMs: SpanMs;
  /** The tolerated drift between two monotonic clocks (SAFE-7): observers wait `leaseMs * (1 + this)`. */
  readonly maxClockDriftRatio: number;
}

/** 1 % is 500 times the drift of a quartz clock (20 ppm). SAFE-7 needs this margin, which costs 15 ms of a 1.5 s lease. */
const maxClockDriftRatio = 0.01;

const fast = { leaseMs: 1500, renewMs: 250, freezeMs: 1100, stopMs: 1400, maxClockDriftRatio };
const balanced = { leaseMs: 5000, renewMs: 1000, freezeMs: 3500, stopMs: 4800, maxClockDriftRatio };

/** The longest fitted lease. It renews earlier than `balanced`, so that fewer leases expire while the store is slow. */
const longestFittedProfile = { ...balanced, renewMs: 700 };

export const leaseProfiles: Readonly<Record<ProfileName, LeaseProfile>> = {
  /** The actual length is between `fittedLeaseMinMs` and this one (FIT-1 in `lease/fit.ts`). */
  fitted: { name: "fitted", ...longestFittedProfile },
  fast: { name: "fast", ...fast },
  balanced: { name: "balanced", ...balanced },
  cautious: {
    name: "cautious",
    leaseMs: 15000,
    renewMs: 3000,
    freezeMs: 10000,
    stopMs: 14500,
    maxClockDriftRatio,
  },
};

/** The minimum length of a fitted lease (FIT-4 in `lease/fit.ts`). The profile `fast` is shorter. */
export const fittedLeaseMinMs: SpanMs = 1900;

/** The minimum of a fitted lease's short deadline (`lease/short-deadline.ts`). It outlasts a silence of one second. */
export const shortDeadlineMinMs: SpanMs = 1200;

/** The minimum length of a lease whose agent stops. A restart takes a second or two, and several on a busy host. */
export const restartLeaseMs: SpanMs = 10_000;

/** The timing of a fitted lease of this length, interpolated between `fast` and the longest fitted lease. */
export function profileForLease(leaseMs: SpanMs): LeaseProfile {
  const share = Math.min(
    1,
    Math.max(0, (leaseMs - fast.leaseMs) / (longestFittedProfile.leaseMs - fast.leaseMs)),
  );
  const between = (span: "leaseMs" | "renewMs" | "freezeMs" | "stopMs") =>
    fast[span] + share * (longestFittedProfile[span] - fast[span]);
  return {
    name: "fitted",
    leaseMs: between("leaseMs"),
    renewMs: between("renewMs"),
    freezeMs: between("freezeMs"),
    stopMs: between("stopMs"),
    maxClockDriftRatio,
  };
}

/**
 * The part of a call's timeout that one etcd endpoint gets, leaving a third for another endpoint. In `fast` that is 276 ms,
 * of which members 80 ms apart need about 200 ms to commit. The minimum allows for noticing an election among nearby members.
 */
export function etcdAttemptMs(tryMs: SpanMs): SpanMs {
  return Math.max(150, Math.floor(tryMs * 0.65));
}

/** The interval between an agent's inspections of PostgreSQL, which bounds the time to detect a crash. */
export const inspectEveryMs: SpanMs = 100;
