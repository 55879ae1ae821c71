/**
 * Decides about a primary that does not respond to its agent.
 *
 * BUSY-1. A primary that works keeps its lease, however late its inspection is. One that neither responds nor works is hung: its lease
 *   is not renewed, and it is replaced like one that has crashed.
 * BUSY-2. A primary that hangs within the hold-down after it took over keeps its lease too, because the cause has probably followed it.
 *   A suspended one does not: no load can cause that.
 * BUSY-3. A primary that is busy, but for a minute has neither responded nor sent WAL to a standby, spins.
 *
 * `decide/voluntary-move.ts` decides whether a primary of BUSY-2 or BUSY-3 moves.
 */

import type { Finding } from "../../decide/voluntary-move.ts";
import { storagePolicyOf } from "../../model/database/storage.ts";
import { describeSpan } from "../../model/primitives/describe.ts";
import type { LeaseRecord } from "../../model/record.ts";
import { NEVER, type SpanMs } from "../../model/time.ts";
import { type DataStoreDraft, patchHolderState, type TransitionContext } from "../context.ts";
import { reportsOf } from "../reports.ts";

/** Twelve times the wait of an inspection among a thousand busy backends on one core. */
const spinsAfterMs: SpanMs = 60_000;

/** BUSY-2 */
export function isHangHeldDown(
  { at, state }: TransitionContext,
  { holderState, local }: DataStoreDraft,
): boolean {
  const { inspection } = local;
  if (inspection?.state !== "hung" || inspection.isSuspended || holderState?.tookOverAt === undefined)
    return false;
  return at < holderState.tookOverAt + storagePolicyOf(state.topology).holdDownMs;
}

export function detectUnresponsive(
  context: TransitionContext,
  draft: DataStoreDraft,
  { holder }: LeaseRecord,
): Finding | null {
  const { hungSince = null, tookOverAt } = draft.holderState ?? {};
  const hasHung =
    isHangHeldDown(context, draft) && (hungSince ?? NEVER) + context.state.timing.hungMs <= context.at;
  if (!spins(context, draft) && !hasHung) return null;
  return {
    cause: "unresponsive",
    text: hasHung
      ? `${holder} does not respond`
      : `${holder} is busy, but for ${describeSpan(spinsAfterMs)} has neither responded to its agent nor sent WAL`,
    isBetter: () => true,
    noneBetterText: "no standby can take over",
    ...(tookOverAt !== undefined && { tookOverAgoMs: context.at - tookOverAt }),
  };
}

/** BUSY-3 */
function spins(context: TransitionContext, draft: DataStoreDraft): boolean {
  const before = draft.holderState?.busy;
  const { isBusy, hasResponded } = draft.local.inspection ?? {};
  if (!isBusy || hasResponded) {
    if (before) patchHolderState(draft, { busy: undefined });
    return false;
  }
  const sent = Math.max(...[...reportsOf(context, draft).values()].map(({ position }) => position));
  if (before && sent <= before.sent) return before.since + spinsAfterMs <= context.at;
  patchHolderState(draft, { busy: { sent, since: context.at } });
  return false;
}
