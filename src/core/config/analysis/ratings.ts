/**
 * Judges from measurements which lease profile the store, the disks and the clocks of a host allow.
 *
 * A holder renews every `renewMs`, and freezes `freezeMs` after it sent the last successful renewal. In between it has two tries of
 * `(freezeMs - renewMs) / 2` each. With etcd, the first attempt of a try leaves time for a second one at another endpoint. All verdicts
 * follow from this arithmetic.
 */
import { describeSize, describeSpan } from "../../model/primitives/describe.ts";
import { etcdAttemptMs, type LeaseProfile, leaseProfiles, type ProfileName } from "../../model/profile.ts";
import type { SpanMs } from "../../model/time.ts";
import type { ControlStore } from "../../model/topology.ts";

export type Rating = "ok" | "warning" | "problem";

export interface Verdict {
  readonly fit: Rating;
  /** The values that would be fine, with their arithmetic. */
  readonly fits: string;
  /** Empty when there is nothing to do. */
  readonly advice: string;
}

/** One write may take this long before the holder gives it up, at one endpoint. */
export function attemptMs(profile: LeaseProfile, store: ControlStore["kind"]): SpanMs {
  const tryMs = (profile.freezeMs - profile.renewMs) / 2;
  return store === "etcd" ? etcdAttemptMs(tryMs) : tryMs;
}

/** Whether a renewal fits twice before the freeze at the measured 99th percentile. Half of the limit is left for worse days. */
export function rateCommit(profile: LeaseProfile, store: ControlStore["kind"], commitP99Ms: SpanMs): Verdict {
  const limitMs = attemptMs(profile, store);
  const fits = `99 % of writes take at most ${describeSpan(limitMs)}: profile ${profile.name} pauses writes ${describeSpan(profile.freezeMs - profile.renewMs)} after a missed renewal, which is enough for two attempts${store === "etcd" ? "; one etcd endpoint gets two thirds of each attempt's time" : ""}`;
  if (2 * commitP99Ms <= limitMs) return { fit: "ok", fits, advice: "" };
  if (commitP99Ms <= limitMs)
    return {
      fit: "warning",
      fits,
      advice: "the measurement is over half of the limit: a slowdown can pause writes",
    };
  const better = shortestFitting(store, commitP99Ms);
  return {
    fit: "problem",
    fits,
    advice: better
      ? `set leaseProfile: ${better}, or move the control store closer and to faster disks`
      : "no profile fits: move the control store closer and to faster disks",
  };
}

/**
 * The profile with the shortest outage that the store allows with half of the time in reserve, or null if
 * none fits.
 */
export function shortestFitting(store: ControlStore["kind"], commitP99Ms: SpanMs): ProfileName | null {
  const names = ["fast", "fitted", "cautious"] as const;
  return names.find((name) => 2 * commitP99Ms <= attemptMs(leaseProfiles[name], store)) ?? null;
}

/**
 * Whether writes continue while etcd elects a leader. That takes up to twice its election timeout, and then the renewal must still be
 * written. If it takes longer than until the freeze, writes wait. If it takes longer than until the stop, the primary needs promises of the
 * other regions (LEASE-6).
 */
export function rateElection(
  profile: LeaseProfile,
  electionTimeoutMs: SpanMs,
  commitP99Ms: SpanMs,
): Verdict & { readonly worstMs: SpanMs } {
  const worstMs = 2 * electionTimeoutMs + commitP99Ms;
  const room = profile.freezeMs - profile.renewMs;
  const most = Math.max(0, Math.floor((room - commitP99Ms) / 2));
  const fits = `an election timeout of at most ${describeSpan(most)}: two elections and one write must fit into the ${describeSpan(room)} before profile ${profile.name} pauses writes`;
  if (worstMs <= room) return { fit: "ok", fits, advice: "", worstMs };
  const held = worstMs <= profile.stopMs - profile.renewMs;
  return {
    fit: "warning",
    fits,
    worstMs,
    advice: held
      ? "the loss of etcd's leader may pause writes for a moment: shorten --election-timeout, or choose a longer lease profile"
      : "if etcd loses its leader, the primary depends on the other regions to extend its lease: shorten --election-timeout, or choose a longer lease profile",
  };
}

/** Elections without a fault mean that the heartbeat does not suit the links or the disks. */
export function rateElections(elections: number): Verdict {
  const fits = "no election: leader and raft term stay the same";
  if (elections === 0) return { fit: "ok", fits, advice: "" };
  return {
    fit: elections === 1 ? "warning" : "problem",
    fits,
    advice:
      "set --heartbeat-interval to the longest round trip between members and --election-timeout to ten times that, and check their disks",
  };
}

/** If the speed of clocks differs by more than the profile allows, an observer may claim before the holder has stopped. */
export function rateDrift(profile: LeaseProfile, ratio: number, errorRatio: number): Verdict {
  const limit = profile.maxClockDriftRatio;
  const fits = `clock speeds differ by less than ${percent(limit)}, the safety margin of a lease`;
  if (Math.abs(ratio) + errorRatio < limit) return { fit: "ok", fits, advice: "" };
  // The clocks may be fine, since the measurement is imprecise. A long link alone causes no warning.
  if (Math.abs(ratio) - errorRatio < limit)
    return {
      fit: Math.abs(ratio) < Math.max(limit, errorRatio) ? "ok" : "warning",
      fits,
      advice: "the measurement error is too large to determine clock drift: measure longer (--for 1m)",
    };
  return {
    fit: "problem",
    fits,
    advice:
      "check that host's clock source (dmesg | grep -i tsc) and time service, and whether the host is paused at times",
  };
}

/** No decision depends on the wall clock, but incident timelines use it. */
export function rateOffset(offsetMs: SpanMs, errorMs: SpanMs): Verdict {
  const fits = "clocks agree within 1 s: an offset affects incident timestamps, but no decision";
  if (Math.abs(offsetMs) - errorMs <= 1000) return { fit: "ok", fits, advice: "" };
  return { fit: "warning", fits, advice: "run a time service (chrony) on both hosts" };
}

/** etcd, hardware guide: 99 of 100 fsyncs below 10 ms. PostgreSQL waits for one at each commit, on two hosts. */
export function rateFsync(p99Ms: SpanMs): Verdict {
  const fits =
    "99 % of flushes take at most 10 ms: each commit waits for a flush on the primary and one on a standby";
  if (p99Ms <= 10) return { fit: "ok", fits, advice: "" };
  return {
    fit: p99Ms <= 100 ? "warning" : "problem",
    fits,
    advice:
      "check what else writes to this disk (iostat -x 1); use a separate SSD with power-loss protection",
  };
}

/** An agent inspects PostgreSQL every 100 ms. After a longer pause it assumes that it was stopped itself. */
export function rateLoopDelay(profile: LeaseProfile, p99Ms: SpanMs): Verdict {
  const fits = "99 % of delays are at most 50 ms: agents check every 100 ms";
  if (p99Ms <= 50) return { fit: "ok", fits, advice: "" };
  return {
    fit: p99Ms <= profile.renewMs ? "warning" : "problem",
    fits,
    advice:
      "this host lacks CPU time: give agent, fencer and edge more weight (CPUWeight=), or move other programs away",
  };
}

/** A promise of another region (LEASE-6) must arrive within one try. */
export function ratePeer(profile: LeaseProfile, p99Ms: SpanMs): Verdict {
  const limitMs = (profile.freezeMs - profile.renewMs) / 2;
  const fits = `at most ${describeSpan(limitMs)}, the time limit of a request to another region`;
  if (2 * p99Ms <= limitMs) return { fit: "ok", fits, advice: "" };
  if (p99Ms <= limitMs) return { fit: "warning", fits, advice: "the measurement is over half of the limit" };
  return { fit: "problem", fits, advice: "check the link to that region, or choose a longer lease profile" };
}

/** `needed` is the peak rate that standbys must receive, in bytes per second. */
export function rateBandwidth(perSecond: number, needed: number): Verdict {
  const fits = `twice the ${rate(needed)} of changes that were written at peak load, so that a disconnected standby can catch up`;
  if (2 * needed <= perSecond) return { fit: "ok", fits, advice: "" };
  return {
    fit: needed <= perSecond ? "warning" : "problem",
    fits,
    advice: "use a faster link, or run no database member in this region",
  };
}

/** `bytes` is the size of the data that the host will store. */
export function rateSpace(freeBytes: number, bytes: number): Verdict {
  const fits = `twice the ${describeSize(bytes)} of data, for its growth and its WAL`;
  if (2 * bytes <= freeBytes) return { fit: "ok", fits, advice: "" };
  return { fit: 1.2 * bytes <= freeBytes ? "warning" : "problem", fits, advice: "mount a larger disk there" };
}

/** `others` is the core count of a host that already serves. */
export function rateCores(cores: number, others: number): Verdict {
  const fits = `as many cores as the inviting host, ${others}: after its loss this one may have to handle the same load`;
  if (others <= cores) return { fit: "ok", fits, advice: "" };
  return {
    fit: "warning",
    fits,
    advice: "use a larger host, or let services degrade (docs/guide/overload.md)",
  };
}

export const rate = (perSecond: number) => `${Number((perSecond / 1e6).toPrecision(3))} MB/s`;

function percent(share: number): string {
  return `${Number((share * 100).toPrecision(3))} %`;
}
