/** Replaces a primary that clients or standbys cannot use, as `decide/usability.ts` decides. A failover follows HOLDER-2. */

import { decideUsability, findSymptom, type PrimaryFacts } from "../../decide/usability.ts";
import { memberPorts, probationMs, unusableAfterMs } from "../../model/database/reachability.ts";
import { hostOfMember } from "../../model/hosts.ts";
import type { MemberInspection } from "../../model/inspection.ts";
import { hasUnresponsiveGate } from "../../model/member-diagnostic.ts";
import type { LeaseRecord } from "../../model/record.ts";
import { votersOn } from "../../model/voters.ts";
import {
  type DataStoreDraft,
  giveUpLease,
  isGivingUpLease,
  note,
  patchHolderState,
  type TransitionContext,
} from "../context.ts";
import { isPreparing } from "../fencing.ts";
import { caughtUpBytes } from "../followers.ts";
import { hasWalBacklog, lacksStandbys, recentReports, rpoStandbysOf } from "../reachability.ts";
import type { HolderState } from "../state.ts";
import { moveFacts } from "./voluntary-move.ts";

/** Judges the committed primary, and gives up its lease if a failover is due. `advanceChange` starts a due switchover. */
export function watchUsability(context: TransitionContext, draft: DataStoreDraft, lease: LeaseRecord): void {
  const { holderState } = draft;
  const { inspection } = draft.local;
  if (
    !holderState ||
    isGivingUpLease(holderState) ||
    lease.phase !== "committed" ||
    inspection?.state !== "primary"
  )
    return;
  const { change, unusable: before } = holderState;
  // A planned change closes the gate itself.
  const facts = change && !isPreparing(change) ? null : suspiciousFacts(context, draft, lease, inspection);
  const symptom = facts && findSymptom(facts);
  if (!facts || !symptom) {
    if (before) patchHolderState(draft, { unusable: undefined });
    return;
  }
  // Behind a dead gate, later WAL contains no acknowledged write.
  const isStillDead = symptom.kind === "gate-dead" && before?.symptom === "gate-dead";
  const position = isStillDead ? before.position : inspection.position;
  const since = before?.since ?? context.at;
  const move = moveFacts(context, draft, lease, position);
  const decision = decideUsability(symptom, facts, move, context.at - since);
  // A switchover in progress must not be reported as prevented by its own hold-down.
  if (change && decision.kind !== "fail-over") return;
  patchHolderState(draft, {
    unusable: { symptom: symptom.kind, since, position, decision },
  });
  if (decision.kind === "fail-over") return giveUpLease(draft, decision.because);
  if (decision.kind !== "hold") return;
  draft.waitReason = decision.because;
  if (decision.awaitsApproval)
    draft.pendingDecision = { because: decision.because, decision: { kind: "approval", awaits: [] } };
  if (before?.decision.kind !== "hold" || before.decision.code !== decision.code)
    note(context, "alarm", draft.dataStore.name, decision.because);
}

/** What a vacant lease says about its primary: that it was unusable, or nothing (USABLE-5). A failed claim changes neither. */
export function abandonment(
  { at, state }: TransitionContext,
  { epoch, unusable }: HolderState,
  lease: LeaseRecord,
): Pick<LeaseRecord, "abandoned"> {
  if (unusable?.decision.kind !== "fail-over")
    return lease.abandoned && lease.phase === "committed" ? { abandoned: undefined } : {};
  return {
    abandoned: {
      epoch,
      unusableMs: Math.round(unusableAfterMs(state.topology.profile) + at - unusable.since),
      successors: unusable.decision.successors ?? [],
    },
  };
}

/** Removes the note about the previous primary from a renewal, once the move has helped (USABLE-5). */
export function afterProbation(
  context: TransitionContext,
  draft: DataStoreDraft,
  { abandoned }: LeaseRecord,
): Pick<LeaseRecord, "abandoned"> {
  const { holderState } = draft;
  if (!abandoned || !holderState) return {};
  return holderState.unusable || context.at < holderState.since + probationMs ? {} : { abandoned: undefined };
}

/** Returns null in the usual case, in which no agent reports a problem with the primary. */
function suspiciousFacts(
  { at, state }: TransitionContext,
  draft: DataStoreDraft,
  lease: LeaseRecord,
  inspection: MemberInspection,
): PrimaryFacts | null {
  const { holder, durable } = lease;
  const streaming = inspection.replicas.filter((replica) => replica.streaming);
  // A standby that has just connected has not reported its position yet.
  const isBehind = streaming.every(
    ({ flushed }) => 0 < flushed && flushed + caughtUpBytes < inspection.position,
  );
  if (streaming.length > 0 && isBehind) patchHolderState(draft, { walBacklogAt: at });
  const reports = recentReports(state, at, draft.dataStore.name);
  const isReported = [...reports.values()].some((report) =>
    memberPorts.some((port) => (report[port][holder] ?? "up") !== "up"),
  );
  if (!isReported && !state.lossyLinks && !hasUnresponsiveGate(inspection)) return null;
  return {
    voters: votersOn(lease, state.topology),
    reports,
    primary: holder,
    primaryHost: state.self,
    hasUnresponsiveGate: hasUnresponsiveGate(inspection),
    // If PostgreSQL refuses the agent's connection, its standbys are unknown.
    lacksStandbys:
      inspection.waitsFor !== null &&
      lacksStandbys(
        durable,
        streaming.map(({ member }) => member),
      ),
    rpoWaitsFor:
      draft.holderState?.frozen === "rpo"
        ? rpoStandbysOf(draft.dataStore, lease).flatMap(
            (member) => hostOfMember(draft.dataStore, member) ?? [],
          )
        : [],
    hasWalBacklog: hasWalBacklog(draft, at),
    lossyLinks: state.lossyLinks,
  };
}
