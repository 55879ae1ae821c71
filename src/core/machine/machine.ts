/**
 * The state machine of every agent, in production, in drills and in the simulator: an event leads to a new state and commands.
 *
 * - The same state and event always lead to the same next state and commands: the machine has no clock, no random numbers
 *     and no hidden memory.
 * - Commands run in the given order: persist, fence, confirm the fence, promote, route, validate, declare.
 * MACHINE-3. The machine ignores outdated information: a record with a lower revision, an inspection that started before the last
 *     change, the reply to a call that was given up (TRAP-9).
 */

import { trustedCopies } from "../decide/proof.ts";
import { withSendTime } from "../lease/lease.ts";
import type { FeatureLevel } from "../model/formats.ts";
import { hostOfCopy } from "../model/hosts.ts";
import type { AgentRecord, LeaseRecord, RequestRecord } from "../model/record.ts";
import { recordKeys, splitKey } from "../model/record.ts";
import type { SignedTable } from "../model/routing.ts";
import { publishedCopies } from "../model/survival.ts";
import { NEVER } from "../model/time.ts";
import type { LevelRecord } from "../model/traffic/degradation.ts";
import type { DrainRecord } from "../model/traffic/drain.ts";
import { emptyWindow, observe } from "../observe/window.ts";
import type { Command } from "./command.ts";
import type { AgentEvent, WriteOutcome } from "./event.ts";
import { adaptTiming, measureLateness } from "./fitting.ts";
import { advanceFollower } from "./follower.ts";
import { renewGuards } from "./guards.ts";
import { advanceHeartbeat, handleHeartbeatOutcome } from "./heartbeat.ts";
import { advanceHolder, initHolderState } from "./holder.ts";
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
import { handleDirectReport, handleStopReport, reportOf } from "./reports.ts";
import { handleRequestOutcome, nextRequestRetryAt, retryRequestUpdates } from "./requests.ts";
import {
  advanceRouting,
  handleDrain,
  handleLevel,
  handleTable,
  handleTableApplied,
  handleTableOutcome,
  isBehind,
  nextTableAt,
  touchDistances,
  touchHealth,
  touchRouting,
} from "./routing.ts";
import type { AgentState, DataStoreState, LeaseWrite, SeenClaim } from "./state.ts";
import { handleStepOutcome } from "./switchover.ts";
import {
  type DataStoreDraft,
  patchHolderState,
  patchLocal,
  resetWake,
  type Tools,
  type Transition,
} from "./turn.ts";

export interface Step {
  readonly state: AgentState;
  readonly commands: readonly Command[];
}

export function transition(state: AgentState, event: AgentEvent, tools: Tools): Step {
  const turn: Transition = { at: event.at, wall: event.wall, state: { ...state }, commands: [], tools };
  measureLateness(turn);
  handleEvent(turn, event);
  adaptTiming(turn, state);
  advanceRouting(turn);
  advanceHeartbeat(turn);
  retryRequestUpdates(turn);
  turn.state.wakeAt = nextWakeAt(turn);
  return { state: turn.state, commands: turn.commands };
}

function handleEvent(turn: Transition, event: AgentEvent): void {
  switch (event.kind) {
    case "woken":
      return forAll(turn, () => {});
    case "store-loaded":
      turn.state.storeLoaded = true;
      markStoreAvailable(turn);
      return forAll(turn, () => {});
    case "store-heard": {
      const wasStoreLost = turn.at - turn.state.storeHeardAt > turn.state.timing.storeLostMs;
      turn.state.storeHeardAt = turn.at;
      return wasStoreLost ? forAll(turn, () => {}) : undefined;
    }
    case "record-changed":
      markStoreAvailable(turn);
      return handleRecord(turn, event.key, event.revision, event.record);
    case "write-replied":
      if (event.outcome.kind !== "unknown") markStoreAvailable(turn);
      turn.state.storeRefusal = refusalIn(event.outcome);
      return handleWriteOutcome(turn, event.id, event.outcome);
    case "member-inspected":
      return forMember(turn, event.member, (draft) =>
        handleInspection(turn, draft, event.seen, event.startedAt),
      );
    case "member-replied":
      return forMember(turn, event.member, (draft) =>
        handleMemberOutcome(turn, draft, event.id, event.outcome),
      );
    case "fencer-fired":
      return forMember(turn, event.member, (draft) =>
        patchLocal(draft, { firedEpoch: Math.max(event.epoch, draft.local.firedEpoch) }),
      );
    case "peer-asked": {
      const current = turn.state.dataStores[event.dataStore];
      if (current) return forOne(turn, current, (draft) => handleExtensionRequest(turn, draft, event));
      turn.commands.push({
        kind: "answer-peer",
        id: event.id,
        promised: false,
        because: `no data store ${event.dataStore} in this topology`,
      });
      return;
    }
    case "peer-answered":
      return forAll(turn, (draft) =>
        handleExtensionResponse(turn, draft, event.id, event.from, event.promised),
      );
    case "seal-told":
      handleDirectReport(turn, event.member, event.told);
      return forAll(turn, (draft) => handleStopReport(draft, event.member, event.told));
    case "sighted":
      return recordObservations(turn, event.sees, event.unlisted) ? touchHealth(turn) : undefined;
    case "probed": {
      const target = `${event.service}/${event.region}`;
      const window = observe(turn.state.windows[target] ?? emptyWindow, event.ok);
      turn.state.windows = { ...turn.state.windows, [target]: window };
      return recordObservations(turn, { [target]: window.sight }) ? touchHealth(turn) : undefined;
    }
    case "table-applied":
      handleTableApplied(turn, event.generation);
      return forAll(turn, () => {});
    case "cutover-ordered":
      touchRouting(turn);
      return forAll(turn, (draft) => {
        if (draft.dataStore.name === event.dataStore) draft.cutover = event.order;
      });
    case "neighbours-heard":
      turn.state.neighbours = event.neighbours;
      turn.state.silentPlanes = event.silent;
      if (event.roundTripMs) turn.state.roundTripMs = event.roundTripMs;
      return;
    case "links-judged":
      turn.state.lossyLinks = event.lossy ?? undefined;
      return;
    case "validated": {
      const current = Object.values(turn.state.dataStores).find(
        (candidate) => candidate.incident?.validating === event.id,
      );
      if (current) forOne(turn, current, (draft) => handleValidation(turn, draft, event.ok, event.because));
      return;
    }
    default:
      return event satisfies never;
  }
}

function markStoreAvailable(turn: Transition): void {
  turn.state.storeSeenAt = turn.at;
  turn.state.storeHeardAt = turn.at;
}

function refusalIn(outcome: WriteOutcome): string | undefined {
  return outcome.kind === "unknown" && outcome.lasting ? outcome.because : undefined;
}

function handleRecord(turn: Transition, key: string, revision: number, record: unknown): void {
  const [prefix, name] = splitKey(key);
  switch (prefix) {
    case "lease": {
      const current = turn.state.dataStores[name];
      if (!current || revision <= current.leaseRevision) return;
      return forOne(turn, current, (draft) =>
        handleLeaseRecord(turn, draft, revision, record as LeaseRecord | null),
      );
    }
    case "agent": {
      if (name === turn.state.self && revision > turn.state.own.revision)
        turn.state.own = { ...turn.state.own, revision };
      const before = turn.state.agents[name];
      if (!record || (before && revision <= before.revision)) return;
      const agent = record as AgentRecord;
      const aliveSince =
        before && turn.at - before.seenAt <= turn.state.timing.silentMs ? before.aliveSince : turn.at;
      turn.state.agents = {
        ...turn.state.agents,
        [name]: { record: agent, revision, seenAt: turn.at, aliveSince },
      };
      const isSecondHeartbeat = before?.aliveSince === before?.seenAt;
      if (isSecondHeartbeat || !before || observationsDiffer(before.record, agent)) touchHealth(turn);
      touchDistances(turn, before?.record, agent);
      if (isBehind(turn, agent.applied)) touchRouting(turn);
      return forAll(turn, () => {});
    }
    case "request": {
      const before = turn.state.requests[name];
      if (before && revision <= before.revision) return;
      const { [name]: _, ...others } = turn.state.requests;
      turn.state.requests = record
        ? {
            ...others,
            [name]: { record: record as RequestRecord, revision, seenAt: before?.seenAt ?? turn.at },
          }
        : others;
      return forAll(turn, () => {});
    }
    case "level":
      return handleLevel(turn, name, revision, record as LevelRecord | null);
    case "drain":
      handleDrain(turn, name, revision, record as DrainRecord | null);
      return forAll(turn, () => {});
    case recordKeys.featureLevel:
      if (revision <= (turn.state.featureLevel?.revision ?? 0)) return;
      turn.state.featureLevel = record ? { record: record as FeatureLevel, revision } : undefined;
      return;
    case recordKeys.routing:
      handleTable(turn, revision, record as SignedTable | null);
      return forAll(turn, () => {});
    default:
      return;
  }
}

function handleLeaseRecord(
  turn: Transition,
  draft: DataStoreDraft,
  revision: number,
  record: LeaseRecord | null,
): void {
  const before = draft.lease?.record;
  if (draft.dataStore.shared && draft.voted === draft.lease?.revision) touchRouting(turn);
  draft.leaseRevision = revision;
  // LEASE-2: a missing record does not count as an expired lease. The lease is unknown, and no agent claims.
  draft.lease =
    record && withSendTime({ record, revision, seenAt: turn.at }, draft.lease, turn.state.topology.profile);
  const write = draft.write;
  // Compare stamps, not content: the store may hold an earlier attempt of the same renewal (LEASE-1).
  const isOwnWrite = write !== null && record?.stamp === write.record.stamp;
  if (!isOwnWrite) draft.overSince = null;
  if (record?.phase === "committed") draft.heardAt = turn.at;
  if (record?.phase === "claimed" && draft.claim?.epoch !== record.epoch)
    draft.claim = summarizeClaim(turn, draft, record);
  // A standby at the final position may claim immediately, so inspect the member now.
  if (record?.phase === "vacant" && record.durable.final && draft.member)
    turn.commands.push({ kind: "look", member: draft.member });
  if (
    before?.epoch !== record?.epoch ||
    before?.phase !== record?.phase ||
    before?.handover !== record?.handover
  )
    touchRouting(turn);
  if (isOwnWrite) confirmFromWatch(turn, draft, revision, before ?? null);
  else if (record && confirmTimedOutWrite(draft, record)) renewGuards(turn, draft);
}

function summarizeClaim(turn: Transition, draft: DataStoreDraft, record: LeaseRecord): SeenClaim {
  const host = hostOfCopy(draft.dataStore, record.holder) ?? "";
  const report = reportOf(turn, host, record.holder);
  const { final } = record.durable;
  // If an operator accepted data loss, the claimant may never have been published.
  const reports = new Map(report && [[record.holder, report]]);
  const sealed = trustedCopies(record, record.basis, reports)[0]?.position ?? null;
  return {
    epoch: record.epoch,
    basis: record.basis,
    primaryEpoch: record.primary?.epoch ?? 0,
    final,
    position: final ? record.durable.position : sealed,
    standbys: publishedCopies(record.durable),
  };
}

/** Confirms a write of this agent that the watch reports before its response. It is in the store, whatever the response says. */
function confirmFromWatch(
  turn: Transition,
  draft: DataStoreDraft,
  revision: number,
  before: LeaseRecord | null,
): void {
  const write = handleLeaseOutcome(turn, draft, { kind: "succeeded", revision });
  if (write) applyConfirmedWrite(turn, draft, write, before);
}

function handleWriteOutcome(turn: Transition, id: number, outcome: WriteOutcome): void {
  if (turn.state.own.pending?.id === id) {
    handleHeartbeatOutcome(turn, outcome);
    return forAll(turn, () => {});
  }
  if (turn.state.routing.pending === id) return handleTableOutcome(turn, outcome);
  if (handleRequestOutcome(turn, id, outcome)) return;
  for (const current of Object.values(turn.state.dataStores)) {
    if (current.write?.id === id)
      return forOne(turn, current, (draft) => {
        const before = draft.lease?.record ?? null;
        const purpose = draft.write?.purpose;
        const write = handleLeaseOutcome(turn, draft, outcome);
        if (write) applyConfirmedWrite(turn, draft, write, before);
        else if (purpose === "announce")
          handleStepOutcome(
            turn,
            draft,
            "announce",
            outcome.kind === "conflict" ? "failed" : "unknown",
            outcome.kind,
          );
      });
    if (current.incident?.pending === id)
      return forOne(turn, current, (draft) => handleIncidentOutcome(turn, draft, outcome));
  }
}

/** Applies the effects of a confirmed lease write of this agent. */
function applyConfirmedWrite(
  turn: Transition,
  draft: DataStoreDraft,
  write: LeaseWrite,
  before: LeaseRecord | null,
): void {
  const { record, purpose } = write;
  switch (purpose) {
    case "bootstrap":
    case "claim": {
      openIncident(turn, draft, before, write);
      initHolderState(draft, record, turn.at, write.sentAt, initialQuorum(turn, draft, before));
      // The claim counts as a renewal (LEASE-1). Another one so soon would only delay the commit.
      return patchHolderState(draft, {
        nextRenewAt: write.sentAt + turn.state.topology.profile.freezeMs / 2,
      });
    }
    case "commit":
      markStep(turn, draft, "commit", "succeeded");
      touchRouting(turn);
      break;
    case "announce":
      touchRouting(turn);
      handleStepOutcome(turn, draft, "announce", "succeeded", "");
      break;
    case "vacate":
      draft.tenure = null;
      return touchRouting(turn);
    case "renew":
    case "publish":
      break;
    default:
      return purpose satisfies never;
  }
  draft.heardAt = turn.at;
  renewGuards(turn, draft);
}

function advance(turn: Transition, draft: DataStoreDraft): void {
  resetWake(draft);
  if (!turn.state.storeLoaded) return;
  const lease = draft.lease;
  savePublication(turn, draft);
  const phase = lease?.record.phase;
  const isHolder = draft.member !== null && lease?.record.holder === draft.member;
  if (isHolder && (phase === "claimed" || phase === "committed")) advanceHolder(turn, draft);
  else advanceFollower(turn, draft);
  advanceIncident(turn, draft);
}

function forOne(turn: Transition, current: DataStoreState, update: (draft: DataStoreDraft) => void): void {
  forEach(turn, [current], update);
}

function forAll(turn: Transition, update: (draft: DataStoreDraft) => void): void {
  forEach(turn, Object.values(turn.state.dataStores), update);
}

/** Runs the data stores one after the other, so that each sees the results of those before it. */
function forEach(
  turn: Transition,
  dataStores: readonly DataStoreState[],
  update: (draft: DataStoreDraft) => void,
): void {
  const next = { ...turn.state.dataStores };
  turn.state.dataStores = next;
  for (const current of dataStores) {
    const draft: DataStoreDraft = { ...current };
    update(draft);
    advance(turn, draft);
    next[current.dataStore.name] = draft;
  }
}

function forMember(turn: Transition, member: string, update: (draft: DataStoreDraft) => void): void {
  const current = Object.values(turn.state.dataStores).find((candidate) => candidate.member === member);
  if (current) forOne(turn, current, update);
}

function nextWakeAt(turn: Transition): number {
  const { own: heartbeat, routing, storeLoaded, dataStores } = turn.state;
  let at = storeLoaded && !heartbeat.pending ? heartbeat.nextBeatAt : NEVER;
  at = Math.min(at, routing.applyAt, nextRequestRetryAt(turn.state));
  if (storeLoaded && routing.stale && routing.pending === null) at = Math.min(at, nextTableAt(routing));
  for (const current of Object.values(dataStores)) at = Math.min(at, current.wakeAt);
  return Math.max(at, turn.at);
}
