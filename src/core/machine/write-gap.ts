/** How long writes had already stopped when a holder gave up its lease. The next holder dates its incident back by that time. */
import type { LeaseRecord, WriteGap } from "../model/record.ts";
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

/** The gap that a vacant lease states. Before 0.7.0, only its reason had the times. */
export function recordedWriteGap({ writeGap, epoch, because }: LeaseRecord): Omit<WriteGap, "epoch"> {
  if (writeGap?.epoch === epoch) return writeGap;
  const [, pauseMs] = /^handed over .* after a pause of (\d+) ms/.exec(because) ?? [];
  const [, stuckMs] = /has (?:been full|not answered) for (\d+) ms/.exec(because) ?? [];
  return { ...(pauseMs && { pauseMs: Number(pauseMs) }), ...(stuckMs && { stuckMs: Number(stuckMs) }) };
}
