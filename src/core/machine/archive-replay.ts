/**
 * CLAIM-6. Before a forced failover, every candidate replays the archived WAL that continues its own. A failure is reported, and
 *   does not prevent the failover.
 */
import type { Revision } from "../model/id.ts";
import { sealRevisionOf } from "../model/inspection.ts";
import { archiveRespondsWithinMs } from "../model/promotion.ts";
import type { SpanMs } from "../model/time.ts";
import { whyNotPermitted } from "../model/topology.ts";
import { type DataStoreDraft, runOp, type TransitionContext } from "./context.ts";

/** Only a last resort: the operation limits each of its own steps. */
const replayWithinMs: SpanMs = 300_000;

/**
 * The least time between candidates that replay. The lead of a better candidate (CLAIM-5) must outlast its wait for a
 * destination that only it cannot reach.
 */
export const replayingCandidateDelayMs: SpanMs = archiveRespondsWithinMs / 4;

/** Starts the next step of the replay, and returns whether the claim must wait for it. */
export function replayArchive(context: TransitionContext, draft: DataStoreDraft, basis: Revision): boolean {
  const { dataStore, member, local } = draft;
  if (!member || !local.inspection || sealRevisionOf(local.inspection) !== basis) return false;
  if (local.archiveReplay?.basis === basis) return false;
  if (whyNotPermitted(dataStore, context.state.topology.regions, member) !== "") return false;
  draft.waitReason = `${member} replays newer WAL from the archive before it takes over`;
  runOp(context, draft, { kind: "replay-archive", basis }, replayWithinMs);
  return true;
}
