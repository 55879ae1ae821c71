/** Enforces an RPO at the primary (TRAP-1): tracks the age of its writes, and holds new ones before unreplicated ones are too old. */

import type { Lsn } from "../../model/database/lsn.ts";
import type { InstantMs, SpanMs } from "../../model/time.ts";
import {
  type DataStoreDraft,
  isGivingUpLease,
  patchHolderState,
  runOp,
  scheduleWakeUp,
  type TransitionContext,
} from "../context.ts";
import { freeze, gateModeOf, sendGateMode, suspendsQuorum } from "../fencing.ts";
import { invalidateRouting } from "../routing.ts";
import { firstWriteAfter, publishedBoundOf, rpoDueAt } from "../rpo/bound.ts";
import { trackProgress } from "../rpo/standbys.ts";
import type { WalSamples } from "../state.ts";

const samplesMax = 600;

/** Records when writes may have been acknowledged, and how far each standby is. Must run before the steps that enforce the RPO. */
export function trackWrites(context: TransitionContext, draft: DataStoreDraft): void {
  const { dataStore, local, holderState } = draft;
  const { inspection, inspectionStartedAt } = local;
  if (!holderState || isGivingUpLease(holderState) || inspection?.state !== "primary") return;
  // An old position would hide the writes since then.
  if (inspection.isBusy) return;
  const bound = publishedBoundOf(draft);
  const rpoMs = Math.max(dataStore.rpoMs, bound?.maxMs ?? 0);
  if (rpoMs === 0) return;
  const { walSamples, walSampledAt, progress } = holderState;
  const isNewInspection = walSampledAt < inspectionStartedAt;
  if (progress && !isNewInspection && inspection.position <= (walSamples.at(-1)?.[1] ?? 0)) return;
  // New writes count from the previous inspection, because they may have been acknowledged right after it (P3).
  const samples = withSample(walSamples, walSampledAt, inspection.position, rpoMs / samplesMax);
  patchHolderState(draft, {
    walSamples: withOldSamplesJoined(samples, inspectionStartedAt - rpoMs),
    walSampledAt: inspectionStartedAt,
  });
  trackProgress(context, draft);
  // The gate uses the latest measurement.
  if (bound && isNewInspection && holderState.gateOpen && gateModeOf(holderState) === "open")
    sendGateMode(context, draft);
}

/** The oldest entry decides when writes are held, so none is dropped. Instead, new writes join the last entry and count as that old. */
function withSample(samples: WalSamples, since: InstantMs, position: Lsn, stepMs: SpanMs): WalSamples {
  const last = samples.at(-1);
  if (last && position <= last[1]) return samples;
  if (last && since < last[0] + stepMs) return samples.with(-1, [last[0], position]);
  return [...samples, [since, position]];
}

/** Writes that are older than the RPO need no exact age, so they share the first entry. This bounds the list. */
function withOldSamplesJoined(samples: WalSamples, before: InstantMs): WalSamples {
  const lastOld = samples.findLastIndex(([at]) => at < before);
  const [first, last] = [samples[0], samples[lastOld]];
  return first && last && first !== last ? [[first[0], last[1]], ...samples.slice(lastOld + 1)] : samples;
}

/** Holds or releases writes. `replicated` is the position that the next renewal would publish. */
export function enforceRpo(context: TransitionContext, draft: DataStoreDraft, replicated: Lsn): void {
  const { holderState } = draft;
  if (!holderState) return;
  // The published position stays recent, because only it reveals a standby that was rolled back (PROOF-3).
  const published = publishedBoundOf(draft);
  const shouldPublish =
    published !== null &&
    published.position < replicated &&
    firstWriteAfter(draft, published.position) + published.maxMs / 4 <= context.at;
  if (shouldPublish && context.at < holderState.nextRenewAt && !draft.write) {
    patchHolderState(draft, { nextRenewAt: context.at });
    scheduleWakeUp(draft, context.at);
  }
  // A planned change holds writes itself. Until it does, only the gate enforces the RPO.
  if (suspendsQuorum(holderState)) return;
  // Compare the instant and not the age: with another rounding the timer would fire too early again and again.
  const holdAt = rpoDueAt(draft);
  if (holdAt <= context.at) freeze(context, draft, "rpo");
  else scheduleWakeUp(draft, holdAt);
  const { fencingOp, fencingRetryAt } = draft.local;
  if (context.at < holdAt && holderState.frozen === "rpo" && !fencingOp) {
    if (context.at < fencingRetryAt) return scheduleWakeUp(draft, fencingRetryAt);
    patchHolderState(draft, { frozen: "" });
    // The gate must not rely on the freeze any longer (GATE-6).
    if (holderState.gateOpen && gateModeOf(holderState) !== "closed") sendGateMode(context, draft);
    invalidateRouting(context);
    runOp(context, draft, { kind: "thaw" }, context.state.timing.endWithinMs);
  }
}
