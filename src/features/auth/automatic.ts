/**
 * Derives audit entries for an agent's automatic actions from its state, so that no decision depends on
 * auditing.
 */

import type { AgentState, DataStoreState } from "../../core/machine/state.ts";
import { isUpdateRestart } from "../../core/model/package-update.ts";
import type { AuditNote } from "../../ports/audit.ts";

/**
 * Returns the agent's actions between two states. `before` is null after a start; the agent may have acted in
 * an earlier process.
 */
export function automaticActions(before: AgentState | null, after: AgentState): readonly AuditNote[] {
  const restarts = before && before.requests !== after.requests ? updateRestarts(before, after) : [];
  if (before?.dataStores === after.dataStores) return restarts;
  const actions = Object.values(after.dataStores).flatMap((current) => {
    const previous = before?.dataStores[current.dataStore.name];
    return previous === current ? [] : dataStoreActions(after.self, previous, current);
  });
  return [...restarts, ...actions];
}

/** Restarts after package updates that this agent has just begun. */
function updateRestarts(
  before: AgentState,
  { self, requests, dataStores }: AgentState,
): readonly AuditNote[] {
  return Object.values(requests).flatMap(({ record }) => {
    const { id, status, why } = record;
    const on = record.dataStore ?? "";
    const epoch = dataStores[on]?.holderState?.epoch;
    const hasBegun = status === "running" && before.requests[id]?.record.status !== "running";
    if (!hasBegun || !isUpdateRestart(record) || epoch === undefined) return [];
    return {
      id,
      who: `agent ${self}`,
      how: "rule",
      outcome: "done",
      act: "restart",
      on,
      epoch,
      why,
      evidence: { request: id },
    };
  });
}

function dataStoreActions(
  self: string,
  previous: DataStoreState | undefined,
  current: DataStoreState,
): readonly AuditNote[] {
  const { dataStore, lease, incident, local, member, holderState } = current;
  const notes: AuditNote[] = [];
  const idOf = (act: string, epoch: number) => `${act}/${dataStore.name}/${epoch}`;
  const note = (
    act: string,
    epoch: number,
    why: string,
    evidence: AuditNote["evidence"],
    more: Pick<AuditNote, "unless"> = {},
  ) =>
    notes.push({
      id: idOf(act, epoch),
      ...more,
      who: `agent ${self}`,
      how: "rule",
      outcome: "done",
      on: dataStore.name,
      act,
      epoch,
      why,
      evidence,
    });
  const record = lease?.record;
  const hasPhaseChanged = record !== undefined && record.phase !== previous?.lease?.record.phase;
  const hasEpochChanged = record !== undefined && record.epoch !== previous?.lease?.record.epoch;
  if (record && (hasPhaseChanged || hasEpochChanged) && record.holder === member) {
    const { epoch, phase } = record;
    if (phase === "committed" && incident?.record.epoch === epoch) {
      const { id, kind, isRestore, from, to, because } = incident.record;
      note(isRestore ? "restore" : kind, epoch, because, {
        incident: id,
        to,
        ...(from !== null && { from }),
        ...(incident.request !== "" && { request: incident.request }),
      });
    }
    if (phase === "vacant" && previous?.lease) note("give-up", epoch, record.because, { member });
  }
  if (member !== null && (previous?.local.firedEpoch ?? 0) < local.firedEpoch)
    note(
      "fence",
      local.firedEpoch,
      "no keepalive came before the deadline, so the fencer killed the member's processes",
      { member },
      // Keepalives also stop after a graceful shutdown.
      { unless: idOf("give-up", local.firedEpoch) },
    );
  if (holderState && holderState.frozen === "lease" && previous?.holderState?.frozen !== "lease")
    note("freeze", holderState.epoch, "the lease could not be renewed in time, so writes wait", {
      member: member ?? "",
    });
  return notes;
}
