/** Enforces an RPO at the primary (TRAP-1): tracks the age of writes that no published position covers, and holds writes before they are too old. */

import type { Lsn } from "../model/database/lsn.ts";
import type { InstantMs } from "../model/time.ts";
import { freeze, gateModeOf, orderGate, rpoBoundOf, suspendsQuorum } from "./guards.ts";
import type { Tenure } from "./state.ts";
import type { DataStoreDraft, Transition } from "./turn.ts";
import { patchTenure, runOp, wakeBy } from "./turn.ts";

const trackMax = 600;

/** Records when unreplicated writes may have been acknowledged. Must run before the steps that enforce the RPO. */
export function trackUnreplicatedWrites(turn: Transition, draft: DataStoreDraft): void {
  const { local, tenure } = draft;
  if (!tenure || tenure.over || local.sight?.state !== "primary") return;
  const bound = rpoBoundOf(draft);
  if (!bound) return;
  // New writes count from the previous inspection, because they may have been acknowledged right after it (P3).
  const track = extended(tenure.track, tenure.trackedAt, local.sight.position, bound.maxMs / trackMax).filter(
    ([, lsn]) => lsn > bound.position,
  );
  const isNewInspection = tenure.trackedAt < local.sightAt;
  patchTenure(draft, { track, trackedAt: local.sightAt });
  // The gate uses the latest measurement.
  if (isNewInspection && tenure.gateOpen && gateModeOf(tenure) === "open") orderGate(turn, draft);
}

/** The oldest entry decides when writes are held, so none is dropped. Instead, new writes join the last entry and count as that old. */
function extended(track: Tenure["track"], since: InstantMs, position: Lsn, stepMs: number): Tenure["track"] {
  const last = track.at(-1);
  if (last && position <= last[1]) return track;
  if (last && (since < last[0] + stepMs || trackMax <= track.length))
    return track.with(-1, [last[0], position]);
  return [...track, [since, position]];
}

/** When writes must be held. Half of the RPO is reserved for publishing and freezing. */
export function rpoDueAt(draft: DataStoreDraft): InstantMs {
  const bound = rpoBoundOf(draft);
  const beyond = bound && draft.tenure?.track.find(([, lsn]) => lsn > bound.position);
  return bound && beyond ? beyond[0] + bound.maxMs / 2 : Number.POSITIVE_INFINITY;
}

/** Holds or releases writes. `copied`: the position that the next renewal would publish. */
export function enforceRpo(turn: Transition, draft: DataStoreDraft, copied: Lsn): void {
  const { tenure } = draft;
  if (!tenure) return;
  const bound = rpoBoundOf(draft);
  // Compare the instant and not the age: with another rounding the timer would fire too early again and again.
  const holdAt = rpoDueAt(draft);
  // Publish new positions well before the limit. Otherwise each renewal would begin with a freeze.
  const early = bound !== null && holdAt - bound.maxMs / 4 <= turn.at && copied > bound.position;
  if (early && turn.at < tenure.nextRenewAt && !draft.write) {
    patchTenure(draft, { nextRenewAt: turn.at });
    wakeBy(draft, turn.at);
  }
  // A planned change holds writes itself. Until it does, only the gate enforces the RPO.
  if (suspendsQuorum(tenure)) return;
  if (holdAt <= turn.at) freeze(turn, draft, "rpo");
  else wakeBy(draft, holdAt);
  const { guard, guardRetryAt } = draft.local;
  if (turn.at < holdAt && tenure.frozen === "rpo" && !guard) {
    if (turn.at < guardRetryAt) return wakeBy(draft, guardRetryAt);
    patchTenure(draft, { frozen: "" });
    runOp(turn, draft, { kind: "thaw" }, turn.state.timing.endWithinMs);
  }
}
