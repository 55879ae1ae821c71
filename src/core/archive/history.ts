/**
 * The one model of an archive's history, which restores, verification, seeding and retention ask.
 *
 * HISTORY-1. WAL and base backups belong to a branch: one timeline of one promotion, with its own ID. A timeline number identifies
 *     nothing, because two promotions that do not know each other choose the same one.
 * HISTORY-2. The latest branch is the one that the deployment serves. If no deployment reports it, a branch is the latest only if it
 *     has clearly outlived every other.
 * HISTORY-3. A time is restored from the branch that was active then. If several may have been, the operator chooses.
 */
import type { ArchivedBackup, ArchivedTimeline, Damage } from "../model/archive.ts";
import type { Lsn } from "../model/database/lsn.ts";
import { type Epoch, recoveriesBefore } from "../model/id.ts";
import type { SpanMs, WallMs } from "../model/time.ts";

/** The WAL from `begin` up to but not including `end`, and the branch that has it. */
export interface BranchRange {
  readonly id: string;
  readonly timeline: number;
  readonly begin: Lsn;
  readonly end: Lsn;
}

/** How far the archived WAL of a branch reaches, and when the last of it was stored. */
export interface Extent {
  readonly end: Lsn;
  readonly storedAt: WallMs;
}

/** What an archive says of one branch. */
export interface BranchFacts {
  readonly id: string;
  readonly record: ArchivedTimeline;
  /** The WAL that leads to it, oldest first. */
  readonly lineage: readonly BranchRange[];
  /** Absent if it has no WAL, or if the model does not need to know. */
  readonly extent?: Extent | undefined;
}

export interface Branch extends BranchFacts {
  /** The base backups from which it can be restored, oldest first. */
  readonly backups: readonly ArchivedBackup[];
  readonly writtenAt: WallMs;
  /** When its installation began to count epochs. */
  readonly bootstrappedAt: WallMs;
  /** A timeline that was first archived under a later primary has that primary's epoch in its record, and may be as old as this. */
  readonly epochMin: Epoch;
}

export interface History {
  readonly branches: ReadonlyMap<string, Branch>;
  /** Of all branches, oldest first. */
  readonly backups: readonly ArchivedBackup[];
  /** Undefined in an empty archive. A guess if there are `rivals`. */
  readonly latest: Branch | undefined;
  /** Other branches that may be the latest (HISTORY-2). */
  readonly rivals: readonly Branch[];
  /** The branches that end in WAL which `latest` lacks, including `rivals`. */
  readonly abandoned: readonly Branch[];
  /** What the archive has recorded (DAMAGE-1), and the records that cannot be read. */
  readonly damages: readonly Damage[];
  /** The ID of each branch that is known to have lost its record -> when its last WAL was stored. */
  readonly lostBranches: ReadonlyMap<string, WallMs>;
}

/** The clocks of hosts and of an object store may differ by so much. */
export const clockErrorMs: SpanMs = 600_000;
/** Even an idle primary archives a marker every hour. */
export const quietMs: SpanMs = 2 * 3_600_000;

/** `served`: the ID of the branch that the deployment serves, if it is known. */
export function buildHistory(
  facts: readonly BranchFacts[],
  backups: readonly ArchivedBackup[],
  served: string | undefined,
  harm: Pick<History, "damages" | "lostBranches"> = { damages: [], lostBranches: new Map() },
): History {
  const owners = backups.map((backup) => ownerOf(backup, facts));
  const records = new Map(facts.map(({ id, record }) => [id, record]));
  const forks = firstForksOf(facts);
  const bootstraps = bootstrapTimes(facts, records);
  const late = new Set(
    facts.flatMap(({ record: { parent, epoch } }) =>
      parent !== null && records.get(parent)?.epoch === epoch ? parent : [],
    ),
  );
  const all = facts.map(
    (one): Branch => ({
      ...one,
      backups: backups.filter((backup, index) =>
        one.lineage.some(({ id, end }) => backup.end <= end && id === owners[index]),
      ),
      writtenAt: writtenAt(one),
      bootstrappedAt: bootstraps.get(one.id) ?? 0,
      epochMin: epochMinOf(one.id, records, late),
    }),
  );
  const branches = new Map(all.map((one) => [one.id, one]));
  const leaves = all.filter(({ id }) => !forks.has(id));
  const known = branches.get(served ?? "");
  // During a split, the agent that has responded may be on the side that a recovery has replaced.
  const successors = leaves.filter(
    (one) =>
      known &&
      succeeds(one, known) &&
      recoveriesBefore(known.record.epoch) < recoveriesBefore(one.record.epoch) &&
      known.record.startedAt < one.writtenAt,
  );
  const [latest, ...rivals] = known ? [known, ...successors] : survivorsOf(leaves);
  const abandoned = all.filter((one) => {
    const fork = forks.get(one.id);
    return one !== latest && (fork === undefined || fork < (one.extent?.end ?? 0));
  });
  return { branches, backups, latest, rivals, abandoned, ...harm };
}

/** ID of each branch that has a child -> where the first child left it. */
export function firstForksOf(facts: readonly BranchFacts[]): ReadonlyMap<string, Lsn> {
  const forks = new Map<string, Lsn>();
  for (const { record, lineage } of facts) {
    const begin = lineage.at(-1)?.begin ?? 0;
    if (record.parent !== null) forks.set(record.parent, Math.min(begin, forks.get(record.parent) ?? begin));
  }
  return forks;
}

/** The branches that a backup without `branch` may belong to. */
export function namesakesOf(backup: ArchivedBackup, facts: readonly BranchFacts[]): readonly BranchFacts[] {
  return facts.filter(
    ({ record }) => record.systemId === backup.systemId && record.timeline === backup.timeline,
  );
}

/** HISTORY-1. Versions before 0.7.0 recorded only the number, so their backups go to the branch that was being written then. */
function ownerOf(backup: ArchivedBackup, facts: readonly BranchFacts[]): string | undefined {
  if (backup.branch !== undefined) return backup.branch;
  const clues: readonly ((one: BranchFacts) => boolean)[] = [
    ({ lineage }) => (lineage.at(-1)?.begin ?? 0) <= backup.end,
    ({ record }) => record.startedAt <= backup.endedAt,
    (one) => backup.takenAt <= writtenAt(one),
    ({ extent }) => backup.end <= (extent?.end ?? 0),
    ({ record }) => record.member === backup.member,
  ];
  let candidates = namesakesOf(backup, facts);
  // The record of its branch is lost, but a child still names that branch.
  if (candidates.length === 0)
    return facts
      .flatMap(({ record, lineage }) => (record.systemId === backup.systemId ? lineage : []))
      .find(({ timeline }) => timeline === backup.timeline)?.id;
  for (const fits of clues) if (candidates.some(fits)) candidates = candidates.filter(fits);
  return candidates.toSorted((a, b) => a.record.startedAt - b.record.startedAt).at(-1)?.id;
}

const writtenAt = ({ record, extent }: BranchFacts) => Math.max(record.startedAt, extent?.storedAt ?? 0);

/** ID -> when its installation began to count epochs. They begin again with a new cluster, unless a major upgrade has made it. */
function bootstrapTimes(
  facts: readonly BranchFacts[],
  records: ReadonlyMap<string, ArchivedTimeline>,
): ReadonlyMap<string, WallMs> {
  const restarts = new Set(facts.flatMap(({ id, record }) => (restartsEpochs(record, records) ? id : [])));
  const [ofBranch, ofCluster] = [new Map<string, WallMs>(), new Map<string, WallMs>()];
  const sorted = facts.toSorted((a, b) => a.record.startedAt - b.record.startedAt);
  for (const [index, { id, record, lineage }] of sorted.entries()) {
    const before = sorted[index - 1];
    const isUpgrade = before && before.record.major < record.major && before.record.epoch < record.epoch;
    const inheritedAt = isUpgrade ? ofBranch.get(before.id) : undefined;
    const clusterAt = ofCluster.get(record.systemId) ?? inheritedAt ?? record.startedAt;
    ofCluster.set(record.systemId, clusterAt);
    const restart = lineage.findLast((range) => restarts.has(range.id));
    ofBranch.set(id, records.get(restart?.id ?? "")?.startedAt ?? clusterAt);
  }
  return ofBranch;
}

/** Epochs also begin again with a restore after the loss of every member. */
function restartsEpochs(
  { history, epoch, parent }: ArchivedTimeline,
  all: ReadonlyMap<string, ArchivedTimeline>,
): boolean {
  // PostgreSQL writes the target of a recovery into the last line of the history.
  return epoch < Math.max(2, all.get(parent ?? "")?.epoch ?? 0) && /LSN \S+\s*$/.test(history);
}

/** `late`: the branches that have a child with the same epoch. */
function epochMinOf(
  id: string,
  all: ReadonlyMap<string, ArchivedTimeline>,
  late: ReadonlySet<string>,
): Epoch {
  const { epoch = 0, parent = null } = all.get(id) ?? {};
  return late.has(id) && parent !== null ? Math.min(epoch, epochMinOf(parent, all, late) + 1) : epoch;
}

/** Whether `a` may have taken over after `b`. A recovery continues above every epoch that the lost side can reach (RECOVERY-4). */
function succeeds(a: Branch, b: Branch): boolean {
  return (b.bootstrappedAt - a.bootstrappedAt || b.epochMin - a.record.epoch) < 0;
}

export const clearlySucceeds = (a: Branch, b: Branch) => succeeds(a, b) && !succeeds(b, a);

/** HISTORY-2. The leaves that no other has outlived, the one written last first. */
function survivorsOf(leaves: readonly Branch[]): readonly Branch[] {
  const outlives = (a: Branch, b: Branch) =>
    // Two agents that cannot read the destination may each have begun the same branch.
    (a.extent && !b.extent && a.id.startsWith(b.id)) ||
    b.writtenAt + quietMs < a.writtenAt ||
    (succeeds(a, b) && b.writtenAt <= a.writtenAt + clockErrorMs);
  const survivors = leaves.filter((one) => !leaves.some((other) => outlives(other, one)));
  return (survivors.length > 0 ? survivors : leaves).toSorted((a, b) => b.writtenAt - a.writtenAt);
}

/** The position up to which two branches have the same WAL; 0 if they have no common ancestor. */
export function sharedUntil(a: Branch, b: Branch): Lsn {
  const ends = a.lineage.flatMap(({ id, end }) => {
    const other = b.lineage.find((one) => one.id === id);
    return other ? Math.min(end, other.end) : [];
  });
  return ends.at(-1) ?? 0;
}

/** `branch` and its ancestors that do not lead to `other`, oldest first. */
export function ownPartOf({ branches }: History, branch: Branch, other: Branch): readonly Branch[] {
  return branch.lineage.flatMap(({ id }) =>
    other.lineage.some((one) => one.id === id) ? [] : (branches.get(id) ?? []),
  );
}

/** What the WAL along one branch shows of a target time. */
export interface Activity {
  readonly branch: Branch;
  /** The branch itself or the ancestor that has the last commit up to that time, and the time of that commit. */
  readonly on: Branch;
  readonly at: WallMs;
  /** Whether `on` is known to have been primary until after the target time. */
  readonly isOngoing: boolean;
}

/** HISTORY-3. Returns the histories that may have been active at the target time, that of the latest branch first. */
export function activeAmong<T extends Activity>({ latest }: History, all: readonly T[]): readonly T[] {
  const isLatest = ({ branch }: T) => Number(branch === latest);
  const isSame = (a: T, b: T) => a.on === b.on && a.at === b.at;
  const distinct = all
    .toSorted((a, b) => isLatest(b) - isLatest(a) || Number(b.isOngoing) - Number(a.isOngoing))
    .filter((one, index, sorted) => sorted.findIndex((other) => isSame(one, other)) === index)
    .map((one) => ({ ...one, isOngoing: all.some((other) => other.isOngoing && isSame(one, other)) }));
  const lastAt = Math.max(...distinct.map(({ at }) => at));
  const isAnyOngoing = distinct.some(({ isOngoing }) => isOngoing);
  const active = distinct.filter(({ isOngoing, at }) => (isAnyOngoing ? isOngoing : at === lastAt));
  // An idle primary leaves no trace, so it may have been active unless a successor had replaced it.
  return distinct.filter(
    (one) =>
      active.includes(one) ||
      ((isLatest(one) || !isAnyOngoing) && !active.some(({ on }) => on === one.on || succeeds(on, one.on))),
  );
}

/** Whether `branch`, which cannot be restored to `to`, may have been active then instead of `found`. */
export function mayHaveReplaced(history: History, branch: Branch, found: Activity, to: WallMs): boolean {
  const then = ownPartOf(history, branch, found.branch).findLast(({ record }) => record.startedAt <= to);
  if (then === undefined || clearlySucceeds(found.on, then)) return false;
  return branch === history.latest || (!found.isOngoing && found.at <= branch.writtenAt);
}

/** The branch along which a monthly backup is restored and verified. Releases before 0.7.0 kept the WAL of no other. */
export function retainingBranchOf({ latest, branches }: History, backup: ArchivedBackup): Branch | undefined {
  return [...branches.values(), latest].findLast((one) => one?.backups.includes(backup));
}

/** The full backup that an incremental one depends on. Undefined for a full backup, and if the archive has lost the record. */
export function baseOf({ backups }: History, { base }: ArchivedBackup): ArchivedBackup | undefined {
  return backups.find(({ name }) => name === base?.name);
}

/** An ID without the system identifier, which `--branch` also accepts. */
export const shortBranchId = (id: string) => id.slice(id.indexOf("-") + 1);

export function findBranch({ branches }: History, name: string): Branch | undefined {
  const matches = [...branches.values()].filter(({ id }) => id === name || shortBranchId(id) === name);
  return matches.length === 1 ? matches[0] : undefined;
}
