/** A check's last day, in slots of a few minutes: runs, failures and latency. */
import type { CheckSlot } from "../model/review/checks.ts";
import type { SpanMs, WallMs } from "../model/time.ts";

const slotMs: SpanMs = 5 * 60_000;
const slotsMax = 288;

/** Adds a run to the slots, which are sorted oldest first. */
export function withRun(
  slots: readonly CheckSlot[],
  at: WallMs,
  ok: boolean,
  tookMs: SpanMs,
): readonly CheckSlot[] {
  const begin = Math.floor(at / slotMs) * slotMs;
  const last = slots.at(-1);
  const isSame = last?.at === begin;
  const known = isSame ? last : { at: begin, runs: 0, failed: 0, slowestMs: 0 };
  const slot = {
    at: begin,
    runs: known.runs + 1,
    failed: known.failed + (ok ? 0 : 1),
    slowestMs: Math.max(known.slowestMs, Math.round(tookMs)),
  };
  const before = isSame ? slots.slice(0, -1) : slots;
  // Drop future slots, which would never expire after the clock was set back.
  return [...before.filter((one) => begin - slotsMax * slotMs < one.at && one.at < begin), slot];
}
