/** Enforces an RPO at the primary (TRAP-1): tracks the age of writes that no published position covers, and holds writes before they are too old. */

import type { Lsn } from "../model/database/lsn.ts";
import type { InstantMs } from "../model/time.ts";
import { freeze, gateModeOf, orderGate, rpoBoundOf, suspendsQuorum } from "./guards.ts";
import type { HolderState } from "./state.ts";
import { type DataStoreDraft, isGivingUp, patchHolderState, runOp, type Transition, wakeBy } from "./turn.ts";

const samplesMax = 600;

/** Records when unreplicated writes may have been acknowledged. Must run before the steps that enforce the RPO. */
export function trackUnreplicatedWrites(turn: Transition, draft: DataStoreDraft): void {
  const { local, tenure: holderState } = draft;
  const inspection = local.sight;
  if (!holderState || isGivingUp(holderState) || inspection?.state !== "primary") return;
  const bound = rpoBoundOf(draft);
  if (!bound) return;
  // New writes count from the previous inspection, because they may have been acknowledged right after it (P3).
  const samples = withSample(
    holderState.track,
    holderState.trackedAt,
    inspection.position,
    bound.maxMs / samplesMax,
  ).filter(([, lsn]) => lsn > bound.position);
  const isNewInspection = holderState.trackedAt < local.sightAt;
  patchHolderState(draft, { track: samples, trackedAt: local.sightAt });
  // The gate uses the latest measurement.
  if (isNewInspection && holderState.gateOpen && gateModeOf(holderState) === "open") orderGate(turn, draft);
}

/** The oldest entry decides when writes are held, so none is dropped. Instead, new writes join the last entry and count as that old. */
function withSample(
  samples: HolderState["track"],
  since: InstantMs,
  position: Lsn,
  stepMs: number,
): HolderState["track"] {
  const last = samples.at(-1);
  if (last && position <= last[1]) return samples;
  if (last && (since < last[0] + stepMs || samplesMax <= samples.length))
    return samples.with(-1, [last[0], position]);
  return [...samples, [since, position]];
}

/** When writes must be held. Half of the RPO is reserved for publishing and freezing. */
export function rpoDueAt(draft: DataStoreDraft): InstantMs {
  const bound = rpoBoundOf(draft);
  const oldestUnreplicated = bound && draft.tenure?.track.find(([, lsn]) => lsn > bound.position);
  return bound && oldestUnreplicated ? oldestUnreplicated[0] + bound.maxMs / 2 : Number.POSITIVE_INFINITY;
}

/** Holds or releases writes. `replicated` is the position that the next renewal would publish. */
export function enforceRpo(turn: Transition, draft: DataStoreDraft, replicated: Lsn): void {
  const { tenure: holderState } = draft;
  if (!holderState) return;
  const bound = rpoBoundOf(draft);
  // Compare the instant and not the age: with another rounding the timer would fire too early again and again.
  const holdAt = rpoDueAt(draft);
  // Publish new positions well before the limit. Otherwise each renewal would begin with a freeze.
  const shouldPublish = bound !== null && holdAt - bound.maxMs / 4 <= turn.at && replicated > bound.position;
  if (shouldPublish && turn.at < holderState.nextRenewAt && !draft.write) {
    patchHolderState(draft, { nextRenewAt: turn.at });
    wakeBy(draft, turn.at);
  }
  // A planned change holds writes itself. Until it does, only the gate enforces the RPO.
  if (suspendsQuorum(holderState)) return;
  if (holdAt <= turn.at) freeze(turn, draft, "rpo");
  else wakeBy(draft, holdAt);
  const { guard, guardRetryAt } = draft.local;
  if (turn.at < holdAt && holderState.frozen === "rpo" && !guard) {
    if (turn.at < guardRetryAt) return wakeBy(draft, guardRetryAt);
    patchHolderState(draft, { frozen: "" });
    runOp(turn, draft, { kind: "thaw" }, turn.state.timing.endWithinMs);
  }
}
