/**
 * Prepares a restore in place: the primary's agent restores the data beside its member, and reports its progress in the request. Then the
 * lease machine starts the data store with it (`core/machine/restore.ts`). The request is the only shared state, so after a failover the
 * next primary's agent continues.
 */
import { isRestored } from "../../core/machine/restore.ts";
import type { AgentState, ObservedRequest } from "../../core/machine/state.ts";
import type { ArchiveView } from "../../core/model/archive.ts";
import type { Decision, Task } from "../../core/model/decision.ts";
import type { StoreName } from "../../core/model/id.ts";
import { type RequestRecord, recordKeys } from "../../core/model/record.ts";
import { type ArchiveDestination, type DataStore, hasSameLocalPath } from "../../core/model/topology.ts";

export interface RestoreEffect {
  readonly dataStore: DataStore;
  /** If null, the effect removes restored data that no request needs. */
  readonly request: RequestRecord | null;
  /** In the order in which they are tried. */
  readonly places: readonly ArchiveDestination[];
}

export type Progress = Pick<RequestRecord, "status" | "detail">;

export interface RestoreFacts {
  readonly state: AgentState;
  readonly dataStore: DataStore;
  readonly archives: readonly ArchiveView[];
  readonly task: Task<RestoreEffect, Progress> | undefined;
}

export function decideRestore(facts: RestoreFacts): Decision<RequestRecord, RestoreEffect> {
  const { state, dataStore, task } = facts;
  const { name: id, archive } = dataStore;
  const { lease, local, member } = state.dataStores[id] ?? {};
  const { state: role, restored } = local?.inspection ?? {};
  const { phase, holder, handover } = lease?.record ?? {};
  const isPrimary = phase === "committed" && holder === member && handover === null && role === "primary";
  const open = openRestore(state, id);
  if (task && (task.effect.request?.id !== open?.record.id || (open && !isPrimary))) return { stop: id };
  if (!open) {
    if (task) return task.isRunning ? {} : { stop: id };
    // A member without data may still need it (`returnRetainedData`).
    const isUnused = restored && (restored.isReady || role !== "absent");
    return isUnused
      ? { start: { id, effect: { dataStore, request: null, places: archive?.places ?? [] } } }
      : {};
  }
  if (!isPrimary) return {};
  const { record: request, revision: expect } = open;
  const report = (progress: Progress) =>
    progress.status === request.status && progress.detail === request.detail
      ? {}
      : { write: { key: recordKeys.request(request.id), expect, record: { ...request, ...progress } } };
  if (task) {
    const update = task.report ? report(task.report) : {};
    // The task is forgotten one round after its report, when an inspection has shown the restored data.
    return "write" in update || task.isRunning ? update : { stop: id };
  }
  // The lease machine waits for `running`, which this agent may not have written before it was killed.
  if (restored?.request === request.id && restored.isReady) return report(readyIn(member ?? ""));
  const places = destinationsFor(facts, request);
  // An archive is some seconds behind.
  return places.length === 0
    ? report({ status: "running", detail: "waiting until the archive has all WAL up to the target time" })
    : { start: { id, effect: { dataStore, request, places } } };
}

export function readyIn(member: string): Progress {
  return { status: "running", detail: `${member} is starting from the restored data` };
}

/** Returns the unfinished in-place restore, if any. Every agent selects the same one. */
function openRestore({ requests, dataStores }: AgentState, name: StoreName): ObservedRequest | undefined {
  const lease = dataStores[name]?.lease?.record;
  return Object.values(requests)
    .filter(
      ({ record }) =>
        record.kind === "restore" &&
        record.dataStore === name &&
        (record.status === "pending" || record.status === "running") &&
        !(lease && isRestored(lease, record.id)),
    )
    .sort((a, b) => (a.record.id < b.record.id ? -1 : 1))[0];
}

/** The archive destinations that this region reaches and that have everything up to the target time. */
function destinationsFor({ state, dataStore, archives }: RestoreFacts, { restore }: RequestRecord) {
  const { to = null, from = null } = restore ?? {};
  return (dataStore.archive?.places ?? []).filter((destination) => {
    const view = archives.find((one) => one.dataStore === dataStore.name && one.place === destination.name);
    const isComplete = to === null || (view?.completeAt != null && to <= view.completeAt);
    return (
      isComplete &&
      (from === null ? !hasSameLocalPath(state.self, destination, dataStore) : from === destination.name)
    );
  });
}

/** Returns why a restore request is refused, or null. */
export function whyNoRestore({ name, archive, shared }: DataStore): string | null {
  if (shared)
    return `${name} is active-active: restore it to a separate directory, and copy the rows back from there`;
  if (!archive) return `${name} has no archive: add spec.archive to it`;
  return null;
}

/** After a lost connection, an operator may repeat a restore that has succeeded. Only the last one can be undone. */
export function whyRepeated(
  { requests, dataStores }: AgentState,
  { dataStore, restore, ifEpoch }: Pick<RequestRecord, "dataStore" | "restore" | "ifEpoch">,
): string | null {
  const lease = dataStores[dataStore ?? ""]?.lease?.record;
  const last = requests[lease?.restored?.request ?? ""]?.record;
  const to = restore?.to ?? null;
  if (ifEpoch !== 0 || to === null || last?.restore?.to !== to || last.status === "failed") return null;
  return `${last.by} has restored ${dataStore} to this time already (request ${last.id}). Another restore would set aside the writes since then, and --back could no longer return to the data from before the first. To restore again, add --if-epoch ${lease?.epoch}`;
}
