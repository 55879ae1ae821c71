/**
 * The arithmetic of the lease: which member may write, and until when.
 *
 * LEASE-1. A lease ends for its holder before it ends for anybody else: the holder counts from before it *sent* a renewal, an observer from
 *     when it *received* it. Both use monotonic clocks, and allow for clocks that run apart by `maxClockDriftRatio`. Inequalities are strict.
 * LEASE-2. A missing record does not mean an expired lease. An agent that has just started observes one full lease first.
 * LEASE-3. A claim is a compare-and-swap to a higher epoch on exactly the revision that was observed.
 * LEASE-4. `vacant` means that the holder has fenced its member and confirmed it; others may claim at once.
 * LEASE-5. The holder first freezes writes (reversible) and then stops the member (final), both before the lease ends for any observer.
 * LEASE-6. While the control store is down, the holder continues as long as a majority of agents promises to wait.
 * LEASE-7. Two guards back the agent up, each with its own clock: the fencer, and the gate in front of the member.
 * LEASE-8. Agents may have different lease profiles while a new topology is on its way. Each write of the lease names the length that its
 *     holder relies on, and observers wait for the longer of that and their own. A holder that has just started names the longer of
 *     its own and the one before, until its guards have no deadline from before its start.
 * LEASE-9. A fitted lease may change its length with each write, while writes go on. A write names at least what was left of the last one
 *     that stands, so no guard has a deadline beyond it.
 * LEASE-10. A stamp includes its writer's uptime. Two writes of one process then show how long after the
 *     first the second was sent. An observer counts from no later than that long after it received the first, so a last renewal that etcd
 *     delivers late does not delay the failover. The first was received after it was sent, so the holder still starts to count earlier.
 * LEASE-11. An agent that stops states a longer lease, and postpones its guards by the difference. So a restart does not race
 *     against the fencer. Extensions keep their usual length, because a promise may come from an agent that has not seen that write.
 *
 * Why LEASE-1 is enough: a renewal is sent before it is received, so the holder starts to count before any observer does. The
 * holder is fenced after `stopMs` of its clock, and `stopMs < leaseMs`. An observer waits `leaseMs * (1 + drift)` of its own
 * clock. So the fence comes first, even if the speeds of the clocks differ by `drift`.
 */
import type { Revision } from "../model/id.ts";
import { type LeaseProfile, profileForLease } from "../model/profile.ts";
import type { LeaseRecord } from "../model/record.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";

/** A lease record as one agent knows it. */
export interface ObservedLease {
  readonly record: LeaseRecord;
  readonly revision: Revision;
  /** When this agent received the revision, by its monotonic clock (LEASE-1). */
  readonly seenAt: InstantMs;
  /** LEASE-10. The latest instant at which it can have been sent. Defaults to `seenAt`. */
  readonly sentBy?: InstantMs;
}

/** The instant after which an observer may consider the lease expired. */
export function expiresAt(seen: ObservedLease, profile: LeaseProfile): InstantMs {
  return (seen.sentBy ?? seen.seenAt) + observedLeaseMs(seen.record, effectiveProfile(seen.record, profile));
}

/** The uptime is not a field of its own, because an older version would copy that into its writes. */
export function writeStampOf(boot: string, write: number, uptimeMs: SpanMs | null): string {
  return uptimeMs === null ? `${boot}/${write}` : `${boot}/${write}/${Math.floor(uptimeMs)}`;
}

/** LEASE-10. `seen`, with what the previous revision says about when it was sent. */
export function withSendTime(
  seen: ObservedLease,
  before: ObservedLease | null,
  profile: LeaseProfile,
): ObservedLease {
  if (!before) return seen;
  const [boot, , uptimeMs] = seen.record.stamp.split("/");
  const [bootBefore, , uptimeBeforeMs] = before.record.stamp.split("/");
  const laterMs = boot === bootBefore ? Number(uptimeMs) - Number(uptimeBeforeMs) : Number.NaN;
  // Bounds add up only within a short backlog. Otherwise one jump of the writer's clock would shorten all later leases.
  const bound = before.sentBy ?? before.seenAt;
  const isShort = seen.seenAt - bound < 2 * effectiveProfile(before.record, profile).leaseMs;
  const from = isShort && seen.seenAt - before.seenAt < laterMs / 2 ? bound : before.seenAt;
  // Rounding may hide a millisecond.
  const sentBy = from + (laterMs + 1) * (1 + profile.maxClockDriftRatio);
  return 0 < laterMs && sentBy < seen.seenAt ? { ...seen, sentBy } : seen;
}

/** The profile by which this lease is held and observed: a fitted one follows the length that the record names. */
export function effectiveProfile(
  record: Pick<LeaseRecord, "leaseMs"> | undefined,
  profile: LeaseProfile,
): LeaseProfile {
  return profile.name === "fitted" && record?.leaseMs !== undefined
    ? profileForLease(record.leaseMs)
    : profile;
}

/**
 * How long an observer waits after a renewal, with an allowance for clocks that run apart (LEASE-1, LEASE-8). With the profile of the topology
 * and not the one in force: for any length that a fitted lease may have had.
 */
export function observedLeaseMs(
  { leaseMs = 0 }: Pick<LeaseRecord, "leaseMs">,
  profile: LeaseProfile,
): SpanMs {
  return Math.max(profile.leaseMs, leaseMs) * (1 + profile.maxClockDriftRatio);
}

/**
 * The duration that a lease write states (LEASE-8). `before`: the current record. `runsForMs`: age of the writing agent. A
 * claim keeps the longer one, since its writer may have promised the last holder to wait (HOLDER-6).
 */
export function leaseMsToWrite(
  before: Pick<LeaseRecord, "leaseMs"> | undefined,
  phase: LeaseRecord["phase"],
  profile: LeaseProfile,
  runsForMs: SpanMs,
): SpanMs {
  const beforeMs = before?.leaseMs ?? 0;
  return phase !== "claimed" && beforeMs < runsForMs ? profile.leaseMs : Math.max(beforeMs, profile.leaseMs);
}

/**
 * The same for a fitted lease (LEASE-9). `wantedMs`: see FIT-1. `sinceMs`: age of the last confirmed write, or of the writing agent if it is
 * younger.
 */
export function fittedLeaseMsToWrite(
  before: Pick<LeaseRecord, "leaseMs"> | undefined,
  phase: LeaseRecord["phase"],
  profile: LeaseProfile,
  wantedMs: SpanMs,
  sinceMs: SpanMs,
): SpanMs {
  const beforeMs = before?.leaseMs ?? profile.leaseMs;
  return phase === "claimed"
    ? Math.max(beforeMs, profile.leaseMs)
    : Math.max(wantedMs, Math.ceil(beforeMs - sinceMs));
}

/**
 * LEASE-1, strict. A vacant lease does not expire: it is over already. One in a phase of a newer version may follow other rules (FORMAT-2
 * in `model/formats.ts`).
 */
export function isExpired(seen: ObservedLease, profile: LeaseProfile, now: InstantMs): boolean {
  const { phase } = seen.record;
  return (phase === "claimed" || phase === "committed") && now > expiresAt(seen, profile);
}

/** The deadlines of a holder whose last confirmed renewal was sent at `sentAt`. */
export function holderDeadlines(
  sentAt: InstantMs,
  profile: LeaseProfile,
): { readonly freezeAt: InstantMs; readonly stopAt: InstantMs } {
  return { freezeAt: sentAt + profile.freezeMs, stopAt: sentAt + profile.stopMs };
}

/**
 * The revision that seals refer to: the last at which the committed primary was known to hold the lease.
 * A claim carries it on, so that seals made for the dead primary stay valid from one claimer to the next,
 * and any renewal of the primary makes them void.
 */
export function sealRevisionOfLease(record: LeaseRecord, revision: Revision): Revision {
  return record.basis === 0 ? revision : record.basis;
}

/** The record that renews `record`; its position only rises within an epoch (TRAP-5). */
export function renewedLease(record: LeaseRecord, position: number): LeaseRecord {
  const durable = position > record.durable.position ? { ...record.durable, position } : record.durable;
  return { ...record, renewal: record.renewal + 1, durable };
}
