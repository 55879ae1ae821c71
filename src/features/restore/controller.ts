/**
 * Prepares a restore in place: the agent beside the primary has the data restored beside its member, and says in the request how far it is.
 * Then the machine lets the data store begin with it (`core/machine/restore.ts`). If this agent or its region is lost, the agent of the next
 * primary goes on, since the request is all that there is to know.
 */

import type { AgentParts } from "../../agent/parts.ts";
import { isRestored } from "../../core/machine/restore.ts";
import type { AgentState, SeenRequest } from "../../core/machine/state.ts";
import type { ArchiveView } from "../../core/model/archive.ts";
import type { RegionName, StoreName } from "../../core/model/id.ts";
import { type RequestRecord, recordKeys } from "../../core/model/record.ts";
import { type ArchivePlace, type DataStore, hasNamesakeIn } from "../../core/model/topology.ts";
import type { Runtime } from "../../runtime/runtime.ts";

const lookEveryMs = 1000;
const writeWithinMs = 2000;

interface Options {
  readonly region: RegionName;
  readonly parts: Pick<AgentParts, "store" | "runArchiveTask" | "log">;
  readonly state: () => AgentState;
  readonly places: () => readonly ArchiveView[];
}

/** The restore in place that is not over; undefined: there is none. Every agent finds the same. */
export function openRestore({ requests, dataStores }: AgentState, name: StoreName): SeenRequest | undefined {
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

export function startRestoring(runtime: Runtime, options: Options): void {
  for (const dataStore of options.state().topology.dataStores)
    if (dataStore.archive) startStore(runtime, options, dataStore);
}

function startStore(
  { signal, clock, every, spawn }: Runtime,
  { region, parts: { store, runArchiveTask, log }, state, places }: Options,
  dataStore: DataStore,
): void {
  const { name, archive, members } = dataStore;
  const own = members.find((member) => member.region === region);
  let task: { readonly request: string; readonly ending: AbortController } | null = null;

  const answer = async (id: string, change: Pick<RequestRecord, "status" | "detail">) => {
    const seen = state().requests[id];
    if (!seen || (seen.record.status !== "pending" && seen.record.status !== "running")) return;
    const within = clock.timeout(writeWithinMs, signal);
    const value = JSON.stringify({ ...seen.record, ...change });
    await store.compareAndSwap(recordKeys.request(id), seen.revision, value, within);
  };

  const restore = async ({ id, restore: wish }: RequestRecord, ending: AbortSignal) => {
    const { to = null, from = null } = wish ?? {};
    const order = { topology: state().topology.name, region, store: dataStore, keyFile: archive?.keyFile };
    const say = (detail: string) => void answer(id, { status: "running", detail }).catch(() => undefined);
    const failures: string[] = [];
    const reached = archive?.places.filter(
      (one) => one.name === from || !hasNamesakeIn(region, one, dataStore),
    );
    for (const place of placesFor(reached ?? [], places(), name, to, from)) {
      say(to === null ? "preparing what was set aside" : `restoring from ${place.name}`);
      try {
        const rates = places().find((one) => one.dataStore === name && one.place === place.name)?.rates;
        const restoredAt = state().dataStores[name]?.lease?.record.restored?.at;
        const task = { ...order, kind: "restore", place, request: id, to, restoredAt, rates } as const;
        await runArchiveTask?.(task, ending, say);
        log("info", `${own?.name} has restored data of ${name} beside its own, and begins with it`);
        return say(`${own?.name} begins with the restored data`);
      } catch (error) {
        if (ending.aborted) return;
        const home = to !== null && place.to.kind === "folder" ? place.to.region : region;
        const where = home === region ? "" : `, which is in ${home}, as ${region} sees it`;
        const because = error instanceof Error ? error.message : String(error);
        failures.push(to === null ? because : `${place.name}${where}: ${because}`);
        if (to === null) break;
      }
    }
    // An archive is some seconds behind.
    if (failures.length === 0) return say("waiting until the archive has everything up to that moment");
    log("warning", `the restore of ${name} failed: ${failures.join("; ")}`);
    await answer(id, { status: "failed", detail: `nothing was changed: ${failures.join("; ")}` });
  };

  const look = async () => {
    const { lease, local } = state().dataStores[name] ?? {};
    const { sight } = local ?? {};
    const asked = openRestore(state(), name)?.record;
    const leads =
      lease?.record.phase === "committed" &&
      lease.record.holder === own?.name &&
      lease.record.handover === null &&
      sight?.state === "primary";
    if (task && (task.request !== asked?.id || !leads)) task.ending.abort();
    if (task || !own || !runArchiveTask) return;
    const [place] = archive?.places ?? [];
    const begin = (request: string, act: (ending: AbortSignal) => Promise<unknown>) => {
      const ending = new AbortController();
      task = { request, ending };
      void spawn("restore", () => act(AbortSignal.any([signal, ending.signal]))).finally(() => {
        task = null;
      });
    };
    if (asked && leads && !(sight.restored?.request === asked.id && sight.restored.isReady))
      begin(asked.id, (ending) => restore(asked, ending));
    // A member without data may still need it (`returnKept`).
    else if (!asked && sight?.restored && place && (sight.restored.isReady || sight.state !== "absent"))
      begin("", (ending) =>
        runArchiveTask(
          { topology: state().topology.name, region, store: dataStore, place, kind: "drop-restored" },
          ending,
        ),
      );
  };
  every(`the restore of ${name}`, lookEveryMs, look);
}

/** Those that have everything up to that moment, in the order of the topology. */
function placesFor(
  all: readonly ArchivePlace[],
  views: readonly ArchiveView[],
  name: StoreName,
  to: number | null,
  from: string | null,
): readonly ArchivePlace[] {
  return all.filter((place) => {
    const view = views.find((one) => one.dataStore === name && one.place === place.name);
    const has = to === null || (view?.completeAt != null && to <= view.completeAt);
    return has && (from === null || from === place.name);
  });
}
