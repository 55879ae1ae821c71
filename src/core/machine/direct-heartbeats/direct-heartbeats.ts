/**
 * Sends and acknowledges the direct heartbeats that postpone a short deadline. One heartbeat covers all leases of its sender.
 *
 * DIRECT-1. An agent acknowledges no heartbeat for a lease revision on which it may have voted. It forgets its votes in a restart,
 *   while a claim that counted them may still be in flight, so it first waits for a renewal. Any two majorities share a host (VOTER-1),
 *   so the gate cannot be open while a majority has voted.
 * DIRECT-2. A restarted agent has also forgotten its acknowledgements and promises, so it casts no early vote for one lease.
 * DIRECT-3. An agent that is about to stop withdraws its short deadlines, so that its restart holds no client.
 */

import { withDelay } from "../../lease/fit.ts";
import { directHeartbeatEveryMs } from "../../lease/short-deadline.ts";
import type { HostName } from "../../model/id.ts";
import { type DirectHeartbeat, shortDeadlineOf } from "../../model/record.ts";
import { type InstantMs, NEVER } from "../../model/time.ts";
import { votersOf } from "../../model/voters.ts";
import { isStartingUp, isStarved } from "../adaptive-timing.ts";
import { type DataStoreDraft, nextId, patchHolderState, type TransitionContext } from "../context.ts";
import { extendGateDeadlines, heardAt } from "../fencing.ts";
import { hasVoted, mayHaveForgottenVote } from "../lease-extension.ts";
import {
  majorityAcknowledgedAt,
  sendsDirectHeartbeats,
  shortDeadlineToObey,
} from "../short-deadline/holder-deadline.ts";
import type { AgentState, DataStoreState } from "../state.ts";

/** An acknowledgement of an older one could not postpone even the longest short deadline. */
const heartbeatsMax = 18;

/** Returns when the next heartbeat is due. */
export function sendDirectHeartbeatIfDue(context: TransitionContext): InstantMs {
  const { at, state } = context;
  if (!state.silences) return NEVER;
  const { directHeartbeats = [], self, boot } = state;
  const dueAt = (directHeartbeats.at(-1)?.sentAt ?? Number.NEGATIVE_INFINITY) + directHeartbeatEveryMs;
  if (at < dueAt) return dueAt;
  const held = Object.values(state.dataStores).filter((current) => sendsDirectHeartbeats(state, current));
  const regions = held.length === 0 ? [] : votersOf(state.topology).filter((host) => host !== self);
  if (regions.length === 0) return NEVER;
  const id = nextId(context);
  state.directHeartbeats = [...directHeartbeats, { id, sentAt: at }].slice(-heartbeatsMax);
  const epochs = Object.fromEntries(held.map((one) => [one.dataStore.name, one.holderState?.epoch ?? 0]));
  context.commands.push({
    kind: "send-heartbeat",
    regions,
    heartbeat: { kind: "request", boot, id, epochs },
  });
  return at + directHeartbeatEveryMs;
}

/** It only postpones deadlines, so nothing else needs to be decided again. */
export function handleDirectHeartbeat(
  context: TransitionContext,
  from: HostName,
  heartbeat: DirectHeartbeat,
): void {
  const dataStores = { ...context.state.dataStores };
  const epochs: Record<string, number> = {};
  for (const current of Object.values(dataStores)) {
    const { name } = current.dataStore;
    const record = current.lease?.record;
    if (record?.phase !== "committed" || record.epoch !== heartbeat.epochs[name]) continue;
    const draft: DataStoreDraft = { ...current };
    if (heartbeat.kind === "acknowledgement") handleAcknowledgement(context, draft, from, heartbeat);
    else if (!hasVoted(context, draft) && !mayHaveForgottenVote(draft)) {
      draft.acknowledgedAt = context.at;
      epochs[name] = record.epoch;
    }
    dataStores[name] = draft;
  }
  context.state.dataStores = dataStores;
  if (Object.keys(epochs).length === 0) return;
  const acknowledgement = {
    ...heartbeat,
    kind: "acknowledgement",
    epochs,
    ...(isStarved(context) && { isStarved: true }),
  } as const;
  context.commands.push({ kind: "send-heartbeat", regions: [from], heartbeat: acknowledgement });
}

function handleAcknowledgement(
  context: TransitionContext,
  draft: DataStoreDraft,
  from: HostName,
  { boot, id, isStarved: isPeerStarved }: DirectHeartbeat,
): void {
  const { state } = context;
  const { holderState } = draft;
  const sentAt = state.directHeartbeats?.find((sent) => sent.id === id)?.sentAt;
  if (!holderState || boot !== state.boot || sentAt === undefined) return;
  const { acknowledgedBy = {} } = holderState;
  if (sentAt <= (acknowledgedBy[from] ?? Number.NEGATIVE_INFINITY)) return;
  const before = { ...draft };
  patchHolderState(draft, { acknowledgedBy: { ...acknowledgedBy, [from]: sentAt } });
  if (majorityAcknowledgedAt(state, draft) <= heardAt(state, before)) return;
  if (shortDeadlineToObey(context, before) !== undefined && !isPeerStarved) recordSilence(context, before);
  patchHolderState(draft, { roundTripMs: Math.min(holderState.roundTripMs ?? NEVER, context.at - sentAt) });
  if (holderState.gateOpen) extendGateDeadlines(context, draft);
}

/** SHORT-4. Records how long a holder has waited for the acknowledgement of a majority, beyond the usual. */
export function recordSilence(context: TransitionContext, current: DataStoreState): void {
  const { at, state } = context;
  const roundTripMs = current.holderState?.roundTripMs;
  const silenceMs = at - heardAt(state, current) - directHeartbeatEveryMs - (roundTripMs ?? NEVER);
  if (state.silences && Number.isFinite(silenceMs) && !isStartingUp(context) && !isStarved(context))
    state.silences = withDelay(state.silences, at, silenceMs);
}

/** DIRECT-3, LEASE-11. Makes a renewal due, which states no short deadline. The gate may also obey one that no write has stated yet. */
export function withdrawShortDeadline(context: TransitionContext, draft: DataStoreDraft): void {
  if (!draft.holderState) return;
  patchHolderState(draft, { nextRenewAt: context.at });
  if (draft.holderState.gateOpen) extendGateDeadlines(context, draft);
}

/** DIRECT-3. Whether a gate of this agent would hold soon after it stops. */
export function holdsShortDeadline({ dataStores }: AgentState): boolean {
  return Object.values(dataStores).some(({ holderState, lease, write }) =>
    [lease, write].some((one) => holderState && one && shortDeadlineOf(one.record) !== undefined),
  );
}
