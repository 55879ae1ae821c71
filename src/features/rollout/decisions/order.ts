/** Decides the order of regions in a rollout, and whether this agent can switch now. */

import { regionsInMaintenance } from "../../../core/machine/drains.ts";
import { isStoreLost } from "../../../core/machine/idle/heartbeat-pause.ts";
import type { AgentState } from "../../../core/machine/state.ts";
import { hostOf, hostOfMember } from "../../../core/model/hosts.ts";
import type { HostName, MemberName } from "../../../core/model/id.ts";
import { isOpenRequest } from "../../../core/model/record.ts";
import type { RolloutRecord } from "../../../core/model/rollout.ts";
import { isInAnyScope } from "../../../core/model/scope.ts";
import { isTargetOf } from "../../../core/model/survival.ts";
import type { InstantMs } from "../../../core/model/time.ts";
import type { Member, Topology } from "../../../core/model/topology.ts";
import { votersOf } from "../../../core/model/voters.ts";

/**
 * Regions with a primary come last, and the publisher of routing tables at the very end, after all others
 * have probed the endpoints.
 */
export function inOrder(
  { dataStores }: Topology,
  alive: readonly HostName[],
  holders: readonly string[],
): HostName[] {
  const primaryRegions = dataStores.flatMap((store) =>
    holders.flatMap((holder) => hostOfMember(store, holder) ?? []),
  );
  const last = primaryRegions.length > 0 ? [...new Set(primaryRegions)].reverse() : alive.slice(0, 1);
  return [...alive.filter((name) => !last.includes(name)), ...last.filter((name) => alive.includes(name))];
}

/** Returns the members that hold a lease. A released cluster has no holder, and may be removed. */
export function leaseHoldersOf({ dataStores }: Pick<AgentState, "dataStores">): readonly MemberName[] {
  return Object.values(dataStores).flatMap(({ lease }) =>
    lease === null || lease.record.phase === "released" ? [] : lease.record.holder,
  );
}

/**
 * Returns a reason if `next` would leave a local primary without an agent, or an empty string. This was
 * checked before the rollout began, but a failover may have happened since.
 */
export function whyAbandoned(state: Pick<AgentState, "dataStores">, next: Topology): string {
  const holders = leaseHoldersOf(state);
  for (const { dataStore, member } of Object.values(state.dataStores)) {
    if (member === null || !holders.includes(member)) continue;
    const members = next.dataStores.find(({ name }) => name === dataStore.name)?.members ?? [];
    if (!members.some(({ name }) => name === member))
      return `${member} has become the primary of ${dataStore.name}, and would be removed: run "holdfast switchover ${dataStore.name}", and apply the topology again`;
  }
  return "";
}

export interface StrandedPrimary {
  readonly dataStore: string;
  readonly member: MemberName;
  readonly epoch: number;
  /** Members that both topologies have, and that stream now. */
  readonly targets: readonly Member[];
}

/** ROLLOUT-5: a member that `before` lacks, and that is primary or the target of an open switchover. */
export function strandedPrimary(state: AgentState, before: Topology): StrandedPrimary | undefined {
  for (const { name, members } of before.dataStores) {
    const { lease, dataStore } = state.dataStores[name] ?? {};
    if (!lease || !dataStore || lease.record.phase === "released") continue;
    const { holder, handover, epoch } = lease.record;
    const moves = Object.values(state.requests)
      .map(({ record }) => record)
      .filter((one) => one.dataStore === name && one.kind === "switchover" && isOpenRequest(one));
    const isKept = (member: MemberName) => members.some((one) => one.name === member);
    const wanted = dataStore.members.filter((one) => moves.some((move) => isTargetOf(move, one)));
    const member = [holder, handover?.to ?? holder, ...wanted.map((one) => one.name)].find(
      (one) => !isKept(one),
    );
    if (member === undefined) continue;
    const targets = members.filter(
      (one) =>
        one.promotable &&
        !isInAnyScope(regionsInMaintenance(state), one) &&
        state.agents[hostOf(one)]?.record.members[one.name]?.streaming,
    );
    return { dataStore: name, member, epoch, targets };
  }
  return undefined;
}

/** Returns why the lease machine must not be restarted now, or an empty string. */
export function whyBusy({ dataStores }: AgentState): string {
  for (const { dataStore, local, lease, holderState, leaseEndedAt } of Object.values(dataStores)) {
    if (local.op && local.op.op.kind !== "follow")
      return `${dataStore.name} is busy here (${local.op.op.kind})`;
    if (lease?.record.phase === "released") continue;
    if (
      local.fencingOp ||
      leaseEndedAt !== null ||
      holderState?.giveUpReason ||
      holderState?.change ||
      lease?.record.phase === "claimed" ||
      lease?.record.handover
    )
      return `the primary of ${dataStore.name} is changing`;
  }
  return "";
}

/**
 * Returns why this agent cannot switch to `next` now, or an empty string. `busy` comes from `whyBusy` or a
 * running plan step.
 */
export function whyNotAdopted(
  state: AgentState,
  { ended }: RolloutRecord,
  next: Topology | string,
  facts: { readonly number: number; readonly now: InstantMs; readonly busy: string },
): string {
  // The new agent could read nothing, so no agent would renew the lease.
  if (isStoreLost(state, facts.now)) return "the control store does not answer";
  if (facts.busy !== "") return facts.busy;
  if (typeof next === "string") return next;
  if (!votersOf(next).includes(state.self)) return `topology ${facts.number} has no agent in ${state.self}`;
  // Once the rollout has finished, the other regions no longer know this member, and another one has to be primary.
  return ended === null ? whyAbandoned(state, next) : "";
}
