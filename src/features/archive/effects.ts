/** The work of the agent whose turn it is at an archive destination: WAL shipping, base backups and restore tests. */
import type { AgentState } from "../../core/machine/state.ts";
import type { ArchiveRecord, FailedArchiveTask } from "../../core/model/archive.ts";
import { describeBackupKind } from "../../core/model/archive-text.ts";
import { HoldfastError, messageOf } from "../../core/model/error-code.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { HostName } from "../../core/model/id.ts";
import type { InstantMs, SpanMs, WallMs } from "../../core/model/time.ts";
import type { ArchiveDestination, DataStore, Member } from "../../core/model/topology.ts";
import type { RunArchiveTask } from "../../ports/archive-tasks.ts";
import type { MemberWal } from "../../ports/member-wal.ts";
import type { Objects } from "../../ports/objects.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { keylessUntil } from "./decisions/keys.ts";
import { afterBackup, afterDamage, afterShipping, type DueTask, nextTask } from "./decisions/progress.ts";
import { restorableFrom, withMark } from "./decisions/schedule.ts";
import {
  completeUntil,
  hasReached,
  isAlive,
  reportOn,
  type Source,
  shouldYieldTurn,
} from "./decisions/turn.ts";
import { describeKeyless } from "./diagnostics.ts";
import { createKeyCheck } from "./key-check.ts";

const taskAgainMs: SpanMs = 300_000;
/**
 * The delay after a first failure. A change of primary or a restart interrupts a task, and has finished by
 * then.
 */
const taskSoonMs: SpanMs = 10_000;
/** It lists the objects since the last base backup: some requests to a bucket. */
const findLossEveryMs: SpanMs = 300_000;
/** Each request has its own deadline. A week of WAL at 50 MB/s is 7,000 pages of a listing. */
const findLossWithinMs: SpanMs = 3_600_000;
/** Such checks take at most a tenth of the time, because base backups and restore tests wait for them. */
const pausePerCheckTime = 9;
const listAgainMs: SpanMs = 60_000;
const markWithinMs: SpanMs = 5000;
const probeWithinMs: SpanMs = 5000;
/** A new primary's host starts no backup or restore test for this long, so that a standby's host can take the turn. */
const reliefWithinMs: SpanMs = 30_000;
const shipWithinMs: SpanMs = 120_000;

const placeCodes: readonly string[] = ["HOLDFAST_ARCHIVE_PLACE", "HOLDFAST_ARCHIVE_DAMAGED"];

/** See `core/model/primitives/clocks.ts`. */
export interface ClockFacts {
  readonly counted: () => WallMs;
  readonly areUnanimous: () => boolean;
}

interface Destination {
  readonly clocks: ClockFacts;
  readonly region: HostName;
  readonly dataStore: DataStore;
  readonly place: ArchiveDestination;
  readonly objects: Objects;
  readonly state: () => AgentState;
  /**
   * Merges a change into its record, whichever agent has written that last. Writes nothing if `change`
   * returns false.
   */
  readonly update: (change: (record: ArchiveRecord) => Partial<ArchiveRecord> | false) => Promise<unknown>;
}

export function createShipping({ clock, log, signal }: Runtime, destination: Destination) {
  const { region, dataStore, place, objects, state, update } = destination;
  const title = `the archive of ${dataStore.name} in ${objects.title}`;
  const keysNow = createKeyCheck(objects, clock);
  /** Null until this agent has checked. */
  let replaces: boolean | null = null;
  let failingSince: InstantMs | null = null;
  let gaveAt: InstantMs | null = null;
  let logged = "";
  let listDamageAt: InstantMs = 0;
  /** A position of the primary `of` that is not archived yet. */
  let awaited: (Source["known"] & { readonly of: string }) | null = null;

  const ship = async (wal: MemberWal, source: Source, before: ArchiveRecord) => {
    const { writer, end, timeline } = source;
    const startedAt = clock.wall();
    const of = `${writer.incarnation} ${writer.epoch} ${timeline}`;
    if (awaited?.of !== of) awaited = { ...source.known, of };
    const within = clock.timeout(shipWithinMs, signal);
    const shipped = await wal.uploadWal({ place: objects, upTo: before.upTo, end, timeline, writer }, within);
    failingSince = null;
    replaces ??= (await objects.replaces?.(within)) ?? false;
    if (logged !== "") log("info", `${title} has resumed`);
    logged = "";
    if (shipped.gap) log("alarm", `${title} has a gap: WAL was removed before it was archived`);
    const until = hasReached(shipped, source)
      ? completeUntil(shipped.upTo.position, source.known, awaited)
      : null;
    if (until !== null) awaited = null;
    const keys = await keysNow(before, within);
    if (keylessUntil(before.keys) < keylessUntil(keys)) log("alarm", `${title}: ${describeKeyless(keys)}`);
    const lease = state().dataStores[dataStore.name]?.lease?.record;
    const { epoch } = writer;
    const isRewound = lease?.restored?.at === epoch || lease?.lossAt === epoch;
    const isUpgraded = lease?.cutover !== undefined;
    const change = {
      ...afterShipping(before, { ...shipped, startedAt, keys, epoch, timeline, isRewound, isUpgraded }),
      completeAt: until === null ? before.completeAt : clock.wall() - (clock.now() - until),
      backlogBytes: shipped.isComplete ? undefined : Math.max(0, end - shipped.upTo.position),
      replaces: replaces || undefined,
    };
    // Another agent may have taken the turn meanwhile, and be further.
    await update(({ by }) => by === region && change);
    return shipped;
  };

  const fail = async (error: unknown, startedAt: InstantMs) => {
    if (signal.aborted) return null;
    const problem = messageOf(error);
    failingSince ??= startedAt;
    if (logged !== problem) log("warning", `${title} stands still: ${problem}`);
    logged = problem;
    const others = place.to.kind === "folder" ? 0 : dataStore.members.length - 1;
    const isGiven = shouldYieldTurn(clock.now() - failingSince, others);
    if (isGiven) [gaveAt, failingSince] = [clock.now(), null];
    const isPlaceFault = (error instanceof HoldfastError && placeCodes.includes(error.code)) || undefined;
    await update(({ by }) => by === region && { by: isGiven ? "" : region, problem, isPlaceFault });
    return null;
  };

  /** DAMAGE-1. Commands on any host record damage in the destination, also while no agent runs. */
  const noticeDamage = async () => {
    if (clock.now() < listDamageAt) return;
    try {
      const listed = await objects.list("damage/", clock.timeout(probeWithinMs, signal));
      await update((before) => before.by === region && afterDamage(before, listed, clock.wall()));
    } catch {
      // The credentials may be write-only. The check for missing objects reports any other listing that keeps failing.
      listDamageAt = clock.now() + listAgainMs;
    }
  };

  /** Whether this host has the keys and credentials for the destination, and a route to it. */
  const canReach = async () => {
    const within = clock.timeout(probeWithinMs, signal);
    try {
      await objects.keys?.();
      if (!(await objects.isWriteOnly?.(within))) await objects.list("timelines/", within);
      return true;
    } catch {
      return false;
    }
  };

  return {
    ship,
    fail,
    noticeDamage,
    canReach,
    sinceYieldMs: () => (gaveAt === null ? null : clock.now() - gaveAt),
  };
}

/**
 * Runs one task at a time, beside the shipping of WAL. All destinations of a host share `restoreTest`: each test checks the free space
 * only when it starts, so two at a time could fill the disk.
 */
export function createTaskRunner(
  { clock, log, signal }: Runtime,
  destination: Destination,
  own: Member,
  run: RunArchiveTask,
  restoreTest: { isRunning: boolean },
) {
  const { region, dataStore: store, place, objects, state, update, clocks } = destination;
  const order = { region, store, place, keyFile: store.archive?.keyFile, topology: state().topology.name };
  let isBusy = false;
  /** For each kind of task whose last attempt failed. A failing restore test must not delay a base backup. */
  const retryAt = new Map<DueTask["kind"], InstantMs>();
  let findLossAt: InstantMs = 0;
  let primarySince: InstantMs | null = null;

  const perform = async (task: DueTask, wal: MemberWal, source: Source, record: ArchiveRecord) => {
    const branch = record.upTo?.timeline ?? "";
    const now = clock.wall();
    switch (task.kind) {
      case "back-up": {
        await update(() => ({ backingUp: { by: region, since: now }, mayBePruned: true }));
        const time = { at: clock.now(), agreed: clock.wall(), counted: clocks.counted() };
        // A member may be reseeded while the backup runs.
        const incarnations = new Map(
          store.members.map((one) => [one.name, reportOn(state(), store, hostOf(one))?.incarnation]),
        );
        const { backups, damaged: members = [] } = await run(
          { ...order, ...task, branch, epoch: source.writer.epoch, time },
          signal,
        );
        const damaged = members.flatMap((member) => incarnations.get(member) ?? []);
        const kind = describeBackupKind(backups?.last ?? {});
        log(
          "info",
          `${objects.title} has the base backup ${backups?.last.name} of ${store.name}${kind && ` (${kind})`}`,
        );
        return await update((before) => ({
          ...afterBackup(before, backups, branch, task.fullAfter, record),
          damaged,
        }));
      }
      case "find-loss": {
        const startedAt = clock.now();
        const { position } = task.upTo;
        const within = clock.timeout(findLossWithinMs, signal);
        const { loss } = await run({ ...order, ...task }, within).finally(() => {
          findLossAt = clock.now() + Math.max(findLossEveryMs, pausePerCheckTime * (clock.now() - startedAt));
        });
        await update(({ unchecked }) => unchecked !== undefined && { unchecked: undefined });
        if (!loss) return;
        log("alarm", `the archive of ${store.name} has a gap, and gets a new base backup: ${loss}`);
        return await update(() => ({ gap: { at: now, from: position, to: position }, walFrom: position }));
      }
      case "mark": {
        const xid = await wal.commitMarker(source.writer.member, clock.timeout(markWithinMs, signal));
        const mark = { xid, begunAt: now, doneAt: clock.wall() };
        return await update(({ marks }) => ({ marks: withMark(marks, mark) }));
      }
      case "prove": {
        restoreTest.isRunning = true;
        const parent = store.archive?.proveFolder;
        const folder = parent
          ? `${parent}/holdfast-proof.${own.name}.${place.name}`
          : `${own.dataDir}.holdfast/proof-${place.name}`;
        const { proof } = await run({ ...order, ...task, branch, folder }, signal).finally(() => {
          restoreTest.isRunning = false;
        });
        const text = `${objects.title} had a trial restore to ${new Date(task.to).toISOString()}`;
        log(
          proof?.problem ? "alarm" : "info",
          `${text}: ${proof?.problem || "the restored data was complete"}`,
        );
        return await update(({ undone }) => ({
          proof,
          undone: undone?.kind === "back-up" ? undone : undefined,
        }));
      }
      default:
        return task satisfies never;
    }
  };

  const fail = async ({ kind }: DueTask, error: unknown, before: FailedArchiveTask | undefined) => {
    if (signal.aborted) return;
    const because = messageOf(error);
    const isFirst = !retryAt.has(kind);
    retryAt.set(kind, clock.now() + (isFirst ? taskSoonMs : taskAgainMs));
    if (isFirst)
      return log("info", `work on ${objects.title} was interrupted, and will be retried: ${because}`);
    if (kind === "find-loss") return void (await update(() => ({ unchecked: because })));
    const text = `the last attempt at a ${kind === "back-up" ? "base backup" : "trial restore"} of ${store.name} in ${objects.title} failed, and will be retried; the error was: ${because}`;
    if (text !== before?.text) log("warning", text);
    // The record has room for one failure, and that of a backup matters more.
    if (kind !== "back-up" && before?.kind === "back-up") return;
    const isPersistent =
      kind === "prove" && before !== undefined && (error as HoldfastError).code !== "HOLDFAST_ARCHIVE_KEY";
    await update(() => ({
      undone: { kind: kind === "back-up" ? kind : "prove", text, ...(isPersistent && { isPersistent }) },
    }));
  };

  return {
    isBusy: () => isBusy,
    async runDue(wal: MemberWal, source: Source, record: ArchiveRecord) {
      if (!store.archive || !record.upTo || isBusy) return;
      const paused = [...retryAt].flatMap(([kind, at]) => (clock.now() < at ? kind : []));
      primarySince = source.isPrimary ? (primarySince ?? clock.now()) : null;
      const awaitsRelief = primarySince !== null && clock.now() < primarySince + reliefWithinMs;
      // Only a bucket is shared by several hosts, and the first backup is urgent.
      if (awaitsRelief && place.to.kind !== "folder" && restorableFrom(record) !== null)
        paused.push("back-up", "prove");
      // A restore test compares the times of markers with the clock of the primary.
      if (!clocks.areUnanimous()) paused.push("mark", "prove");
      const task = nextTask(record, store.archive, {
        self: region,
        now: clock.wall(),
        isBackupAlive: isAlive(state(), record.backingUp?.by, clock.now()),
        isLossCheckDue: findLossAt <= clock.now(),
        paused: restoreTest.isRunning ? [...paused, "prove"] : paused,
        chance: Math.random(),
      });
      if (!task) return;
      isBusy = true;
      await perform(task, wal, source, record).then(
        () => retryAt.delete(task.kind),
        (error) => fail(task, error, record.undone),
      );
      isBusy = false;
    },
  };
}
