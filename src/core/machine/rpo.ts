/** Enforces an RPO at the primary (TRAP-1): tracks the age of writes that no published position covers, and holds writes before they are too old. */

import type { Lsn } from "../model/database/lsn.ts";
import type { InstantMs } from "../model/time.ts";
import {
  type DataStoreDraft,
  isGivingUpLease,
  patchHolderState,
  runOp,
  scheduleWakeUp,
  type TransitionContext,
} from "./context.ts";
import { freeze, gateModeOf, rpoBoundOf, sendGateMode, suspendsQuorum } from "./fencing.ts";
import type { WalSamples } from "./state.ts";

const samplesMax = 600;

/** Records when unreplicated writes may have been acknowledged. Must run before the steps that enforce the RPO. */
export function trackUnreplicatedWrites(context: TransitionContext, draft: DataStoreDraft): void {
  const { local, holderState } = draft;
  const { inspection } = local;
  if (!holderState || isGivingUpLease(holderState) || inspection?.state !== "primary") return;
  const bound = rpoBoundOf(draft);
  if (!bound) return;
  // New writes count from the previous inspection, because they may have been acknowledged right after it (P3).
  const samples = withSample(
    holderState.walSamples,
    holderState.walSampledAt,
    inspection.position,
    bound.maxMs / samplesMax,
  ).filter(([, lsn]) => lsn > bound.position);
  const isNewInspection = holderState.walSampledAt < local.inspectionStartedAt;
  patchHolderState(draft, { walSamples: samples, walSampledAt: local.inspectionStartedAt });
  // The gate uses the latest measurement.
  if (isNewInspection && holderState.gateOpen && gateModeOf(holderState) === "open")
    sendGateMode(context, draft);
}

/** The oldest entry decides when writes are held, so none is dropped. Instead, new writes join the last entry and count as that old. */
function withSample(samples: WalSamples, since: InstantMs, position: Lsn, stepMs: number): WalSamples {
  const last = samples.at(-1);
  if (last && position <= last[1]) return samples;
  if (last && (since < last[0] + stepMs || samplesMax <= samples.length))
    return samples.with(-1, [last[0], position]);
  return [...samples, [since, position]];
}

/** When writes must be held. Half of the RPO is reserved for publishing and freezing. */
export function rpoDueAt(draft: DataStoreDraft): InstantMs {
  const bound = rpoBoundOf(draft);
  const oldestUnreplicated = bound && draft.holderState?.walSamples.find(([, lsn]) => lsn > bound.position);
  return bound && oldestUnreplicated ? oldestUnreplicated[0] + bound.maxMs / 2 : Number.POSITIVE_INFINITY;
}

/** Holds or releases writes. `replicated` is the position that the next renewal would publish. */
export function enforceRpo(context: TransitionContext, draft: DataStoreDraft, replicated: Lsn): void {
  const { holderState } = draft;
  if (!holderState) return;
  const bound = rpoBoundOf(draft);
  // Compare the instant and not the age: with another rounding the timer would fire too early again and again.
  const holdAt = rpoDueAt(draft);
  // Publish new positions well before the limit. Otherwise each renewal would begin with a freeze.
  const shouldPublish =
    bound !== null && holdAt - bound.maxMs / 4 <= context.at && replicated > bound.position;
  if (shouldPublish && context.at < holderState.nextRenewAt && !draft.write) {
    patchHolderState(draft, { nextRenewAt: context.at });
    scheduleWakeUp(draft, context.at);
  }
  // A planned change holds writes itself. Until it does, only the gate enforces the RPO.
  if (suspendsQuorum(holderState)) return;
  if (holdAt <= context.at) freeze(context, draft, "rpo");
  else scheduleWakeUp(draft, holdAt);
  const { fencingOp, fencingRetryAt } = draft.local;
  if (context.at < holdAt && holderState.frozen === "rpo" && !fencingOp) {
    if (context.at < fencingRetryAt) return scheduleWakeUp(draft, fencingRetryAt);
    patchHolderState(draft, { frozen: "" });
    runOp(context, draft, { kind: "thaw" }, context.state.timing.endWithinMs);
  }
}
