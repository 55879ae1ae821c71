/**
 * Keeps the archives of the data stores: takes turns with the agents of other regions, by one record for each place in the control store.
 * Nothing is decided by it, and nobody waits for it.
 */

import { timelineOf } from "../../core/archive/layout.ts";
import type { AgentState } from "../../core/machine/state.ts";
import type { ArchiveRecord, ArchiveView } from "../../core/model/archive.ts";
import type { Seen } from "../../core/model/decision.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import { everyAgentReads } from "../../core/model/formats.ts";
import type { RegionName } from "../../core/model/id.ts";
import { describeSize, describeSpan } from "../../core/model/primitives/describe.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { InstantMs, SpanMs, WallMs } from "../../core/model/time.ts";
import { type ArchivePlace, type DataStore, type Member, regionOf } from "../../core/model/topology.ts";
import type { RunArchiveTask } from "../../ports/archive-tasks.ts";
import type { MemberWal } from "../../ports/member-wal.ts";
import type { Objects } from "../../ports/objects.ts";
import { watchRecords } from "../../runtime/records.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { keylessUntil, missingKeys, withKeys } from "./decisions/keys.ts";
import {
  backupDueAfter,
  isMarkDue,
  nextProof,
  restorableFrom,
  restoreMsOf,
  withMark,
} from "./decisions/schedule.ts";
import { completeUntil, givesAway, isOurTurn, type Source, sourceOf } from "./decisions/turn.ts";
import { findUnopened } from "./key-check.ts";
import { parseArchiveRecord } from "./record.ts";

/** How far behind the archive is while data is written: each time is one object in a bucket, which costs money. */
const shipEveryMs: SpanMs = 5000;
const keepEveryMs: SpanMs = 5000;
/** Where a region with an agent has been silent for so long, another one goes on. */
const aliveMs: SpanMs = 10_000;
const taskAgainMs: SpanMs = 300_000;
/** After a first failure: a change of primary or a restart cuts short what is under way, and is over by then. */
const taskSoonMs: SpanMs = 10_000;
/** It lists the objects of up to a day: some requests to a bucket. */
const findLossEveryMs: SpanMs = 300_000;
const markWithinMs: SpanMs = 5000;
const shipWithinMs: SpanMs = 120_000;
/** How long another agent's base backup is waited for. An agent that was downgraded meanwhile never reports its end. */
const backupWaitMs: SpanMs = 12 * 3_600_000;

const placeCodes: readonly string[] = ["HOLDFAST_ARCHIVE_PLACE", "HOLDFAST_ARCHIVE_DAMAGED"];

export interface ArchiveParts {
  readonly members: ReadonlyMap<string, { readonly database: { readonly wal?: MemberWal } }>;
  /** Opens an archive destination. Absent: this agent archives nothing. */
  readonly openPlace?: (place: ArchivePlace, store: string, keyFile?: string) => Objects;
  readonly runArchiveTask?: RunArchiveTask;
}

interface Options {
  readonly region: RegionName;
  readonly parts: ArchiveParts;
  /** Whether the agent of that region is alive. */
  readonly wasHeard: (state: AgentState, region: RegionName) => boolean;
  readonly state: () => AgentState;
}

export interface Archiving {
  view(): readonly ArchiveView[];
}

export function startArchiving(runtime: Runtime, { region, parts, state, wasHeard }: Options): Archiving {
  const { members, openPlace, runArchiveTask } = parts;
  const { clock, log, signal } = runtime;
  const { dataStores } = state().topology;
  const prefix = recordKeys.archive("", "").slice(0, -1);
  const records = watchRecords(runtime, prefix, (text) => parseArchiveRecord(text) ?? undefined);
  const { seen } = records;
  const startedAt = clock.now();
  /** What WAL the local members keep for archives, in bytes. */
  const kept = new Map<string, number>();

  const sourceNow = (dataStore: DataStore): Source | null => {
    const { lease, local } = state().dataStores[dataStore.name] ?? {};
    const holder = lease?.record.holder ?? "";
    const leader = state().agents[regionOf(dataStore, holder) ?? ""];
    if (!local || !leader) return null;
    return sourceOf(lease?.record, local, {
      report: leader.record.members[holder],
      seenAt: leader.seenAt,
    });
  };

  const hasBegunAgain = ({ name }: DataStore) => {
    const lease = state().dataStores[name]?.lease?.record;
    return lease !== undefined && lease.restored?.at === lease.epoch;
  };

  const startPlace = (dataStore: DataStore, place: ArchivePlace, objects: Objects) => {
    const key = recordKeys.archive(dataStore.name, place.name);
    const address = addressOf(place);
    const others = place.to.kind === "folder" ? 0 : dataStore.members.length - 1;
    /** null: this agent has not looked yet. */
    let replaces: boolean | null = null;
    let failingSince: InstantMs | null = null;
    let gaveAt: InstantMs | null = null;
    let told = "";
    let isBusy = false;
    /** Of the primary `of`, and not archived yet. */
    let awaited: (Source["known"] & { readonly of: string }) | null = null;
    let againAt: InstantMs = 0;
    let hasFailed = false;
    let findLossAt: InstantMs = 0;
    /** The listed keys and the oldest backup for which `findUnopened` has run, and its result. */
    let keyCheck: { readonly of: string; readonly until: WallMs | undefined } | null = null;
    /** The key history after the WAL that was just shipped. */
    const keysNow = async ({ keys: before, backups }: Partial<ArchiveRecord>, within: AbortSignal) => {
      const own = (await objects.keys?.()) ?? null;
      const keys = withKeys(before, own, clock.wall(), backups?.first.takenAt ?? 0);
      if (!keys || !backups) return keys;
      if (keys.since <= backups.first.takenAt) return { ...keys, unopenedUntil: undefined };
      const of = `${keys.listed.join()} ${backups.first.name}`;
      if (keyCheck?.of !== of && own?.canDecrypt !== false)
        // A key that may only write cannot check, and any other failure is retried in the next round.
        await findUnopened(objects, backups, keys.since, within).then(
          (until) => {
            keyCheck = { of, until };
          },
          async () => {
            if (await objects.isWriteOnly?.(within)) keyCheck = { of, until: keys.unopenedUntil };
          },
        );
      return keyCheck?.of === of ? { ...keys, unopenedUntil: keyCheck.until } : keys;
    };
    const isAlive = (other: RegionName) => {
      const agent = state().agents[other];
      return agent !== undefined && clock.now() - agent.seenAt < aliveMs;
    };
    /** Adds to the record, whoever has written it meanwhile. */
    const add = (change: (record: ArchiveRecord) => Partial<ArchiveRecord>) =>
      records.update(key, (now) => (now ? { ...now, beat: now.beat + 1, ...change(now) } : ""));
    const write = async (before: Seen<ArchiveRecord> | undefined, record: ArchiveRecord) =>
      (await records.write(key, before?.revision ?? 0, record)).kind === "succeeded";
    /** A base backup if one is due, else a trial restore. */
    const tend = async (own: Member, wal: MemberWal, source: Source) => {
      const { archive } = dataStore;
      const record = seen.get(key)?.record;
      if (!archive || !record || !runArchiveTask || isBusy || clock.now() < againAt) return;
      const now = clock.wall();
      const common = {
        region,
        store: dataStore,
        place,
        keyFile: archive.keyFile,
        topology: state().topology.name,
      };
      const dueAfter = backupDueAfter(record, now, archive);
      const proof = nextProof(record, now, archive, Math.random());
      const isBackupDue = (record.backups?.last.takenAt ?? 0) < dueAfter;
      const { by = region, since = 0 } = record.backingUp ?? {};
      // During an outage of the bucket the turn moves on, while the backup waits and then continues.
      if (isBackupDue && by !== region && isAlive(by) && now < since + backupWaitMs) return;
      isBusy = true;
      try {
        if (isBackupDue) {
          await add(() => ({ backingUp: { by: region, since: now } }));
          const { keepMs } = archive;
          const order = {
            ...common,
            kind: "back-up",
            keepMs,
            dueAfter,
            walFrom: record.walFrom ?? 0,
            before: record.backups,
          } as const;
          const { backups } = await runArchiveTask(order, signal);
          log("info", `${objects.title} has the base backup ${backups?.last.name} of ${dataStore.name}`);
          hasFailed = false;
          await add(() => ({ backups, undone: undefined, backingUp: undefined }));
        } else if (record.backups && record.upTo && findLossAt <= clock.now()) {
          findLossAt = clock.now() + findLossEveryMs;
          const { position } = record.upTo;
          const within = clock.timeout(shipWithinMs, signal);
          // If the place does not answer, shipping WAL reports that.
          const loss = await wal
            .findLoss(objects, record.backups.last.name, record.upTo, within)
            .catch(() => "");
          if (loss === "") return;
          log("alarm", `the archive of ${dataStore.name} has a gap, and gets a new base backup: ${loss}`);
          await add(() => ({ gap: { at: now, from: position, to: position }, walFrom: position }));
        } else if (isMarkDue(record, now)) {
          const xid = await wal.mark(source.writer.member, clock.timeout(markWithinMs, signal));
          const mark = { xid, begunAt: now, doneAt: clock.wall() };
          await add(({ marks }) => ({ marks: withMark(marks, mark) }));
        } else if (proof) {
          const folder = `${own.dataDir}.holdfast/proof`;
          const since = restorableFrom(record) ?? 0;
          const outcome = await runArchiveTask({ ...common, ...proof, kind: "prove", folder, since }, signal);
          const problem = outcome.proof?.problem ?? "";
          log(
            problem === "" ? "info" : "alarm",
            `${objects.title} was restored on trial to ${new Date(proof.to).toISOString()}: ${problem || "everything was there"}`,
          );
          hasFailed = false;
          await add(() => ({ proof: outcome.proof, undone: undefined }));
        }
      } catch (error) {
        if (signal.aborted) return;
        const isFirst = !hasFailed;
        hasFailed = true;
        againAt = clock.now() + (isFirst ? taskSoonMs : taskAgainMs);
        const because = error instanceof Error ? error.message : String(error);
        if (isFirst)
          return log("info", `work on ${objects.title} was cut short, and is repeated: ${because}`);
        const text = `the last try of a ${isBackupDue ? "base backup" : "trial restore"} of ${dataStore.name} in ${objects.title} failed, and is repeated later; it ended with: ${because}`;
        if (text !== record.undone?.text) log("warning", text);
        await add(() => ({ undone: { kind: isBackupDue ? "back-up" : "prove", text } }));
      } finally {
        isBusy = false;
      }
    };
    const look = async () => {
      // Its backup has failed, or this agent was restarted.
      if (!isBusy && seen.get(key)?.record.backingUp?.by === region)
        await add(() => ({ backingUp: undefined }));
      const own = dataStore.members.find((member) => member.region === region);
      const wal = own && members.get(own.name)?.database.wal;
      const source = sourceNow(dataStore);
      if (!wal || source === null || !everyAgentReads(state(), "archives")) return;
      const before = seen.get(key);
      const record = before?.record ?? null;
      const now = clock.now();
      const isOurs = isOurTurn({
        ...{ self: region, record, isPrimary: source.isPrimary },
        unchangedMs: now - (before?.seenAt ?? startedAt),
        isAlive: isAlive(record?.by ?? ""),
        gaveMs: gaveAt === null ? null : now - gaveAt,
      });
      if (!isOurs) return;
      // Another agent may have taken the turn meanwhile, and be further.
      const isStillOurs = () => (seen.get(key)?.record.by ?? region) === region;
      const next = { schema: 1, by: region, of: address, beat: (record?.beat ?? 0) + 1 } as const;
      // What was moved there is found again, as after the loss of the control store.
      const isMoved = (record?.of ?? address) !== address;
      const known = { upTo: null, completeAt: null, ...(!isMoved && record) };
      // Whoever takes a turn says so first, so that others need not try.
      if ((isMoved || record?.by !== region) && !(await write(before, { ...known, ...next, problem: "" })))
        return;
      try {
        const { writer, end, timeline } = source;
        const at = clock.wall();
        const of = `${writer.incarnation} ${writer.epoch} ${timeline}`;
        if (awaited?.of !== of) awaited = { ...source.known, of };
        const within = clock.timeout(shipWithinMs, signal);
        const shipped = await wal.ship({ place: objects, upTo: known.upTo, end, timeline, writer }, within);
        failingSince = null;
        replaces ??= (await objects.replaces?.(within)) ?? false;
        if (told !== "") log("info", `the archive of ${dataStore.name} in ${objects.title} goes on`);
        told = "";
        if (shipped.gap)
          log(
            "alarm",
            `the archive of ${dataStore.name} in ${objects.title} has a gap: WAL was removed first`,
          );
        const until = shipped.isComplete ? completeUntil(shipped.upTo.position, source.known, awaited) : null;
        if (until !== null) awaited = null;
        const keys = await keysNow(known, within);
        // The next base backup must not need WAL from before the change of keys, and the last trial restore says nothing about the new ones.
        const isKeyless = keylessUntil(known.keys) < keylessUntil(keys);
        const isRekeyed =
          known.keys !== undefined && known.keys.recipients.join() !== keys?.recipients.join();
        if (isKeyless)
          log("alarm", `the archive of ${dataStore.name} in ${objects.title}: ${describeKeyless(keys)}`);
        if (!isStillOurs()) return;
        // What was noted of the time that the restore has undone is not in this history.
        const isOther = hasBegunAgain(dataStore) && shipped.upTo.timeline !== known.upTo?.timeline;
        await write(seen.get(key), {
          ...known,
          ...seen.get(key)?.record,
          ...(isOther && { backups: undefined, marks: [] }),
          ...next,
          beat: next.beat + 1,
          upTo: shipped.upTo,
          ...(shipped.begins !== null && { walFrom: shipped.begins }),
          keys,
          ...((isKeyless || isRekeyed) && { walFrom: shipped.upTo.position }),
          ...(isKeyless && { proof: undefined }),
          completeAt: until === null ? known.completeAt : clock.wall() - (clock.now() - until),
          problem: "",
          isPlaceFault: undefined,
          replaces: replaces || undefined,
          ...(shipped.gap && { gap: { at, ...shipped.gap } }),
        });
        if (!shipped.isComplete) loop.wake();
        else void tend(own, wal, source);
      } catch (error) {
        if (signal.aborted) return;
        const problem = error instanceof Error ? error.message : String(error);
        failingSince ??= now;
        if (told !== problem)
          log("warning", `the archive of ${dataStore.name} in ${objects.title} stands still: ${problem}`);
        told = problem;
        if (!isStillOurs()) return;
        const isGiven = givesAway(clock.now() - failingSince, others);
        if (isGiven) [gaveAt, failingSince] = [clock.now(), null];
        await write(seen.get(key), {
          ...known,
          ...seen.get(key)?.record,
          ...next,
          beat: next.beat + 1,
          by: isGiven ? "" : region,
          problem,
          isPlaceFault: (error instanceof HoldfastError && placeCodes.includes(error.code)) || undefined,
        });
      }
    };
    const loop = runtime.every(`archiving ${dataStore.name} in ${place.name}`, shipEveryMs, look);
  };

  for (const dataStore of dataStores)
    for (const place of dataStore.archive?.places ?? [])
      if (openPlace && (place.to.kind === "s3" || place.to.region === region))
        startPlace(dataStore, place, openPlace(place, dataStore.name, dataStore.archive?.keyFile));

  /** ARCHIVESLOT-1. What no place needs any more, or ever did, is let go once. */
  const keep = async () => {
    for (const { name, members: all, archive } of dataStores) {
      const own = all.find((member) => member.region === region);
      const wal = own && members.get(own.name)?.database.wal;
      const sight = state().dataStores[name]?.local.sight;
      if (!wal || !sight || !["primary", "standby"].includes(sight.state) || sight.sealedBasis !== 0)
        continue;
      const places = archive?.places.map((place) => seen.get(recordKeys.archive(name, place.name))) ?? [];
      const needed = places.flatMap((one) => {
        const upTo = one?.record.upTo;
        if (!upTo) return [];
        // After a failover the archive goes back to where the new timeline begins, which may be before what it had of the old one.
        return timelineOf(upTo.timeline) === sight.timeline ? upTo.position : 0;
      });
      // Its records may not have been read yet, and nothing is needed of an archive that has not begun.
      if (needed.length === 0 && (archive !== undefined || kept.has(name))) continue;
      const bytes = await wal.keepFrom(needed.length === 0 ? null : Math.min(...needed));
      // Said once, also where the disk stays full.
      if (bytes === null && kept.get(name) !== 0)
        log("alarm", `${own.name} no longer keeps WAL for the archive of ${name}, which would fill its disk`);
      kept.set(name, bytes ?? 0);
    }
  };
  runtime.every("keeping WAL for the archives", keepEveryMs, keep);

  return {
    view: () =>
      dataStores.flatMap(({ name: dataStore, archive }) =>
        (archive?.places ?? []).map(({ name: place, to }): ArchiveView => {
          const record = seen.get(recordKeys.archive(dataStore, place))?.record;
          const completeAt = record?.completeAt ?? null;
          const behindMs = completeAt === null ? null : Math.max(0, clock.wall() - completeAt);
          const standsMs = behindMs ?? clock.now() - startedAt;
          const isReached = to.kind !== "folder" || to.region === region || wasHeard(state(), to.region);
          const because = !everyAgentReads(state(), "archives")
            ? "it begins when the agents of all regions have a version that knows archives"
            : record?.problem || (standsMs < stillMs && isReached ? "" : whyUnwritten(to));
          const problem = because === "" ? "" : tellStill(because, behindMs, kept.get(dataStore) ?? 0);
          const from = restorableFrom(record ?? null);
          return {
            ...{ dataStore, place, by: record?.by ?? "", from, completeAt, behindMs, problem },
            ...(record?.problem && record.isPlaceFault && { isPlaceFault: true }),
            ...(record?.undone && { undone: record.undone }),
            ...(record?.backups &&
              record.backups.first.takenAt < keylessUntil(record.keys) && {
                keyless: describeKeyless(record.keys),
              }),
            ...(record?.replaces && { note: replacesNote }),
            restoreMs: restoreMsOf(record ?? null),
            ...(record?.proof && { rates: { copy: record.proof.copyRate, replay: record.proof.replayRate } }),
            restoreWithinMs: archive?.restoreWithinMs ?? null,
            proof: record?.proof ? { at: record.proof.at, problem: record.proof.problem } : null,
          };
        }),
      ),
  };
}

function addressOf({ to }: ArchivePlace): string {
  return to.kind === "s3" ? `${to.endpoint}/${to.bucket}/${to.prefix}` : `${to.region}:${to.path}`;
}

const replacesNote =
  "this store ignores or refuses If-None-Match, so Holdfast reads before each write, which is not atomic: enable versioning on the bucket";

function describeKeyless(keys: ArchiveRecord["keys"]): string {
  const until = `${new Date(keylessUntil(keys)).toISOString().slice(0, 19)}Z`;
  const names = missingKeys(keys).map(({ recipients }) => recipients[0]);
  const which = names.length === 0 ? "the earlier secret key" : `the secret key for ${names.join(" and ")}`;
  return `no key in keyFile opens what was archived before ${until}: add ${which} to that file on every host`;
}

/** A change of primary is over by then. */
const stillMs: SpanMs = 30_000;

function whyUnwritten(to: ArchivePlace["to"]): string {
  return to.kind === "folder"
    ? `it is written only while the agent of ${to.region} runs, and its member is primary or streaming`
    : "it is written only while an agent runs whose member is primary or streaming";
}

function tellStill(because: string, behindMs: SpanMs | null, keptBytes: number): string {
  const loss =
    behindMs === null
      ? "nothing can be restored from it yet"
      : `it lacks the writes of the last ${describeSpan(behindMs)}`;
  const wal =
    keptBytes < 2 ** 26
      ? ""
      : `; PostgreSQL keeps ${describeSize(keptBytes)} of WAL for it, up to max_slot_wal_keep_size or half of the free space, and then the archive gets a gap`;
  return `${because}; ${loss}${wal}`;
}
