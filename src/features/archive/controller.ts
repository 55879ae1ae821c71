/**
 * Keeps the archives of the data stores. Agents take turns, by one record for each destination in the control store. No failover depends
 * on it or waits for it.
 */

import type { AgentState } from "../../core/machine/state.ts";
import {
  type ArchiveRecord,
  type ArchiveView,
  type BackupTargets,
  isBackupTarget,
} from "../../core/model/archive.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { HostName } from "../../core/model/id.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { ArchiveDestination, DataStore } from "../../core/model/topology.ts";
import type { RunArchiveTask } from "../../ports/archive-tasks.ts";
import type { MemberWal } from "../../ports/member-wal.ts";
import type { Objects } from "../../ports/objects.ts";
import { watchRecords } from "../../runtime/records.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { withoutFutureDates } from "./decisions/future-dates.ts";
import { walNeededFrom } from "./decisions/progress.ts";
import {
  claimOf,
  hasReached,
  isAlive,
  isOurTurn,
  reportOn,
  type Source,
  shouldTakeOverTurn,
  sourceIn,
} from "./decisions/turn.ts";
import { viewArchive } from "./diagnostics.ts";
import { type ClockFacts, createShipping, createTaskRunner } from "./effects.ts";
import { parseArchiveRecord } from "./record.ts";

/** How far behind the archive is while data is written: each time is one object in a bucket, which costs money. */
const shipEveryMs: SpanMs = 5000;
const keepEveryMs: SpanMs = 5000;

export interface ArchiveParts {
  readonly members: ReadonlyMap<string, { readonly database: { readonly wal?: MemberWal } }>;
  /** Opens an archive destination. If omitted, this agent archives nothing. */
  readonly openDestination?: (place: ArchiveDestination, store: string, keyFile?: string) => Objects;
  readonly runArchiveTask?: RunArchiveTask;
}

interface Options {
  readonly region: HostName;
  readonly parts: ArchiveParts;
  /** Whether the agent of that region is alive. */
  readonly isAgentAlive: (state: AgentState, host: HostName) => boolean;
  readonly state: () => AgentState;
  readonly clocks: ClockFacts;
}

export interface Archiving {
  view(): readonly ArchiveView[];
  /** The position up to which every destination has the WAL; infinite without an archive. */
  archivedUpTo(dataStore: DataStore): number;
  /** Makes a base backup due now. Resolves with the reason for a refusal, or null. */
  requestBackup(targets: BackupTargets, signal: AbortSignal): Promise<string | null>;
}

export function startArchiving(
  runtime: Runtime,
  { region, parts, state, isAgentAlive, clocks }: Options,
): Archiving {
  const { members, openDestination, runArchiveTask } = parts;
  const { clock, log } = runtime;
  const { dataStores } = state().topology;
  const prefix = recordKeys.archive("", "").slice(0, -1);
  const records = watchRecords(runtime, prefix, (text) => parseArchiveRecord(text) ?? undefined);
  const { seen } = records;
  const startedAt = clock.now();
  /** What WAL the local members keep for archives, in bytes. */
  const kept = new Map<string, number>();
  /** By data store: the source since which the local member has streamed in one epoch, and has kept all WAL. */
  const streamed = new Map<string, Source | null>();
  const restoreTest = { isRunning: false };

  const recordOf = (store: string, place: ArchiveDestination) =>
    seen.get(recordKeys.archive(store, place.name))?.record;
  const ownMember = (dataStore: DataStore) => dataStore.members.find((member) => hostOf(member) === region);

  const startPlace = (dataStore: DataStore, place: ArchiveDestination, objects: Objects) => {
    const own = ownMember(dataStore);
    if (!own) return;
    const key = recordKeys.archive(dataStore.name, place.name);
    const update = (change: (record: ArchiveRecord) => Partial<ArchiveRecord> | false) =>
      records.update(key, (before) => {
        const changed = before && change(before);
        return changed ? { ...before, beat: before.beat + 1, ...changed } : "";
      });
    const destination = { region, dataStore, place, objects, state, update, clocks };
    const shipping = createShipping(runtime, destination);
    const upkeep = runArchiveTask && createTaskRunner(runtime, destination, own, runArchiveTask, restoreTest);
    const relieves = (record: ArchiveRecord, source: Source) =>
      shouldTakeOverTurn({
        record,
        source,
        streamedFrom: (streamed.get(dataStore.name) ?? source).end,
        own: reportOn(state(), dataStore, region),
        holder: reportOn(state(), dataStore, record.by),
        sinceYieldMs: shipping.sinceYieldMs(),
      });
    const loop = runtime.every(`archiving ${dataStore.name} in ${place.name}`, shipEveryMs, async () => {
      // Its backup has failed, or this agent was restarted.
      if (!upkeep?.isBusy())
        await update(({ backingUp }) => backingUp?.by === region && { backingUp: undefined });
      const wal = members.get(own.name)?.database.wal;
      const source = sourceIn(state(), dataStore);
      if (streamed.get(dataStore.name)?.writer.epoch !== source?.writer.epoch)
        streamed.set(dataStore.name, source);
      if (!wal || source === null) return;
      const { record = null, revision = 0, seenAt = startedAt } = seen.get(key) ?? {};
      const now = clock.now();
      const turn = { self: region, record, isPrimary: source.isPrimary, unchangedMs: now - seenAt };
      const hasTurn =
        isOurTurn({
          ...turn,
          isAlive: isAlive(state(), record?.by, now),
          sinceYieldMs: shipping.sinceYieldMs(),
        }) ||
        (record !== null && relieves(record, source) && (await shipping.canReach()));
      if (!hasTurn) return;
      const claim = claimOf(record, region, place);
      if (claim !== record && (await records.write(key, revision, claim)).kind !== "succeeded") return;
      const shipped = await shipping.ship(wal, source, claim).catch((error) => shipping.fail(error, now));
      if (shipped) await update((stored) => withoutFutureDates(stored, clock.wall(), clocks.counted()));
      // A major upgrade holds clients while the last WAL is shipped.
      if (shipped && !source.isStopped) await shipping.noticeDamage();
      const after = recordOf(dataStore.name, place);
      if (!shipped || after?.by !== region) return;
      if (!shipped.isComplete) loop.wake();
      if (!source.isStopped && hasReached(shipped, source)) void upkeep?.runDue(wal, source, after);
    });
    // A major upgrade holds clients until the last WAL of the old version is archived.
    runtime.listeners.add(
      (changed) => changed.key === recordKeys.majorUpgrade(dataStore.name) && loop.wake(),
    );
  };

  for (const dataStore of dataStores)
    for (const place of dataStore.archive?.places ?? [])
      if (openDestination && (place.to.kind !== "folder" || hostOf(place.to) === region))
        startPlace(dataStore, place, openDestination(place, dataStore.name, dataStore.archive?.keyFile));

  /** ARCHIVESLOT-1. WAL that no destination needs, or ever needed, is released once. */
  const keep = async () => {
    for (const dataStore of dataStores) {
      const { name, archive } = dataStore;
      const own = ownMember(dataStore);
      const wal = own && members.get(own.name)?.database.wal;
      const inspection = state().dataStores[name]?.local.inspection;
      if (
        !wal ||
        !inspection ||
        !["primary", "standby"].includes(inspection.state) ||
        inspection.sealedBasis !== 0
      )
        continue;
      const all = archive?.places.map((place) => recordOf(name, place)) ?? [];
      const { incarnation } = inspection;
      if (incarnation && all.some((record) => record?.damaged?.includes(incarnation)))
        wal.reportDamage(incarnation);
      const needed = walNeededFrom(all, inspection);
      // Its records may not have been read yet, and nothing is needed of an archive that has not begun.
      if (needed === null && (archive !== undefined || kept.has(name))) continue;
      const bytes = await wal.retainWalFrom(needed);
      // Log this once, even if the disk stays full.
      if (bytes === null && kept.get(name) !== 0)
        log("alarm", `${own.name} no longer keeps WAL for the archive of ${name}, which would fill its disk`);
      kept.set(name, bytes ?? 0);
      if (bytes === null) streamed.delete(name);
    }
  };
  runtime.every("keeping WAL for the archives", keepEveryMs, keep);

  const view = () =>
    dataStores.flatMap((dataStore) =>
      (dataStore.archive?.places ?? []).map((place) =>
        viewArchive(dataStore, place, recordOf(dataStore.name, place), {
          now: clock.wall(),
          uptimeMs: clock.now() - startedAt,
          unchangedMs:
            clock.now() - (seen.get(recordKeys.archive(dataStore.name, place.name))?.seenAt ?? startedAt),
          epoch: state().dataStores[dataStore.name]?.lease?.record.epoch,
          keptBytes: kept.get(dataStore.name) ?? 0,
          isHeard: (other) => other === region || isAgentAlive(state(), other),
        }),
      ),
    );

  return {
    async requestBackup(targets, signal) {
      const wanted = view().filter((archive) => isBackupTarget(archive, targets));
      if (wanted.length === 0)
        return 'there is no such archive destination: see spec.archive, or "holdfast status"';
      for (const { dataStore, place } of wanted) {
        const now = clock.wall();
        const outcome = await records.update(
          recordKeys.archive(dataStore, place),
          (record) =>
            record
              ? { ...record, backupRequestedAt: now, ...(targets.isFull && { fullRequestedAt: now }) }
              : `${dataStore} has no archive in ${place} yet`,
          signal,
        );
        if (outcome.kind !== "succeeded") return outcome.because;
      }
      return null;
    },
    archivedUpTo: ({ name, archive }) =>
      Math.min(...(archive?.places ?? []).map((place) => recordOf(name, place)?.upTo?.position ?? 0)),
    view,
  };
}
