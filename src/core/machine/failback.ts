/**
 * Automatic failback (`failback.mode: auto`): some time after a failover, the primary returns to the region of the first
 * promotable member in the topology.
 *
 * FAILBACK-1. Automatic failback only reverts a failover or the handover of a host that shut down, never a change that an
 *   operator requested.
 * FAILBACK-2. All of these must hold continuously for `stableFor`: every agent is alive; every standby streams, is intact, reachable and
 *   published; every other data store has a primary; the target region is not drained; and the data store's services are
 *   healthy there, at degradation level 0.
 * FAILBACK-3. At most `perDayMax` failbacks of a data store begin in 24 hours. An agent that has just started has not seen
 *   them begin, so one also stops counting when its timestamp is 24 hours old.
 * FAILBACK-4. A failback that is due waits for the open operations that a switchover must not overlap (OPERATION-1).
 * FAILBACK-5. After an operator has cancelled a failback, no automatic one begins in the same epoch.
 */

import { majoritySees } from "../decide/usability.ts";
import { hasUnhealthyCopy } from "../model/database/following-state.ts";
import { hostOf } from "../model/hosts.ts";
import { hasUnresponsiveGate, unresponsiveGateText } from "../model/member-diagnostic.ts";
import { isChosenByOperator, type LeaseRecord, type RequestRecord } from "../model/record.ts";
import { isInAnyScope } from "../model/scope.ts";
import { failbackWaitText } from "../model/status.ts";
import { standbysAndFollowers } from "../model/survival.ts";
import type { Member } from "../model/topology.ts";
import { regionOf } from "../model/topology.ts";
import { requestedLevel } from "../model/traffic/degradation.ts";
import { votersOf } from "../model/voters.ts";
import { isPrimaryOnly } from "../traffic/primary-only.ts";
import {
  type DataStoreDraft,
  isAlive,
  patchHolderState,
  scheduleWakeUp,
  type TransitionContext,
} from "./context.ts";
import { drainedRegions } from "./drains.ts";
import { reachabilityOf, unreachableMembers } from "./reachability.ts";
import { reportsOf } from "./reports.ts";
import { downServiceBeside } from "./singletons/following-state.ts";
import type { DataStoreState } from "./state.ts";

const dayMs = 24 * 3_600_000;

/** The name of the requester in the request that the holder writes. */
export const automaticRequester = "holdfast";

/** Starts the ID of a switchover that an agent requests because its host shuts down. */
export const shutdownRequestPrefix = "shutdown-";

/** Returns the failback request that is due now. Otherwise returns null, and sets the wait reason if a failback is waiting. */
export function dueFailback(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
): Omit<RequestRecord, "id"> | null {
  const { failback, mode } = context.state.topology;
  const { dataStore, holderState } = draft;
  const preferred = dataStore.members.find(({ promotable }) => promotable);
  if (failback.mode !== "auto" || mode !== "auto" || !holderState || !preferred) return null;
  // A primary that an operator chose stays (FAILBACK-1).
  if (preferred.region === regionOf(dataStore, record.holder) || isChosenByOperator(record.primary))
    return null;
  if (isCancelled(context, dataStore.name, record)) {
    draft.waitReason = `${preferred.name} gets its role back when an operator requests it: the last failback was cancelled`;
    return null;
  }
  const wasHealthySince = holderState.healthySince;
  const degradedReason = whyDegraded(context, draft, record, preferred);
  if (degradedReason !== "") {
    draft.waitReason = `${preferred.name} ${failbackWaitText} for ${failback.stableForMs / 1000} s: ${degradedReason}`;
    if (wasHealthySince !== null) patchHolderState(draft, { healthySince: null });
    return null;
  }
  const healthySince = wasHealthySince ?? context.at;
  if (wasHealthySince === null) patchHolderState(draft, { healthySince });
  const dueAt = healthySince + failback.stableForMs;
  if (context.at < dueAt) {
    draft.waitReason = `${preferred.name} ${failbackWaitText} for ${failback.stableForMs / 1000} s`;
    scheduleWakeUp(draft, dueAt);
    return null;
  }
  const failbackCount = countRecentFailbacks(context, dataStore.name);
  if (failback.perDayMax <= failbackCount) {
    draft.waitReason = `${preferred.name} gets its role back when an operator requests it: ${failbackCount} automatic failbacks ran in 24 hours, and the limit is ${failback.perDayMax}`;
    return null;
  }
  if (draft.failbackBlocker) {
    draft.waitReason = `the automatic failback waits for the ${draft.failbackBlocker}`;
    return null;
  }
  return {
    schema: 1,
    kind: "failback",
    dataStore: dataStore.name,
    toRegion: preferred.region,
    ifEpoch: record.epoch,
    by: automaticRequester,
    why: `nothing has been degraded for ${failback.stableForMs / 1000} s`,
    at: context.wall,
    status: "pending",
    detail: "",
  };
}

/** FAILBACK-5 */
function isCancelled({ state }: TransitionContext, dataStore: string, { epoch }: LeaseRecord): boolean {
  return Object.values(state.requests).some(
    ({ record }) =>
      record.kind === "failback" &&
      record.dataStore === dataStore &&
      record.ifEpoch === epoch &&
      record.cancelledBy !== undefined,
  );
}

/** Counts the automatic failbacks of the last 24 hours (FAILBACK-3). */
function countRecentFailbacks({ at, wall, state }: TransitionContext, dataStore: string): number {
  return Object.values(state.requests).filter(
    ({ record, seenAt = at }) =>
      record.kind === "failback" &&
      record.by === automaticRequester &&
      record.dataStore === dataStore &&
      Math.max(at - seenAt, wall - record.at) < dayMs,
  ).length;
}

/** Returns the first unmet condition of FAILBACK-2, or an empty string. */
function whyDegraded(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
  preferred: Member,
): string {
  const { dataStores, levels, routing, topology } = context.state;
  if (isInAnyScope(drainedRegions(context.state), preferred)) return `${hostOf(preferred)} is drained`;
  const silent = votersOf(topology).find((region) => !isAlive(context, region));
  if (silent !== undefined) return `the agent of ${silent} is silent`;
  if (draft.holderState?.frozen !== "") return "writes are held";
  const [unreachable] = unreachableMembers(context.state, draft.dataStore, record);
  if (unreachable !== undefined) return `most regions cannot reach ${unreachable} reliably`;
  if (majoritySees(reachabilityOf(context.state, draft.dataStore.name), preferred.name, "gate", ["failing"]))
    return `most regions cannot reach ${preferred.name}`;
  const reports = reportsOf(context, draft);
  for (const { name } of draft.dataStore.members) {
    if (name === draft.member) continue;
    const report = reports.get(name);
    if (!report?.streaming || report.epoch !== record.epoch) return `${name} does not stream`;
    if (report.damaged || report.full) return `the disk of ${name} is ${report.full ? "full" : "damaged"}`;
    if (report.storage && report.storage.condition !== "ok")
      return `the storage of ${name} is ${report.storage.condition}`;
    if (hasUnhealthyCopy(report)) return `a copy of following state beside ${name} is unhealthy`;
    if (hasUnresponsiveGate(report)) return unresponsiveGateText(name);
    if (!standbysAndFollowers(record.durable).some(({ member }) => member === name))
      return `${name} is not published`;
  }
  const withoutPrimary = Object.values(dataStores).find(
    (other) => other.dataStore.name !== draft.dataStore.name && !hasPrimary(other),
  );
  if (withoutPrimary) return `${withoutPrimary.dataStore.name} has no primary`;
  const down = downServiceBeside(context.state, draft.dataStore.name, preferred);
  if (down !== undefined) return `${down} does not answer in ${preferred.region}`;
  for (const service of topology.services) {
    const { name, dataStores, endpoints } = service;
    if (!dataStores.includes(draft.dataStore.name)) continue;
    const level = levels[name];
    if (level && requestedLevel(level.record) > 0)
      return `${name} is at level ${requestedLevel(level.record)}`;
    // The table lists only the primary's region for a `primary-only` service, which `downServiceBeside` covers.
    const runsInPreferredRegion =
      !isPrimaryOnly(service) && endpoints.some(({ region }) => region === preferred.region);
    const targets = routing.signed?.table.services[name]?.targets ?? [];
    if (runsInPreferredRegion && !targets.some(({ region }) => region === preferred.region))
      return `${name} does not answer in ${preferred.region}`;
  }
  return "";
}

function hasPrimary({ lease, voted }: DataStoreState): boolean {
  return lease?.record.phase === "committed" && voted !== lease.revision;
}
