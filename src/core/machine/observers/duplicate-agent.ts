/**
 * Detects a second agent with this agent's identity, as after cloning a host.
 *
 * RIVAL-1. An agent writes its record by compare-and-swap. Once its own record is in the store, a delayed write of a dead
 *   process cannot replace it, so a record with another `boot` comes from a running agent.
 * RIVAL-2. The agent that started later exits. Its reports cannot support a claim: its members would have to be sealed
 *   against an expired lease, and it first waits a full lease (LEASE-2). The other agent writes sooner.
 * RIVAL-3. An agent that is resumed or cloned from a memory snapshot looks like the original to other agents. It restarts
 *   when it finds a record with its own `boot` that it has not written.
 */
import type { HostName } from "../../model/id.ts";
import { type AgentRecord, recordKeys } from "../../model/record.ts";
import type { AgentEventBody } from "../event.ts";

/**
 * `earlier` and `later` say when the duplicate agent started, relative to this one. `resumed` means that this agent runs from
 * a memory snapshot. This agent must exit on `earlier` and `resumed`.
 */
export type DuplicateAgent = "earlier" | "later" | "resumed" | null;

/** `beat`: number of the last record that this agent has written. */
export type DuplicateAgentWatch = (event: AgentEventBody, heartbeatNumber: number) => DuplicateAgent;

export function createDuplicateAgentWatch(host: HostName, boot: string): DuplicateAgentWatch {
  let previousBoot = "";
  let hasWritten = false;
  let newestRevision = 0;
  return (event, heartbeatNumber) => {
    if (event.kind !== "record-changed" || event.key !== recordKeys.agent(host) || !event.record) return null;
    // An older record comes from a control store that was restored from a backup.
    if (event.revision < newestRevision) return null;
    newestRevision = event.revision;
    const { boot: writerBoot, beat: storedHeartbeatNumber } = event.record as AgentRecord;
    if (writerBoot === boot && heartbeatNumber < storedHeartbeatNumber) return "resumed";
    if (writerBoot === boot) hasWritten = true;
    else if (hasWritten) return writerBoot === previousBoot ? "earlier" : "later";
    else previousBoot = writerBoot;
    return null;
  };
}
