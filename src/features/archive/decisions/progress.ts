/** What shipped WAL changes in the record of a destination, which task is due there, and which WAL a member keeps for it. */
import { damageId, damagesIn, describeDamage } from "../../../core/archive/damage.ts";
import { timelineOf } from "../../../core/archive/layout.ts";
import type { ArchiveRecord, KeyHistory, WalShipResult } from "../../../core/model/archive.ts";
import { type Epoch, type HostName, recoveriesBefore } from "../../../core/model/id.ts";
import type { SpanMs, WallMs } from "../../../core/model/time.ts";
import type { ArchivePolicy } from "../../../core/model/topology.ts";
import { keylessUntil } from "./keys.ts";
import {
  backupDueAfter,
  fullBackupDueAfter,
  isMarkDue,
  nextRestoreTest,
  oldestUsableBackup,
  restorableFrom,
} from "./schedule.ts";
import { hasReached } from "./turn.ts";

export interface Shipment extends WalShipResult {
  readonly startedAt: WallMs;
  readonly keys: KeyHistory | undefined;
  /** The primary's epoch and timeline. */
  readonly epoch: Epoch;
  readonly timeline: number;
  /** The current epoch began with a restore in place, or may lack acknowledged writes. */
  readonly isRewound: boolean;
  /** The data store has had a major upgrade, so another cluster continues its history. */
  readonly isUpgraded: boolean;
}

export function afterShipping(before: ArchiveRecord, shipment: Shipment): Partial<ArchiveRecord> {
  const { upTo, begins, gap, keys, epoch, forkedAt = Number.POSITIVE_INFINITY, startedAt } = shipment;
  const isKeyless = keylessUntil(before.keys) < keylessUntil(keys);
  const isRekeyed = before.keys !== undefined && before.keys.recipients.join() !== keys?.recipients.join();
  const isOtherCluster =
    before.upTo !== null && before.upTo.timeline.split("-")[0] !== upTo.timeline.split("-")[0];
  const isOtherBranch = upTo.timeline !== before.upTo?.timeline;
  const isRecovered =
    recoveriesBefore(before.upTo ? (before.upTo.epoch ?? epoch) : 0) < recoveriesBefore(epoch);
  const isLeft =
    isOtherBranch && (shipment.isRewound || isRecovered || forkedAt < (before.upTo?.position ?? 0));
  return {
    upTo: hasReached(shipment, shipment) ? { ...upTo, epoch } : upTo,
    keys,
    problem: "",
    isPlaceFault: undefined,
    // What lies in the abandoned WAL does not lead to the new branch. The next backup task asks the archive what does.
    ...(isLeft && { marks: [] }),
    ...(forkedAt < (before.backups?.last.end ?? 0) && { backups: undefined }),
    ...(forkedAt < (before.walFrom ?? 0) && { walFrom: upTo.position }),
    // The lost regions may have archived more than this control store knows.
    ...(isRecovered && { backupRequestedAt: startedAt }),
    ...(isOtherCluster && { backups: undefined, marks: [], walFrom: upTo.position }),
    ...(isOtherCluster && shipment.isUpgraded && { earlier: withLastRange(before) }),
    ...(begins !== null && { walFrom: begins }),
    // The next base backup must not need WAL from before the change of keys, and the last restore test says nothing about the new ones.
    ...((isKeyless || isRekeyed) && { walFrom: upTo.position }),
    ...(isKeyless && { proof: undefined }),
    ...(gap && { gap: { at: startedAt, ...gap } }),
  };
}

/** Bounds the size of the record in the control store. */
const damagesMax = 200;

/**
 * The change after a listing of the destination's damage, or false if that is known. The backups are forgotten, so that the status
 * promises nothing until a backup task has asked the archive which of them are still good.
 */
export function afterDamage(
  before: ArchiveRecord,
  listed: readonly { readonly name: string }[],
  now: WallMs,
): Partial<ArchiveRecord> | false {
  const damages = damagesIn(listed);
  const { ids: known = [], at = now } = before.damage ?? {};
  const ids = damages.map(damageId).slice(-damagesMax);
  if (ids.join() === known.join()) return false;
  const [first] = damages;
  if (first === undefined) return { damage: undefined, backups: undefined };
  const text = `${describeDamage(first)}${damages.length > 1 ? `, and ${damages.length - 1} more` : ""}`;
  return { damage: { ids, text, at: ids.every((id) => known.includes(id)) ? at : now }, backups: undefined };
}

const rangesMax = 4;

function withLastRange(record: ArchiveRecord): ArchiveRecord["earlier"] {
  const { earlier = [], completeAt: until } = record;
  const from = restorableFrom(record);
  return from === null || until === null ? earlier : [...earlier, { from, until }].slice(-rangesMax);
}

interface UpkeepFacts {
  readonly self: HostName;
  readonly now: WallMs;
  /** Whether the agent that `backingUp` names is alive. */
  readonly isBackupAlive: boolean;
  readonly isLossCheckDue: boolean;
  /** The kinds of task that cannot start now, as after a failure. */
  readonly paused: readonly string[];
  /** 0 to 1: chooses the target time of a restore test. */
  readonly chance: number;
}

/** How long another agent's base backup is waited for. An agent that was downgraded meanwhile never reports its end. */
const backupWaitMs: SpanMs = 12 * 3_600_000;

export type DueTask = NonNullable<ReturnType<typeof nextTask>>;

/** Returns the most urgent task that is due, or null. */
export function nextTask(record: ArchiveRecord, policy: ArchivePolicy, facts: UpkeepFacts) {
  const { backups, backingUp, undone, walFrom = 0 } = record;
  const { self, now, paused } = facts;
  const check = dueChecks(record, policy, facts).find(({ kind }) => !paused.includes(kind)) ?? null;
  const dueAfter = backupDueAfter(record, now, policy);
  if (backups && dueAfter <= backups.last.takenAt) return check;
  // During an outage of the bucket the turn moves on, while the backup waits and then continues.
  const isOthers = backingUp && backingUp.by !== self && now < backingUp.since + backupWaitMs;
  if (isOthers && facts.isBackupAlive) return null;
  // Backups that keep failing, or that outlast their interval, are always due.
  const isPaused = paused.includes("back-up");
  const yields = (isPaused && undone?.kind === "back-up") || dueAfter <= (backups?.last.endedAt ?? 0);
  if (check && yields && restorableFrom(record) !== null) return check;
  // A newer backup replaces an older one only when its WAL is archived, so retention counts from there.
  const keepMs = policy.keepMs + Math.max(0, now - (record.completeAt ?? 0));
  const fullAfter = fullBackupDueAfter(record, now, policy);
  // After damage, a first task reports the good backups within seconds. The replacement, which may take hours, is the next one.
  const isSurvey = record.damage !== undefined && backups === undefined;
  const task = {
    kind: "back-up",
    keepMs,
    dueAfter: isSurvey ? 0 : dueAfter,
    walFrom,
    before: backups,
  } as const;
  return isPaused ? null : { ...task, ...(fullAfter !== undefined && { fullAfter }) };
}

function dueChecks(
  record: ArchiveRecord,
  policy: ArchivePolicy,
  { now, chance, isLossCheckDue }: UpkeepFacts,
) {
  const { backups, upTo } = record;
  const proof = nextRestoreTest(record, now, policy, chance);
  return [
    ...(backups && upTo && isLossCheckDue
      ? [{ kind: "find-loss", backup: backups.last.name, upTo } as const]
      : []),
    ...(isMarkDue(record, now) ? [{ kind: "mark" } as const] : []),
    ...(proof ? [{ kind: "prove", ...proof, since: restorableFrom(record) ?? 0 } as const] : []),
  ];
}

/** The record after a base backup of `branch`, which says nothing about a failing trial restore. `fullAfter`: that of its task. `damage`: what was known at its start. */
export function afterBackup(
  before: ArchiveRecord,
  backups: ArchiveRecord["backups"],
  branch?: string,
  fullAfter: WallMs = 0,
  { damage }: Pick<ArchiveRecord, "damage"> = before,
): Partial<ArchiveRecord> {
  // The task stays due, and finds out whether this backup leads to the new branch.
  if (branch !== undefined && branch !== before.upTo?.timeline) return { backingUp: undefined };
  // The task may have finished reading the archive before that damage was recorded.
  if (damage?.ids.join() !== before.damage?.ids.join()) return { backingUp: undefined };
  const afterGap = oldestUsableBackup(before);
  const { fullRequestedAt = 0, backupRequestedAt = 0 } = before;
  const last = backups?.last;
  // The request came between the start of the task and that of the copy, so the backup looks like its result.
  const isFullOwed = last?.base && fullAfter < fullRequestedAt && fullRequestedAt <= last.takenAt;
  return {
    ...(isFullOwed && { backupRequestedAt: Math.max(backupRequestedAt, last.takenAt + 1) }),
    backups:
      backups && afterGap && backups.first.takenAt < afterGap.takenAt ? { ...backups, afterGap } : backups,
    undone: before.undone?.isPersistent ? before.undone : undefined,
    backingUp: undefined,
    mayBePruned: undefined,
  };
}

/**
 * ARCHIVESLOT-1: the position from which a member keeps WAL, or null if no destination has
 * begun.
 */
export function walNeededFrom(
  records: readonly (ArchiveRecord | undefined)[],
  { timeline, epoch }: { readonly timeline: number; readonly epoch: Epoch | null },
): number | null {
  const needed = records
    .flatMap((record) => record?.upTo ?? [])
    // After a failover the archive goes back to where the new timeline begins, which may be before what it had of the old one.
    .map((upTo) =>
      timelineOf(upTo.timeline) === timeline && (upTo.epoch ?? epoch) === epoch ? upTo.position : 0,
    );
  return needed.length === 0 ? null : Math.min(...needed);
}
