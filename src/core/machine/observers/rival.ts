/**
 * Finds a second agent of the same region: somebody has started a copy of its host.
 *
 * RIVAL-1. An agent writes its record by compare-and-swap. So once its own record is in the store, a process that ended before can
 *     replace it no more: a record of another start comes from an agent that runs.
 * RIVAL-2. The one that started later gives way. Nothing that it has told of its copies counts for a claim: they would have to be sealed
 *     against a lease that is over, and it observes a whole one first (LEASE-2). The other agent writes sooner.
 * RIVAL-3. A host that is resumed from a snapshot with its memory, or a copy of it, runs an agent that other agents take for the original.
 *     It finds a record of its own start that it has not written, and starts again.
 */
import type { RegionName } from "../../model/id.ts";
import { type AgentRecord, recordKeys } from "../../model/record.ts";
import type { AgentEventBody } from "../event.ts";

/**
 * `earlier`, `later`: another agent of the region runs that was started before or after this one. `resumed`: this one goes on from the memory
 * of an earlier moment. It must end, and so must one beside an earlier one.
 */
export type Rival = "earlier" | "later" | "resumed" | null;

/** `beat`: number of the last record that this agent has written. */
export type RivalWatch = (event: AgentEventBody, beat: number) => Rival;

export function createRivalWatch(region: RegionName, boot: string): RivalWatch {
  let former = "";
  let isWritten = false;
  let newest = 0;
  return (event, beat) => {
    if (event.kind !== "record-changed" || event.key !== recordKeys.agent(region) || !event.record)
      return null;
    // An older record comes from a control store that was restored from a backup.
    if (event.revision < newest) return null;
    newest = event.revision;
    const { boot: writer, beat: written } = event.record as AgentRecord;
    if (writer === boot && beat < written) return "resumed";
    if (writer === boot) isWritten = true;
    else if (isWritten) return writer === former ? "earlier" : "later";
    else former = writer;
    return null;
  };
}
