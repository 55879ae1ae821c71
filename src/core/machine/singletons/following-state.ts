/** The part of the lease's holder in moving following state. `features/singletons/state/` runs the commands, and reports to it. */

import { sealRevisionOfLease } from "../../lease/lease.ts";
import { movedState, type StateLoss, stateLossOn } from "../../model/database/following-state.ts";
import { hostOf } from "../../model/hosts.ts";
import type { Revision } from "../../model/id.ts";
import type { LeaseRecord } from "../../model/record.ts";
import type { Member } from "../../model/topology.ts";
import { isVoteQuorum, votersOn } from "../../model/voters.ts";
import { isPrimaryOnly, isRunAsSingleton } from "../../traffic/primary-only.ts";
import { type DataStoreDraft, isGivingUpLease, type TransitionContext } from "../context.ts";
import { writeLease } from "../lease-write.ts";
import type { AgentState, DataStoreState } from "../state.ts";

/** STATE-3. Copies the hold that the host has reported into the lease, where the publisher of the routing table reads it. */
export function advanceStateHold(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
): void {
  const { stateReport, holderState, dataStore } = draft;
  if (draft.write || !holderState || isGivingUpLease(holderState)) return;
  const isReported = stateReport?.epoch === record.epoch;
  // The topology may have lost its state during a hold.
  if (!isReported && (record.stateHold === undefined || 0 < movedState(dataStore).length)) return;
  const stateHold = isReported ? stateReport.hold : undefined;
  if (stateHold !== record.stateHold)
    writeLease(context, draft, "state-hold", { ...record, renewal: record.renewal + 1, stateHold });
}

/** STATE-2. What the local copies may lack if this member commits the claim in `record`. Returns null if they have everything. */
export function stateLossOf(
  { dataStore, member, local }: DataStoreDraft,
  record: LeaseRecord,
): StateLoss | null {
  const { primary, handover, durable } = record;
  if (movedState(dataStore).length === 0 || primary === null || primary.member === member) return null;
  // Without a clean stop, the old primary may have undone its fence and taken more writes.
  const synced = durable.final && handover?.to === member ? (handover.syncedState ?? []) : [];
  const unsynced = movedState(dataStore).filter(({ name }) => !synced.includes(name));
  return unsynced.length === 0 ? null : stateLossOn(local.inspection, unsynced);
}

/** The fields of the commit that follows the claim in `record`. */
export function stateFieldsOf(
  draft: DataStoreDraft,
  record: LeaseRecord,
): Pick<LeaseRecord, "stateHold" | "stateFailovers"> {
  if (movedState(draft.dataStore).length === 0) return {};
  const failedOver = Object.keys(stateLossOf(draft, record) ?? {}).map((name) => [name, record.epoch]);
  return {
    stateHold: "promotion",
    stateFailovers: { ...record.stateFailovers, ...Object.fromEntries(failedOver) },
  };
}

/**
 * Identifies the last renewal of a primary that can no longer write, or returns null if one may. This agent's own vote is not enough:
 * it may be the one that is cut off.
 */
export function endedRenewalOf(
  { agents, topology }: AgentState,
  { lease, dataStore }: DataStoreState,
): Revision | null {
  if (lease === null) return null;
  const { record, revision } = lease;
  const hasVoted = (host: string) => agents[host]?.record.expired[dataStore.name] === revision;
  const isEnded = record.phase !== "committed" || isVoteQuorum(votersOn(record, topology), hasVoted);
  return isEnded ? sealRevisionOfLease(record, revision) : null;
}

/** A `primary-only` service of the data store that fails the health check of the member's own host, and would be down after a move there. */
export function downServiceBeside(
  { agents, topology }: AgentState,
  dataStore: string,
  member: Member,
): string | undefined {
  const { sees = {} } = agents[hostOf(member)]?.record ?? {};
  return topology.services.find(
    (service) =>
      isPrimaryOnly(service) &&
      service.dataStores[0] === dataStore &&
      !isRunAsSingleton(topology, service) &&
      sees[`${service.name}/${member.region}`] === "down",
  )?.name;
}
