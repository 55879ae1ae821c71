/** Evaluates a switchover request against the current state, and lets it wait a limited time for a standby to become ready. */

import { decideSwitchover, type SwitchoverDecision } from "../decide/switchover.ts";
import { majoritySees } from "../decide/usability.ts";
import { delayedFromMs, isReadyToServe } from "../model/database/time-to-serve.ts";
import { hostOf } from "../model/hosts.ts";
import type { RegionName } from "../model/id.ts";
import type { LeaseRecord, RequestRecord } from "../model/record.ts";
import { isTargetOf } from "../model/survival.ts";
import type { SpanMs } from "../model/time.ts";
import {
  type DataStoreDraft,
  isAlive,
  patchHolderState,
  scheduleWakeUp,
  type TransitionContext,
} from "./context.ts";
import { regionsInMaintenance } from "./drains.ts";
import { automaticRequester } from "./failback.ts";
import { catchUpProgressAt, negligibleBytes } from "./progress/progress.ts";
import { reachabilityOf } from "./reachability.ts";
import { confirmedReports, lastHeartbeatAt, rankingFacts, reachableReports } from "./reports.ts";
import { writeRequest } from "./requests.ts";
import { downServiceBeside } from "./singletons/following-state.ts";
import type { ObservedRequest, PlannedChange } from "./state.ts";

/** A standby receives this much WAL within a few milliseconds. */
const lagMaxBytes = 16 * 1024 * 1024;
/** Enough for a former primary to stream again, or an agent to restart. A request does not wait for a reseed, which may take hours. */
const readyWithinMs: SpanMs = 60_000;
/** Limits how often the reason for waiting is written into the request. */
const reportEveryMs: SpanMs = 1000;

export function evaluateSwitchover(
  context: TransitionContext,
  draft: DataStoreDraft,
  lease: LeaseRecord,
  request: RequestRecord,
): SwitchoverDecision {
  const { inspection } = draft.local;
  // If the primary refuses the agent's connection, its list of streaming standbys is unknown.
  const reports = inspection?.waitsFor ? confirmedReports(context, draft) : reachableReports(context, draft);
  // A change fails once its target's agent is silent. So it does not begin on an old heartbeat, as of an agent that is restarting.
  const heardWithinMs = context.state.timing.silentMs / 2;
  return decideSwitchover({
    ...rankingFacts(context.state, draft.dataStore, lease, reports),
    request: { ...request, toRegion: wantedRegion(draft, request) },
    regions: context.state.topology.regions,
    isGateBlocked: (member) =>
      majoritySees(reachabilityOf(context.state, draft.dataStore.name), member, "gate", ["down"]),
    // The agent moves a primary by itself only if it fails or shuts down, and a failover would then cost more.
    downServiceBeside: (member) =>
      request.by === automaticRequester
        ? undefined
        : downServiceBeside(context.state, draft.dataStore.name, member),
    inMaintenance: regionsInMaintenance(context.state),
    silent: new Set(
      draft.dataStore.members.map(hostOf).filter((host) => !isAlive(context, host, heardWithinMs)),
    ),
    position: inspection?.position ?? 0,
    lagMaxBytes,
  });
}

/** WAL that was written during the preparation may have left the target behind. Writes are not held until its report tells. */
export function awaitsTargetReport(
  context: TransitionContext,
  draft: DataStoreDraft,
  change: PlannedChange,
): boolean {
  const report = reachableReports(context, draft).get(change.to);
  if (!report || change.inPlace || change.isUrgent || draft.lease?.record.handover) return false;
  const preparedAt = change.log.at(-1)?.at ?? context.at;
  const unreportedBytes = (draft.local.inspection?.position ?? 0) - report.position;
  const isNew = preparedAt <= lastHeartbeatAt(context, draft, change.to);
  const isCurrent = unreportedBytes <= (isNew ? lagMaxBytes : negligibleBytes);
  const until = preparedAt + delayedFromMs;
  if ((isCurrent && isReadyToServe(report)) || until <= context.at) return false;
  scheduleWakeUp(draft, until);
  return true;
}

/** The target region of the request, or null if any region will do. */
export function wantedRegion(
  draft: DataStoreDraft,
  { kind, toRegion }: Pick<RequestRecord, "kind" | "toRegion">,
): RegionName | null {
  if (kind !== "failback" || toRegion) return toRegion;
  return draft.dataStore.members.find((member) => member.promotable)?.region ?? null;
}

/** Keeps a request pending, and writes the reason into it. Returns false once the wait has timed out (TIMELIMIT-1). */
export function awaitReadiness(
  context: TransitionContext,
  draft: DataStoreDraft,
  { record: request, revision, seenAt = context.at }: ObservedRequest,
  { epoch }: LeaseRecord,
  because: string,
): boolean {
  const { since = seenAt, waitReportedAt = Number.NEGATIVE_INFINITY } = draft.holderState ?? {};
  const toRegion = wantedRegion(draft, request);
  const reports = reachableReports(context, draft);
  const targets = draft.dataStore.members
    .filter((member) => !toRegion || isTargetOf({ ...request, toRegion }, member))
    .map(({ name }) => reports.get(name));
  const until =
    Math.max(seenAt, since, catchUpProgressAt(context, draft, request.id, targets)) + readyWithinMs;
  if (until <= context.at) return false;
  draft.waitReason = `the ${request.kind} waits: ${because}`;
  scheduleWakeUp(draft, until);
  const detail = `waits: ${because}`;
  if (request.isWaiting && request.detail === detail) return true;
  if (context.at < waitReportedAt + reportEveryMs) {
    scheduleWakeUp(draft, waitReportedAt + reportEveryMs);
    return true;
  }
  patchHolderState(draft, { waitReportedAt: context.at });
  // Pin the request to this epoch: after another change of primary, operators no longer expect it to run.
  writeRequest(context, { ...request, ifEpoch: epoch }, revision, "pending", detail, true);
  return true;
}
