/**
 * Decides when a host serves stale reads because its data store has no primary.
 *
 * READONLY-2. The service begins only after an ordinary failover would have finished, and then lasts until there is a primary.
 * READONLY-3. Data of unknown age, or older than `maxAge`, is not served.
 */

import { isInPlannedPause } from "../../core/machine/cutover.ts";
import { confirmedAt } from "../../core/machine/fencing.ts";
import type { AgentState, DataStoreState } from "../../core/machine/state.ts";
import { pendingDecisionOf } from "../../core/machine/state.ts";
import { unusableAfterMs } from "../../core/model/database/reachability.ts";
import type { Epoch, Incarnation } from "../../core/model/id.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";

/** The wait after the lease when no failover can follow. Edges hold requests for 10 s, so those that wait are still served. */
const blockedGraceMs: SpanMs = 2000;
/** The wait after the lease while a failover may still succeed. */
const failoverGraceMs: SpanMs = 10_000;
/** A failover also lacks its proof for a moment, until all seals have arrived. */
const operatorNeededAfterMs: SpanMs = 1500;
/** An agent that restarts must resume the service before the last permission of its predecessor expires. */
const headStartMs: SpanMs = 4000;

/** The member's data had every commit that was acknowledged before `at`. */
export interface Freshness {
  readonly incarnation: Incarnation;
  readonly at: InstantMs;
}

export interface OutageWatch {
  /** In `preparing`, a stopped member already starts. */
  readonly phase: "normal" | "preparing" | "read-only";
  readonly primarySeenAt: InstantMs;
  /** The last write of a committed lease, and the epoch of the last primary, as of the previous round. */
  readonly leaseWrittenAt: InstantMs;
  readonly epoch: Epoch | undefined;
  readonly awaitsOperatorSince: InstantMs | null;
  readonly freshness: Freshness | null;
}

export interface OutageFacts {
  readonly now: InstantMs;
  readonly state: Pick<AgentState, "topology" | "lastStoreWriteAt" | "storeLoaded">;
  readonly store: DataStoreState;
  /** Whether another member's gate admits writers. A primary can outlive the control store (LEASE-6). */
  readonly isGateOpen: boolean;
  /** How new the local standby's data is, or null if this process does not know (COPYLAG-2). */
  readonly replayedAt: InstantMs | null;
}

export function startWatch(now: InstantMs, freshness: Freshness | null): OutageWatch {
  return {
    phase: "normal",
    primarySeenAt: now - headStartMs,
    leaseWrittenAt: now,
    epoch: undefined,
    awaitsOperatorSince: null,
    freshness,
  };
}

export function observeOutage(before: OutageWatch, facts: OutageFacts): OutageWatch {
  const { now, store } = facts;
  const awaitsOperator = pendingDecisionOf(store, store.waitReason) !== undefined;
  const watch = {
    phase: before.phase,
    primarySeenAt: Math.max(before.primarySeenAt, lastSignOfPrimary(before, facts)),
    leaseWrittenAt: store.lastRenewalSeenAt,
    epoch: store.lease?.record.primary?.epoch,
    awaitsOperatorSince: awaitsOperator ? (before.awaitsOperatorSince ?? now) : null,
    freshness: freshnessOf(before.freshness, facts),
  };
  return { ...watch, phase: phaseOf(watch, facts) };
}

/** Until when the local member's data may be served (READONLY-3). */
export function usableUntil({ freshness }: OutageWatch, { dataStore, local }: DataStoreState): InstantMs {
  if (!dataStore.readOnlyFallback || !freshness || freshness.incarnation !== local.inspection?.incarnation)
    return Number.NEGATIVE_INFINITY;
  return freshness.at + dataStore.readOnlyFallback.maxAgeMs;
}

function lastSignOfPrimary(before: OutageWatch, { now, state, store, isGateOpen }: OutageFacts): InstantMs {
  const record = store.lease?.record;
  const isUnmanaged = record?.phase === "released" || record?.phase === "unknown";
  const awaitsFirstPrimary = state.storeLoaded && !record?.primary && before.freshness === null;
  if (isGateOpen || isUnmanaged || awaitsFirstPrimary || isInPlannedPause(store, now)) return now;
  // A single write may be an old one that a returning control store delivers.
  const sinceLastWriteMs = store.lastRenewalSeenAt - before.leaseWrittenAt;
  const isRenewed = 0 < sinceLastWriteMs && sinceLastWriteMs <= state.topology.profile.leaseMs;
  const isNewPrimary = before.epoch !== undefined && before.epoch !== record?.primary?.epoch;
  return Math.max(
    localPrimaryAt(store),
    isRenewed || isNewPrimary ? store.lastRenewalSeenAt : Number.NEGATIVE_INFINITY,
  );
}

function localPrimaryAt(store: DataStoreState): InstantMs {
  const { holderState } = store;
  return holderState?.gateOpen ? confirmedAt(holderState) : Number.NEGATIVE_INFINITY;
}

function freshnessOf(before: Freshness | null, { store, replayedAt }: OutageFacts): Freshness | null {
  const incarnation = store.local.inspection?.incarnation;
  const at = replayedAt ?? localPrimaryAt(store);
  if (!incarnation || at === Number.NEGATIVE_INFINITY) return before;
  return before?.incarnation === incarnation && at <= before.at ? before : { incarnation, at };
}

function phaseOf(watch: OutageWatch, { now, state }: OutageFacts): OutageWatch["phase"] {
  const leaseMs = unusableAfterMs(state.topology.profile);
  const overdueMs = now - watch.primarySeenAt - leaseMs;
  if (overdueMs < 0) return "normal";
  const isStoreLost = state.lastStoreWriteAt + leaseMs <= now;
  const isBlocked = isStoreLost || (watch.awaitsOperatorSince ?? now) + operatorNeededAfterMs <= now;
  if (watch.phase === "read-only" || (isBlocked ? blockedGraceMs : failoverGraceMs) <= overdueMs)
    return "read-only";
  return isStoreLost ? "preparing" : "normal";
}
