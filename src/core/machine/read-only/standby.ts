/**
 * Starts a stopped member for read-only service. Every other start needs the control store.
 *
 * READONLY-1. The member starts as a standby without an upstream, and is sealed against no lease. So it accepts no write, and
 *   counts in a proof only as any other unsealed standby does. A holder starts it only after the primary is confirmed to be gone.
 */
import { type DataStoreDraft, note, runOp, scheduleWakeUp, type TransitionContext } from "../context.ts";
import { pendingSwitch } from "../cutover.ts";
import { disarm } from "../fencing.ts";

export function startStandbyForReads(context: TransitionContext, draft: DataStoreDraft): void {
  if (!draft.isStandbyWanted || !mayStart(draft)) return;
  const { startedAt, topology, timing } = context.state;
  // The fencer may still have to enforce a deadline of this agent's previous process.
  const startAt = Math.max(draft.local.retryAt, startedAt + topology.profile.leaseMs);
  if (context.at < startAt) return scheduleWakeUp(draft, startAt);
  note(context, "info", draft.dataStore.name, `${draft.member} starts as a standby for read-only service`);
  disarm(context, draft, draft.lease?.record.epoch ?? 0);
  runOp(context, draft, { kind: "start-sealed", basis: 0 }, timing.stopWithinMs * 10);
}

function mayStart(draft: DataStoreDraft): boolean {
  const { local, lease, cutover } = draft;
  const { inspection } = local;
  const { holderState } = draft;
  // A cluster that is not adopted has no incarnation.
  if (inspection?.state !== "stopped" || inspection.incarnation === null) return false;
  if (local.op || local.fencingOp || cutover || pendingSwitch(draft)) return false;
  if (lease?.record.phase === "released" || lease?.record.phase === "unknown") return false;
  return holderState === null || (holderState.isMemberStopped && holderState.change?.inPlace !== "restore");
}
