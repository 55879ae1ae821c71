/**
 * Keeps a majority that starts cold from electing a primary beside one that an operator has recovered elsewhere (ADR 0065).
 *
 * COLD-1. A recovery rests on the operator's word that the other hosts are off. An agent that has just started may have been one
 *   of them, so it is cold: it neither claims nor promotes.
 * COLD-2. It is warm for good once every host that may have recovered writes to this store, or an operator approves. A running
 *   primary or a warm agent also proves that the store was not replaced, so a rolling restart never waits.
 * COLD-3. Only a host with a member can have recovered. In mode `auto`, only one without a vote is suspected, because recovery is
 *   its normal procedure: any two of three sites must start by themselves.
 * COLD-4. If the topology has a bucket, a host with a vote is suspected too, until an agent has read the archive and found no primary
 *   of a later recovery. A bucket that does not respond proves nothing, so the agent keeps waiting.
 */

import { hostOf } from "../../model/hosts.ts";
import type { HostName } from "../../model/id.ts";
import { coldStartAdvice, describeColdStart } from "../../model/pending-decision.ts";
import type { RequestRecord } from "../../model/record.ts";
import { votingHosts } from "../../model/voters.ts";
import {
  type DataStoreDraft,
  note,
  requestHeartbeat,
  scheduleWakeUp,
  type TransitionContext,
} from "../context.ts";
import { isApproval } from "../requests.ts";
import type { AgentState } from "../state.ts";
import { isKnownAlive } from "../state.ts";

/** COLD-1. Returns whether the local member must wait, and records why. */
export function awaitsWarmStart(context: TransitionContext, draft: DataStoreDraft): boolean {
  const { state } = context;
  const { name, shared } = draft.dataStore;
  // Every region of an active-active data store writes anyway.
  if (!state.isCold || shared) return false;
  const awaits = unheardHosts(state);
  const askAt = (draft.lease?.seenAt ?? state.startedAt) + state.timing.silentMs;
  if (context.at < askAt) {
    draft.waitReason = `this agent has just started, and waits for the heartbeat of ${awaits.join(", ")}`;
    scheduleWakeUp(draft, askAt);
    return true;
  }
  const because = `${describeColdStart(awaits)}; ${coldStartAdvice(name)}`;
  if (because !== draft.waitReason) note(context, "alarm", name, `not taking over: ${because}`);
  draft.waitReason = because;
  draft.pendingDecision = { because, decision: { kind: "approval", awaits } };
  return true;
}

/** COLD-2. Call it only after the store was read. */
export function watchColdStart(context: TransitionContext, { local, dataStore }: DataStoreDraft): void {
  const { state } = context;
  if (!state.isCold) return;
  const hasPrimary = local.inspection?.state === "primary" && !dataStore.shared;
  const hasWarmAgent = Object.values(state.agents).some(
    (agent) => isKnownAlive(agent) && !agent.record.isCold,
  );
  if (hasPrimary || hasWarmAgent || unheardHosts(state).length === 0) endColdStart(context);
}

/** COLD-2. An approval that was already stored at this agent's start may be older than a recovery, and does not count. */
export function noteNewRequest(context: TransitionContext, request: RequestRecord): void {
  if (context.state.isCold && context.state.storeLoaded && isApproval(request)) endColdStart(context);
}

function endColdStart(context: TransitionContext): void {
  context.state.isCold = false;
  requestHeartbeat(context);
}

/** COLD-3. A host without a record has never joined, and an excluded one belongs to an older store. */
function unheardHosts({ topology, agents, self, mustReadArchive }: AgentState): readonly HostName[] {
  const exempt =
    topology.mode === "auto" && !mustReadArchive ? votingHosts(topology).map(({ name }) => name) : [];
  const hosts = new Set(topology.dataStores.flatMap(({ members }) => members.map(hostOf)));
  return [...hosts].filter((host) => {
    const agent = agents[host];
    return (
      host !== self && !exempt.includes(host) && agent && !agent.record.isExcluded && !isKnownAlive(agent)
    );
  });
}
