/** What shipped WAL changes in the record of a destination, which task is due there, and which WAL a member keeps for it. */
import { timelineOf } from "../../../core/archive/layout.ts";
import type { ArchiveRecord, KeyHistory, Shipped } from "../../../core/model/archive.ts";
import type { RegionName } from "../../../core/model/id.ts";
import type { SpanMs, WallMs } from "../../../core/model/time.ts";
import type { ArchivePolicy } from "../../../core/model/topology.ts";
import { keylessUntil } from "./keys.ts";
import { backupDueAfter, isMarkDue, nextProof, restorableFrom } from "./schedule.ts";

export interface Shipment extends Shipped {
  readonly startedAt: WallMs;
  readonly keys: KeyHistory | undefined;
  /** The current epoch began with a restore in place. */
  readonly isRestored: boolean;
  /** The data store has had a major upgrade, so another cluster continues its history. */
  readonly isUpgraded: boolean;
}

export function afterShipping(before: ArchiveRecord, shipment: Shipment): Partial<ArchiveRecord> {
  const { upTo, begins, gap, keys, isRestored, startedAt } = shipment;
  const isKeyless = keylessUntil(before.keys) < keylessUntil(keys);
  const isRekeyed = before.keys !== undefined && before.keys.recipients.join() !== keys?.recipients.join();
  const isOtherCluster =
    before.upTo !== null && before.upTo.timeline.split("-")[0] !== upTo.timeline.split("-")[0];
  return {
    upTo,
    keys,
    problem: "",
    isPlaceFault: undefined,
    // Backups and marks of the time that the restore has undone are not in this history.
    ...(isRestored && upTo.timeline !== before.upTo?.timeline && { backups: undefined, marks: [] }),
    ...(isOtherCluster && { backups: undefined, marks: [], walFrom: upTo.position }),
    ...(isOtherCluster && shipment.isUpgraded && { earlier: withLastRange(before) }),
    ...(begins !== null && { walFrom: begins }),
    // The next base backup must not need WAL from before the change of keys, and the last restore test says nothing about the new ones.
    ...((isKeyless || isRekeyed) && { walFrom: upTo.position }),
    ...(isKeyless && { proof: undefined }),
    ...(gap && { gap: { at: startedAt, ...gap } }),
  };
}

const rangesMax = 4;

function withLastRange(record: ArchiveRecord): ArchiveRecord["earlier"] {
  const { earlier = [], completeAt: until } = record;
  const from = restorableFrom(record);
  return from === null || until === null ? earlier : [...earlier, { from, until }].slice(-rangesMax);
}

interface UpkeepFacts {
  readonly self: RegionName;
  readonly now: WallMs;
  /** Whether the agent that `backingUp` names is alive. */
  readonly isBackupAlive: boolean;
  readonly isLossCheckDue: boolean;
  /** 0 to 1: chooses the target time of a restore test. */
  readonly chance: number;
}

/** How long another agent's base backup is waited for. An agent that was downgraded meanwhile never reports its end. */
const backupWaitMs: SpanMs = 12 * 3_600_000;

export type Upkeep = NonNullable<ReturnType<typeof nextTask>>;

/** The most urgent task that is due; null: none. */
export function nextTask(record: ArchiveRecord, policy: ArchivePolicy, facts: UpkeepFacts) {
  const { backups, backingUp, upTo, walFrom = 0 } = record;
  const { self, now } = facts;
  const dueAfter = backupDueAfter(record, now, policy);
  if ((backups?.last.takenAt ?? 0) < dueAfter) {
    // During an outage of the bucket the turn moves on, while the backup waits and then continues.
    const isOthers = backingUp && backingUp.by !== self && now < backingUp.since + backupWaitMs;
    if (isOthers && facts.isBackupAlive) return null;
    return { kind: "back-up", keepMs: policy.keepMs, dueAfter, walFrom, before: backups } as const;
  }
  if (backups && upTo && facts.isLossCheckDue)
    return { kind: "find-loss", backup: backups.last.name, upTo } as const;
  if (isMarkDue(record, now)) return { kind: "mark" } as const;
  const proof = nextProof(record, now, policy, facts.chance);
  return proof && ({ kind: "prove", ...proof, since: restorableFrom(record) ?? 0 } as const);
}

/** ARCHIVESLOT-1: the position from which a member on `timeline` keeps WAL; null: no destination has begun. */
export function walNeededFrom(
  records: readonly (ArchiveRecord | undefined)[],
  timeline: number,
): number | null {
  const needed = records
    .flatMap((record) => record?.upTo ?? [])
    // After a failover the archive goes back to where the new timeline begins, which may be before what it had of the old one.
    .map((upTo) => (timelineOf(upTo.timeline) === timeline ? upTo.position : 0));
  return needed.length === 0 ? null : Math.min(...needed);
}
