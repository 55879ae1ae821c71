/**
 * Lets a planned change wait for the SQL sessions that it would break, and names those that it then interrupts.
 *
 * SESSIONWAIT-1. The wait comes before the announcement, so clients are served meanwhile. It is bounded, and an unhealthy primary skips it.
 * SESSIONWAIT-2. A change that no operator waits for does not begin while the primary has such work.
 */
import { sessionWaitMs } from "../model/session.ts";
import type { SpanMs } from "../model/time.ts";
import {
  type DataStoreDraft,
  note,
  patchHolderState,
  scheduleWakeUp,
  type TransitionContext,
} from "./context.ts";
import { writeRequest } from "./requests.ts";
import type { PlannedChange } from "./state.ts";

const checkEveryMs: SpanMs = 500;

/** Which sessions keep the change from going on now, if any do. */
export function sessionCheck(
  context: TransitionContext,
  draft: DataStoreDraft,
  change: PlannedChange,
): { unlessSessions?: "work" | "any" } {
  if (context.state.requests[change.request]?.record.sessions?.keep) return { unlessSessions: "any" };
  return mayWait(context, draft, change) ? { unlessSessions: "work" } : {};
}

/** SESSIONWAIT-1. A restore discards the work anyway, and an upgrade has its own deadlines. */
function mayWait(
  { at, state }: TransitionContext,
  { local }: DataStoreDraft,
  change: PlannedChange,
): boolean {
  if (change.isUrgent || change.inPlace === "restore" || change.inPlace === "cutover") return false;
  if (local.storage?.report.condition === "stalled" || local.inspection?.areCommitsStalled) return false;
  const waitMs = state.requests[change.request]?.record.sessions?.waitMs ?? sessionWaitMs;
  return at < (change.sessionWait?.since ?? at) + waitMs;
}

/** The preparation has found `sessions`. Schedules the next check, or refuses the request. */
export function awaitSessions(context: TransitionContext, draft: DataStoreDraft, sessions: string): void {
  const change = draft.holderState?.change;
  if (!change) return;
  const sessionWait = {
    since: change.sessionWait?.since ?? context.at,
    checkAt: context.at + checkEveryMs,
    sessions,
  };
  patchHolderState(draft, { change: { ...change, sessionWait } });
  const cached = context.state.requests[change.request];
  if (!cached || cached.pendingUpdate) return;
  const { record, revision } = cached;
  const detail = `waits for SQL sessions: ${sessions}`;
  if (record.sessions?.keep && !mayWait(context, draft, change)) {
    writeRequest(context, record, revision, "refused", wouldBreak(sessions));
    patchHolderState(draft, { change: null });
  } else if (record.detail !== detail) writeRequest(context, record, revision, "running", detail, true);
}

/** Returns true, and schedules a wake-up, while the next check is not due. */
export function isBetweenChecks(
  context: TransitionContext,
  draft: DataStoreDraft,
  { sessionWait }: PlannedChange,
): boolean {
  if (!sessionWait || sessionWait.checkAt <= context.at) return false;
  scheduleWakeUp(draft, sessionWait.checkAt);
  return true;
}

/** The drain has left `sessions`. Records them, or returns why the change must be undone. Otherwise it returns null. */
export function recordInterrupted(
  context: TransitionContext,
  draft: DataStoreDraft,
  sessions: string,
): string | null {
  const cached = context.state.requests[draft.holderState?.change?.request ?? ""];
  if (cached?.record.sessions?.keep) return wouldBreak(sessions);
  note(context, "warning", draft.dataStore.name, `these SQL sessions could not move: ${sessions}`);
  if (cached?.record.kind === "switchover" || cached?.record.kind === "failback")
    writeRequest(
      context,
      { ...cached.record, interrupted: sessions },
      cached.revision,
      "running",
      cached.record.detail,
    );
  return null;
}

/** SESSIONWAIT-2. Returns true, and sets the wait reason, if the automatic `change` must not begin yet. */
export function defersToWork(draft: DataStoreDraft, change: string): boolean {
  const sessions = draft.local.inspection?.sessionWork;
  if (sessions !== undefined) draft.waitReason = `the ${change} waits for SQL sessions: ${sessions}`;
  return sessions !== undefined;
}

function wouldBreak(sessions: string): string {
  return `it would break SQL sessions: ${sessions}`;
}
