/** Detects that clients or standbys cannot use the primary, by the rules of `decide/usability.ts`. */

import { isAboutStorage } from "../../decide/storage.ts";
import { findSymptom, type PrimaryFacts, usabilityFinding } from "../../decide/usability.ts";
import type { Finding } from "../../decide/voluntary-move.ts";
import { memberPorts, probationMs, unusableAfterMs } from "../../model/database/reachability.ts";
import { hostOfMember } from "../../model/hosts.ts";
import type { MemberInspection } from "../../model/inspection.ts";
import { hasUnresponsiveGate } from "../../model/member-diagnostic.ts";
import type { LeaseRecord } from "../../model/record.ts";
import { votersOn } from "../../model/voters.ts";
import { type DataStoreDraft, patchHolderState, type TransitionContext } from "../context.ts";
import { isBeforePause } from "../fencing.ts";
import { caughtUpBytes } from "../followers.ts";
import { hasWalBacklog, lacksStandbys, recentReports, rpoStandbysOf } from "../reachability.ts";
import type { HolderState } from "../state.ts";
import { recentMoves } from "./history.ts";

export function detectUnusable(
  context: TransitionContext,
  draft: DataStoreDraft,
  lease: LeaseRecord,
): Finding | null {
  const { holderState } = draft;
  const { inspection } = draft.local;
  if (!holderState || inspection?.state !== "primary") return null;
  const { change, unusable: before } = holderState;
  // A planned change closes the gate itself.
  const facts = change && !isBeforePause(change) ? null : suspiciousFacts(context, draft, lease, inspection);
  const symptom = facts && findSymptom(facts);
  if (!facts || !symptom) {
    if (before) patchHolderState(draft, { unusable: undefined });
    return null;
  }
  // Behind a dead gate, later WAL contains no acknowledged write.
  const isStillDead = symptom.kind === "gate-dead" && before?.symptom === "gate-dead";
  const position = isStillDead ? before.position : inspection.position;
  const since = before?.since ?? context.at;
  patchHolderState(draft, { unusable: { symptom: symptom.kind, since, position } });
  const hasLastMoveHelped = recentMoves(draft, since).every(({ ageMs }) => probationMs <= ageMs);
  return { ...usabilityFinding(symptom, facts, position), hasLastMoveHelped };
}

/** What a vacant lease says about its primary: that it was unusable, or nothing (USABLE-5). A failed claim changes neither. */
export function abandonment(
  { at, state }: TransitionContext,
  { epoch, unusable, move }: HolderState,
  lease: LeaseRecord,
): Pick<LeaseRecord, "abandoned"> {
  if (!unusable || move?.decision.kind !== "fail-over" || isAboutStorage(move.cause))
    return lease.abandoned && lease.phase === "committed" ? { abandoned: undefined } : {};
  return {
    abandoned: {
      epoch,
      unusableMs: Math.round(unusableAfterMs(state.topology.profile) + at - unusable.since),
      successors: move.decision.successors,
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
