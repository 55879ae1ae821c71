/**
 * The state machine of every agent, in production, in drills and in the simulator: an event leads to a new state and commands.
 *
 * - The same state and event always lead to the same next state and commands: the machine has no clock, no random numbers
 *     and no hidden memory.
 * - Commands run in the given order: persist, fence, confirm the fence, promote, route, validate, declare.
 * MACHINE-3. The machine ignores outdated information: a record with a lower revision, an inspection that started before the last
 *     change, the reply to a call that was given up (TRAP-9).
 */

import { trustedMembers } from "../decide/proof.ts";
import { withSendTime } from "../lease/lease.ts";
import type { FeatureLevel } from "../model/formats.ts";
import { hostOfMember } from "../model/hosts.ts";
import type { AgentRecord, LeaseRecord, RequestRecord } from "../model/record.ts";
import { recordKeys, splitKey } from "../model/record.ts";
import type { SignedTable } from "../model/routing.ts";
import { standbysAndFollowers } from "../model/survival.ts";
import { NEVER } from "../model/time.ts";
import type { LevelRecord } from "../model/traffic/degradation.ts";
import type { DrainRecord } from "../model/traffic/drain.ts";
import { adaptTiming, measureLateness, settleStoreDelay } from "./adaptive-timing.ts";
import type { Command } from "./command.ts";
import {
  clearWakeUp,
  type DataStoreDraft,
  type Hasher,
  patchHolderState,
  patchLocal,
  requestHeartbeat,
  type TransitionContext,
} from "./context.ts";
import {
  handleDirectHeartbeat,
  sendDirectHeartbeatIfDue,
  withdrawShortDeadline,
} from "./direct-heartbeats/direct-heartbeats.ts";
import type { AgentEvent, WriteOutcome } from "./event.ts";
import { extendFencingDeadlines } from "./fencing.ts";
import { advanceFollower } from "./follower.ts";
import { advanceHeartbeat, handleHeartbeatOutcome } from "./heartbeat.ts";
import { advanceHolder, initHolderState } from "./holder.ts";
import { noteChanges } from "./idle/heartbeat-pause.ts";
import {
  advanceIncident,
  handleIncidentOutcome,
  handleValidation,
  markStep,
  openIncident,
} from "./incident.ts";
import { initialQuorum } from "./initial-quorum.ts";
import { handleExtensionRequest, handleExtensionResponse } from "./lease-extension.ts";
import { confirmTimedOutWrite, handleLeaseOutcome } from "./lease-write.ts";
import { handleInspection, handleMemberOutcome } from "./local-member.ts";
import { observationsDiffer, recordObservations } from "./observations.ts";
import { savePublication } from "./publication.ts";
import { handleReachability, inheritReachability } from "./reachability.ts";
import { startStandbyForReads } from "./read-only/standby.ts";
import { handleDirectReport, handleStopReport, reportOf } from "./reports.ts";
import { handleRequestOutcome, nextRequestRetryAt, retryRequestUpdates } from "./requests.ts";
import {
  advanceRouting,
  handleDrain,
  handleLevel,
  handleTable,
  handleTableApplied,
  handleTableOutcome,
  invalidateOnLatencyChange,
  invalidateRouting,
  invalidateRoutingThrottled,
  isBehind,
  nextTableAt,
} from "./routing.ts";
import { handlePrimaryResponse, watchPreviousLease } from "./short-deadline/early-failover.ts";
import { provisionalRevision } from "./short-deadline/provisional-seals.ts";
import { noteNewRequest, watchColdStart } from "./startup/cold-start.ts";
import type { AgentState, DataStoreState, LeaseWrite, ObservedClaim } from "./state.ts";
import { handleStepOutcome } from "./switchover.ts";

export interface Step {
  readonly state: AgentState;
  readonly commands: readonly Command[];
}

export function transition(state: AgentState, event: AgentEvent, hasher: Hasher): Step {
  const context: TransitionContext = {
    at: event.at,
    wall: event.wall,
    state: { ...state },
    commands: [],
    hasher,
  };
  measureLateness(context, event);
  handleEvent(context, event);
  adaptTiming(context, state);
  advanceRouting(context);
  advanceHeartbeat(context);
  retryRequestUpdates(context);
  context.state.wakeAt = Math.min(sendDirectHeartbeatIfDue(context), nextWakeAt(context));
  return { state: context.state, commands: context.commands };
}

function handleEvent(context: TransitionContext, event: AgentEvent): void {
  switch (event.kind) {
    case "woken":
      return forAll(context, () => {});
    case "store-loaded":
      context.state.storeLoaded = true;
      markStoreAvailable(context);
      return forAll(context, (draft) => {
        draft.loadedRevision ??= draft.leaseRevision;
        inheritReachability(context, draft);
      });
    case "store-heard": {
      const wasStoreLost = context.at - context.state.lastStoreResponseAt > context.state.timing.storeLostMs;
      context.state.lastStoreResponseAt = context.at;
      return wasStoreLost ? forAll(context, () => {}) : undefined;
    }
    case "record-changed":
      markStoreAvailable(context);
      return handleRecord(context, event.key, event.revision, event.record);
    case "write-replied":
      if (event.outcome.kind !== "unknown") markStoreAvailable(context);
      if (event.outcome.kind === "succeeded") settleStoreDelay(context, event.outcome.term);
      context.state.storeRefusal = refusalIn(event.outcome);
      return handleWriteOutcome(context, event.id, event.outcome);
    case "member-inspected":
      return forMember(context, event.member, (draft) =>
        handleInspection(context, draft, event.seen, event.startedAt),
      );
    case "member-replied":
      return forMember(context, event.member, (draft) =>
        handleMemberOutcome(context, draft, event.id, event.outcome),
      );
    case "fencer-fired":
      return forMember(context, event.member, (draft) =>
        patchLocal(draft, { firedEpoch: Math.max(event.epoch, draft.local.firedEpoch) }),
      );
    case "peer-asked": {
      const current = context.state.dataStores[event.dataStore];
      if (current) return forOne(context, current, (draft) => handleExtensionRequest(context, draft, event));
      context.commands.push({
        kind: "answer-peer",
        id: event.id,
        promised: false,
        because: `no data store ${event.dataStore} in this topology`,
      });
      return;
    }
    case "peer-answered":
      return forAll(context, (draft) =>
        handleExtensionResponse(context, draft, event.id, event.from, event.promised),
      );
    case "heartbeat-received":
      return handleDirectHeartbeat(context, event.from, event.heartbeat);
    case "primary-responded":
      return forAll(context, (draft) => handlePrimaryResponse(context, draft, event.member));
    case "stop-announced":
      context.state.isStopping = true;
      return forAll(context, (draft) => withdrawShortDeadline(context, draft));
    case "seal-told":
      handleDirectReport(context, event.member, event.told);
      return forAll(context, (draft) => handleStopReport(draft, event.member, event.told));
    case "sighted":
      return recordObservations(context, event.sees, event.unlisted)
        ? invalidateRoutingThrottled(context)
        : undefined;
    case "table-applied":
      handleTableApplied(context, event.generation);
      return forAll(context, () => {});
    case "cutover-ordered":
      invalidateRouting(context);
      return forAll(context, (draft) => {
        if (draft.dataStore.name === event.dataStore) draft.cutover = event.order;
      });
    case "external-writer":
      context.state.externalWriters = { ...context.state.externalWriters, [event.dataStore]: event.writer };
      return invalidateRouting(context);
    case "standby-wanted":
      return forAll(context, (draft) => {
        if (draft.dataStore.name === event.dataStore) draft.isStandbyWanted = event.isWanted;
      });
    case "state-reported":
      return forAll(context, (draft) => {
        if (draft.dataStore.name === event.dataStore) draft.stateReport = event.report;
      });
    case "failback-blocked":
      return forAll(context, (draft) => {
        if (draft.dataStore.name === event.dataStore) draft.failbackBlocker = event.blocker;
      });
    case "neighbours-heard":
      context.state.localProcesses = event.neighbours;
      context.state.unresponsivePlanes = event.silent;
      if (event.roundTripMs) context.state.roundTripMs = event.roundTripMs;
      return;
    case "ports-probed":
      return handleReachability(context, event.dataStore, event.report);
    case "links-judged":
      context.state.lossyLinks = event.lossy ?? undefined;
      return;
    case "recovery-excluded":
      context.state.mustReadArchive = false;
      return forAll(context, () => undefined);
    case "validated": {
      const current = Object.values(context.state.dataStores).find(
        (candidate) => candidate.incident?.validating === event.id,
      );
      if (current)
        forOne(context, current, (draft) => handleValidation(context, draft, event.ok, event.because));
      return;
    }
    default:
      return event satisfies never;
  }
}

function markStoreAvailable(context: TransitionContext): void {
  context.state.lastStoreWriteAt = context.at;
  context.state.lastStoreResponseAt = context.at;
}

function refusalIn(outcome: WriteOutcome): string | undefined {
  return outcome.kind === "unknown" && outcome.lasting ? outcome.because : undefined;
}

function handleRecord(context: TransitionContext, key: string, revision: number, record: unknown): void {
  const [prefix, name] = splitKey(key);
  switch (prefix) {
    case "lease": {
      const current = context.state.dataStores[name];
      if (!current || revision <= current.leaseRevision) return;
      return forOne(context, current, (draft) =>
        handleLeaseRecord(context, draft, revision, record as LeaseRecord | null),
      );
    }
    case "agent": {
      if (name === context.state.self && revision > context.state.heartbeat.revision)
        context.state.heartbeat = { ...context.state.heartbeat, revision };
      const before = context.state.agents[name];
      if (!record || (before && revision <= before.revision)) return;
      const agent = record as AgentRecord;
      const aliveSince =
        before && context.at - before.seenAt <= context.state.timing.silentMs
          ? before.aliveSince
          : context.at;
      context.state.agents = {
        ...context.state.agents,
        [name]: { record: agent, revision, seenAt: context.at, aliveSince },
      };
      const isSecondHeartbeat = before?.aliveSince === before?.seenAt;
      if (isSecondHeartbeat || !before || observationsDiffer(before.record, agent))
        invalidateRoutingThrottled(context);
      invalidateOnLatencyChange(context, before?.record, agent);
      noteChanges(context, before?.record, agent);
      // A restarted agent takes others for dead until it has seen them write.
      if (
        before &&
        before.record.boot !== agent.boot &&
        context.state.agents[context.state.self]?.record.pauseMs
      )
        requestHeartbeat(context);
      if (isBehind(context, agent.applied)) invalidateRouting(context);
      return forAll(context, () => {});
    }
    case "request": {
      const before = context.state.requests[name];
      if (before && revision <= before.revision) return;
      if (record && !before) noteNewRequest(context, record as RequestRecord);
      const { [name]: _, ...others } = context.state.requests;
      context.state.requests = record
        ? {
            ...others,
            [name]: { record: record as RequestRecord, revision, seenAt: before?.seenAt ?? context.at },
          }
        : others;
      return forAll(context, () => {});
    }
    case "level":
      return handleLevel(context, name, revision, record as LevelRecord | null);
    case "drain":
      handleDrain(context, name, revision, record as DrainRecord | null);
      return forAll(context, () => {});
    case recordKeys.featureLevel:
      if (revision <= (context.state.featureLevel?.revision ?? 0)) return;
      context.state.featureLevel = record ? { record: record as FeatureLevel, revision } : undefined;
      return;
    case recordKeys.routing:
      handleTable(context, revision, record as SignedTable | null);
      return forAll(context, () => {});
    default:
      return;
  }
}

function handleLeaseRecord(
  context: TransitionContext,
  draft: DataStoreDraft,
  revision: number,
  record: LeaseRecord | null,
): void {
  const before = draft.lease?.record;
  if (draft.dataStore.shared && draft.voted === draft.lease?.revision) invalidateRouting(context);
  draft.leaseRevision = revision;
  // LEASE-2: a missing record does not count as an expired lease. The lease is unknown, and no agent claims.
  draft.lease =
    record &&
    withSendTime({ record, revision, seenAt: context.at }, draft.lease, context.state.topology.profile);
  const write = draft.write;
  // Compare stamps, not content: the store may hold an earlier attempt of the same renewal (LEASE-1).
  const isOwnWrite = write !== null && record?.stamp === write.record.stamp;
  if (!isOwnWrite) draft.leaseEndedAt = null;
  if (record?.phase === "committed") draft.lastRenewalSeenAt = context.at;
  if (record?.phase === "claimed" && draft.claim?.epoch !== record.epoch)
    draft.claim = summarizeClaim(context, draft, record);
  // A standby at the final position may claim immediately, so inspect the member now.
  if (record?.phase === "vacant" && record.durable.final && draft.member)
    context.commands.push({ kind: "look", member: draft.member });
  if (
    before?.epoch !== record?.epoch ||
    before?.phase !== record?.phase ||
    before?.handover !== record?.handover ||
    before?.stateHold !== record?.stateHold
  )
    invalidateRouting(context);
  if (isOwnWrite) confirmFromWatch(context, draft, revision, before ?? null);
  else if (record && confirmTimedOutWrite(draft, record)) extendFencingDeadlines(context, draft);
}

function summarizeClaim(
  context: TransitionContext,
  draft: DataStoreDraft,
  record: LeaseRecord,
): ObservedClaim {
  const host = hostOfMember(draft.dataStore, record.holder) ?? "";
  const report = reportOf(context, host, record.holder);
  const { final } = record.durable;
  // If an operator accepted data loss, the claimant may never have been published.
  const reports = new Map(report && [[record.holder, report]]);
  const [provisional] = trustedMembers(record, provisionalRevision(record.basis), reports);
  const sealed = (provisional ?? trustedMembers(record, record.basis, reports)[0])?.position ?? null;
  return {
    epoch: record.epoch,
    basis: record.basis,
    primaryEpoch: record.primary?.epoch ?? 0,
    final,
    position: final ? record.durable.position : sealed,
    ...(provisional && { isProvisional: true }),
    standbys: standbysAndFollowers(record.durable),
  };
}

/** Confirms a write of this agent that the watch reports before its response. It is in the store, whatever the response says. */
function confirmFromWatch(
  context: TransitionContext,
  draft: DataStoreDraft,
  revision: number,
  before: LeaseRecord | null,
): void {
  const write = handleLeaseOutcome(context, draft, { kind: "succeeded", revision });
  if (write) applyConfirmedWrite(context, draft, write, before);
}

function handleWriteOutcome(context: TransitionContext, id: number, outcome: WriteOutcome): void {
  if (context.state.heartbeat.pending?.id === id) {
    handleHeartbeatOutcome(context, outcome);
    return forAll(context, () => {});
  }
  if (context.state.routing.pending === id) return handleTableOutcome(context, outcome);
  if (handleRequestOutcome(context, id, outcome)) return;
  for (const current of Object.values(context.state.dataStores)) {
    if (current.write?.id === id)
      return forOne(context, current, (draft) => {
        const before = draft.lease?.record ?? null;
        const purpose = draft.write?.purpose;
        const write = handleLeaseOutcome(context, draft, outcome);
        if (write) applyConfirmedWrite(context, draft, write, before);
        // A conflict is retried too: it is usually with an earlier write of this agent that timed out. A lost lease ends the change.
        else if (purpose === "announce")
          handleStepOutcome(context, draft, "announce", "unknown", outcome.kind);
      });
    if (current.incident?.pending === id)
      return forOne(context, current, (draft) => handleIncidentOutcome(context, draft, outcome));
  }
}

/** Applies the effects of a confirmed lease write of this agent. */
function applyConfirmedWrite(
  context: TransitionContext,
  draft: DataStoreDraft,
  write: LeaseWrite,
  before: LeaseRecord | null,
): void {
  const { record, purpose } = write;
  switch (purpose) {
    case "bootstrap":
    case "claim": {
      openIncident(context, draft, before, write);
      initHolderState(draft, record, context.at, write.sentAt, initialQuorum(context, draft, before));
      // The claim counts as a renewal (LEASE-1). Another one so soon would only delay the commit.
      return patchHolderState(draft, {
        nextRenewAt: write.sentAt + context.state.topology.profile.freezeMs / 2,
      });
    }
    case "commit":
      markStep(context, draft, "commit", "succeeded");
      invalidateRouting(context);
      break;
    case "announce":
      invalidateRouting(context);
      handleStepOutcome(context, draft, "announce", "succeeded", "");
      break;
    case "state-hold":
      invalidateRouting(context);
      break;
    case "vacate":
      draft.holderState = null;
      return invalidateRouting(context);
    case "renew":
    case "publish":
      break;
    default:
      return purpose satisfies never;
  }
  draft.lastRenewalSeenAt = context.at;
  extendFencingDeadlines(context, draft);
}

function advance(context: TransitionContext, draft: DataStoreDraft): void {
  clearWakeUp(draft);
  if (!context.state.storeLoaded) return;
  const lease = draft.lease;
  watchColdStart(context, draft);
  watchPreviousLease(context, draft);
  savePublication(context, draft);
  const phase = lease?.record.phase;
  const isHolder = draft.member !== null && lease?.record.holder === draft.member;
  if (isHolder && (phase === "claimed" || phase === "committed")) advanceHolder(context, draft);
  else advanceFollower(context, draft);
  advanceIncident(context, draft);
}

function forOne(
  context: TransitionContext,
  current: DataStoreState,
  update: (draft: DataStoreDraft) => void,
): void {
  forEach(context, [current], update);
}

function forAll(context: TransitionContext, update: (draft: DataStoreDraft) => void): void {
  forEach(context, Object.values(context.state.dataStores), update);
}

/** Runs the data stores one after the other, so that each sees the results of those before it. */
function forEach(
  context: TransitionContext,
  dataStores: readonly DataStoreState[],
  update: (draft: DataStoreDraft) => void,
): void {
  const next = { ...context.state.dataStores };
  context.state.dataStores = next;
  for (const current of dataStores) {
    const draft: DataStoreDraft = { ...current };
    update(draft);
    advance(context, draft);
    startStandbyForReads(context, draft);
    next[current.dataStore.name] = draft;
  }
}

function forMember(
  context: TransitionContext,
  member: string,
  update: (draft: DataStoreDraft) => void,
): void {
  const current = Object.values(context.state.dataStores).find((candidate) => candidate.member === member);
  if (current) forOne(context, current, update);
}

function nextWakeAt(context: TransitionContext): number {
  const { routing, storeLoaded, dataStores, heartbeat } = context.state;
  let at = storeLoaded && !heartbeat.pending ? heartbeat.nextWriteAt : NEVER;
  at = Math.min(at, routing.applyAt, nextRequestRetryAt(context.state));
  if (storeLoaded && routing.stale && routing.pending === null) at = Math.min(at, nextTableAt(routing));
  for (const current of Object.values(dataStores)) at = Math.min(at, current.wakeAt);
  return Math.max(at, context.at);
}
