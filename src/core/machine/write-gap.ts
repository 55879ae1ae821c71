/** How long writes had already stopped when a holder gave up its lease. The next holder dates its incident back by that time. */
import type { WriteGap } from "../model/record.ts";
import type { InstantMs } from "../model/time.ts";
import type { HolderState } from "./state.ts";

/** Returns nothing if writes worked until the holder gave up. */
export function writeGapOf(holderState: HolderState, now: InstantMs): WriteGap | undefined {
  const { epoch, change, finalPosition, hungSince, diskFullSince } = holderState;
  if (finalPosition === null) {
    const since = hungSince ?? diskFullSince;
    return since === null ? undefined : { epoch, stuckMs: Math.round(now - since) };
  }
  const hold = change?.log.findLast(({ step, event }) => step === "hold" && event === "started");
  const stop = change?.log.findLast(({ step }) => step === "stop");
  return hold && { epoch, pauseMs: Math.round((stop?.at ?? now) - hold.at) };
}
