/**
 * Decides whether this host runs its singletons (commands that run only beside the primary), and which role its hooks receive.
 *
 * SINGLETON-1. A singleton starts only while its member holds a committed lease, and only after the armed fencer has confirmed that it
 *     sees the process. The fencer kills it at the member's deadline.
 * SINGLETON-2. The agent vacates a lease, or disarms the fencer, only after the member's singletons are gone.
 */

import type { Epoch } from "../../model/id.ts";
import type { InstantMs } from "../../model/time.ts";
import type { Member } from "../../model/topology.ts";
import { isGivingUpLease } from "../context.ts";
import { isBeforePause } from "../fencing.ts";
import type { DataStoreState } from "../state.ts";

type Facts = Pick<
  DataStoreState,
  "dataStore" | "member" | "lease" | "holderState" | "local" | "previousLease"
>;

export type SingletonAction =
  | { readonly kind: "run"; readonly epoch: Epoch }
  /** Neither start nor stop: the fencer's deadline decides. So singletons survive a restart of their agent, as PostgreSQL does. */
  | { readonly kind: "keep" }
  | { readonly kind: "stop" };

export function singletonAction(facts: Facts, now: InstantMs): SingletonAction {
  const { lease, local } = facts;
  const { holderState } = facts;
  const { inspection } = local;
  if (lease === null) return { kind: "keep" };
  if (!holderState || isGivingUpLease(holderState) || lease.record.phase !== "committed")
    return { kind: "stop" };
  // The first steps of a planned change stop the singletons themselves.
  if (holderState.change) return { kind: isBeforePause(holderState.change) ? "keep" : "stop" };
  if (inspection?.state !== "primary" || holderState.frozen === "lease") return { kind: "keep" };
  // STATE-3
  if (lease.record.stateHold) return { kind: "keep" };
  // EARLY-3: the fencer of the previous primary may not have killed its singletons yet.
  if (facts.previousLease && now <= facts.previousLease.until) return { kind: "keep" };
  return { kind: "run", epoch: holderState.epoch };
}

export interface HookRole {
  /** `demoted`: this member has lost its lease, and its agent knows no successor. */
  readonly role: "primary" | "standby" | "demoted";
  readonly epoch: Epoch;
  /** The current primary, or null if the role is `demoted`. */
  readonly primary: Member | null;
}

/** Returns the role to report to hooks, or null if no role is known, as during a failover between two other members. */
export function hookRole(facts: Facts): HookRole | null {
  const { dataStore, member, lease, local } = facts;
  const { holderState } = facts;
  const { inspection } = local;
  if (lease === null) return null;
  const { phase, holder, epoch } = lease.record;
  const demoted = { role: "demoted", epoch: lease.record.primary?.epoch ?? epoch, primary: null } as const;
  if (phase === "claimed" || phase === "vacant")
    return lease.record.primary?.member === member ? demoted : null;
  const primary = dataStore.members.find(({ name }) => name === holder);
  if (phase !== "committed" || !primary) return null;
  if (holder !== member) return { role: "standby", epoch, primary };
  if (isGivingUpLease(holderState)) return demoted;
  // After a reboot the record may still name this member.
  return holderState && inspection?.state === "primary" ? { role: "primary", epoch, primary } : null;
}
