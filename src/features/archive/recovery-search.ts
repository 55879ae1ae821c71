/**
 * Tells a cold agent whether the buckets show a primary of a later recovery (COLD-4).
 *
 * A recovered primary archives a branch like any other, and its epoch counts the recoveries (RECOVERY-4). So no further mark is needed.
 */
import type { AgentState } from "../../core/machine/state.ts";
import type { ArchivedTimeline } from "../../core/model/archive.ts";
import { hostOf } from "../../core/model/hosts.ts";
import { recoveriesBefore } from "../../core/model/id.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { type DataStore, sharedDestinationsOf } from "../../core/model/topology.ts";
import type { Objects } from "../../ports/objects.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import type { ArchiveParts } from "./controller.ts";

/** Most starts are over by then, and read nothing. */
const everyMs: SpanMs = 1000;
const timeoutMs: SpanMs = 15_000;
const readsAtATime = 16;

interface Options {
  readonly state: () => AgentState;
  readonly openDestination: ArchiveParts["openDestination"];
  readonly onNoRecovery: () => void;
}

export function searchForRecovery(runtime: Runtime, { state, openDestination, onNoRecovery }: Options): void {
  const { self, topology, mustReadArchive } = state();
  // A host without a member lacks the bucket's credentials, and waits for one that has them.
  if (!mustReadArchive || !topology.dataStores.some(({ members }) => members.map(hostOf).includes(self)))
    return;
  let recovered: ArchivedTimeline | undefined;

  /** Rejects if no destination has responded. */
  const search = async (dataStore: DataStore) => {
    const { name, archive } = dataStore;
    const known = recoveriesBefore(state().dataStores[name]?.lease?.record.epoch ?? 0);
    const signal = runtime.clock.timeout(timeoutMs);
    const results = await Promise.allSettled(
      sharedDestinationsOf(dataStore).map(async (place) =>
        openDestination ? readLastBranches(openDestination(place, name, archive?.keyFile), signal) : [],
      ),
    );
    const branches = results.flatMap((result) => (result.status === "fulfilled" ? result.value : []));
    const [first] = results;
    if (first?.status === "rejected" && results.every(({ status }) => status === "rejected"))
      throw first.reason;
    return branches.find(({ epoch }) => known < recoveriesBefore(epoch));
  };

  const round = async () => {
    const { isCold, mustReadArchive, storeLoaded } = state();
    if (!isCold || !mustReadArchive || !storeLoaded || recovered) return;
    recovered = (await Promise.all(topology.dataStores.map(search))).find(Boolean);
    if (recovered === undefined) return onNoRecovery();
    runtime.log(
      "alarm",
      `the archive of ${recovered.store} shows that an operator has recovered it on ${recovered.member}: do not approve here, but repair the link and run "holdfast join"`,
    );
  };
  runtime.every("searching the archives for a recovery", everyMs, round, everyMs);
}

/** The branches that have no child: an installation that was restored from this archive counts its recoveries from zero. */
async function readLastBranches(objects: Objects, signal: AbortSignal): Promise<readonly ArchivedTimeline[]> {
  // Such an archive can never tell, so it counts as none. Encryption is no obstacle: these records are stored in plain text.
  if (await objects.isWriteOnly?.(signal)) return [];
  const listed = await objects.list("timelines/", signal);
  const names = listed.map(({ name }) => name).filter((name) => name.endsWith(".json"));
  const branches = new Map<string, ArchivedTimeline>();
  const read = async (name: string) => {
    const bytes = await objects.get(name, signal);
    if (bytes) branches.set(name, JSON.parse(bytes.toString("utf8")) as ArchivedTimeline);
  };
  for (let at = 0; at < names.length; at += readsAtATime)
    await Promise.all(names.slice(at, at + readsAtATime).map(read));
  for (const { parent } of [...branches.values()])
    if (parent !== null) branches.delete(`timelines/${parent}.json`);
  return [...branches.values()];
}
