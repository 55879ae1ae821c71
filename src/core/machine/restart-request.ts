/** Stores the progress and result of a rolling restart in its request record. A `MemberRestart` is the restart of one member. */

import { withMemberRestart } from "../decide/restart.ts";
import type { MemberName } from "../model/id.ts";
import type { LeaseRecord, MemberRestart, RestartProgress } from "../model/record.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";
import { type DataStoreDraft, patchHolderState, scheduleWakeUp, type TransitionContext } from "./context.ts";
import { catchUpProgressAt } from "./progress/progress.ts";
import { reachableReports } from "./reports.ts";
import { writeRequest } from "./requests.ts";
import type { ObservedRequest } from "./state.ts";

/** Shorter waits are normal, and appear only in the status of the primary's agent. */
const reportAfterMs: SpanMs = 10_000;

/** The running restart request, or else the next pending one. All agents must choose the same. */
export function restartOf(context: TransitionContext, draft: DataStoreDraft): ObservedRequest | undefined {
  const open = openRestarts(context, draft);
  return open.find(({ record }) => record.status === "running") ?? open[0];
}

function openRestarts(context: TransitionContext, { dataStore }: DataStoreDraft): readonly ObservedRequest[] {
  return Object.values(context.state.requests)
    .filter(
      ({ record }) =>
        record.kind === "restart" &&
        record.dataStore === dataStore.name &&
        (record.status === "pending" || record.status === "running"),
    )
    .sort((a, b) => (a.record.id < b.record.id ? -1 : 1));
}

/** Refuses concurrent requests, which could restart two members at once. */
export function refuseOthers(context: TransitionContext, draft: DataStoreDraft, runningId: string): void {
  for (const { record, revision, pendingUpdate } of openRestarts(context, draft))
    if (record.id !== runningId && record.status === "pending" && !pendingUpdate)
      writeRequest(
        context,
        record,
        revision,
        "refused",
        `another rolling restart is under way (request ${runningId}): "holdfast status" shows its progress`,
      );
}

/** Records which member restarts next. For the primary, `ifEpoch` stores its epoch: a later epoch shows that it has restarted. */
export function assignMemberRestart(
  context: TransitionContext,
  { record, revision }: ObservedRequest,
  progress: RestartProgress,
  current: MemberRestart,
  { epoch }: LeaseRecord,
): void {
  const ifEpoch = current.how === "start" ? record.ifEpoch : epoch;
  write(context, { record: { ...record, ifEpoch }, revision }, withMemberRestart(progress, current));
}

export function finishMemberRestart(
  context: TransitionContext,
  cached: ObservedRequest,
  progress: RestartProgress,
  member: MemberName,
): void {
  const done = [...progress.done.filter((name) => name !== member), member];
  write(context, cached, { ...progress, done, turn: null });
}

/** Cancels the current member's restart, so that the next member is chosen again. */
export function cancelMemberRestart(
  context: TransitionContext,
  cached: ObservedRequest,
  progress: RestartProgress,
  why: string,
): void {
  write(context, cached, { ...progress, turn: null }, why);
}

function write(
  context: TransitionContext,
  { record, revision }: ObservedRequest,
  restart: RestartProgress,
  why = "",
): void {
  writeRequest(context, { ...record, restart }, revision, "running", describeProgress(restart, why));
}

function describeProgress({ members, done, turn: current }: RestartProgress, why: string): string {
  const currentText = current === null ? "" : `${current.member} restarts; `;
  return `${currentText}${done.length} of ${new Set(members).size} done${why && `; ${why}`}`;
}

/** Since when the restart has been at this step, as this agent has seen it. */
export function stepSince(
  context: TransitionContext,
  draft: DataStoreDraft,
  { record }: ObservedRequest,
): InstantMs {
  // The key omits `detail`, because a new reason for waiting is not a new step.
  const step = `${record.id} ${JSON.stringify(record.restart ?? null)}`;
  const restart = draft.holderState?.restart;
  if (restart?.step === step) return restart.since;
  patchHolderState(draft, { restart: { step, since: context.at } });
  return context.at;
}

/**
 * Reports what the restart waits for, and returns false after `withinMs` without progress. A long wait is also written into the request, which
 * every agent shows. While a standby restarts, only its agent writes the request, so that its update is not lost in a
 * conflict.
 */
export function waitFor(
  context: TransitionContext,
  draft: DataStoreDraft,
  cached: ObservedRequest,
  because: string,
  withinMs: SpanMs,
): boolean {
  const since = stepSince(context, draft, cached);
  const reports = [...reachableReports(context, draft).values()];
  const until = Math.max(since, catchUpProgressAt(context, draft, `restart ${since}`, reports)) + withinMs;
  if (until <= context.at) return false;
  scheduleWakeUp(draft, until);
  draft.waitReason = `the rolling restart waits: ${because}`;
  const { record, revision } = cached;
  const { restart = null } = record;
  if (restart?.turn?.how === "start") return true;
  const why = `waits: ${because}`;
  const detail = restart === null ? why : describeProgress(restart, why);
  if (context.at < since + reportAfterMs) scheduleWakeUp(draft, since + reportAfterMs);
  else if (record.detail !== detail) writeRequest(context, record, revision, record.status, detail, true);
  return true;
}

/** Fails the request. Members that have not restarted get their new settings at their next start. */
export function fail(
  context: TransitionContext,
  { record, revision }: ObservedRequest,
  because: string,
): void {
  const { members = [], done = [] } = record.restart ?? {};
  const remaining = [...new Set(members)].filter((name) => !done.includes(name));
  const remainingText =
    remaining.length === 0
      ? ""
      : `; not restarted: ${remaining.join(", ")}, which will apply new settings at the next start`;
  writeRequest(context, record, revision, "failed", `${because}${remainingText}`);
}
