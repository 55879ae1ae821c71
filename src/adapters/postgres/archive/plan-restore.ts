/**
 * Chooses what a data store is restored from: the branch, the base backup, and where its recovery stops.
 *
 * RESTORE-7. A time is restored from the branch that was active then (HISTORY-3), also if a failover, a recovery,
 *     a restore in place or a major upgrade has abandoned it since.
 */
import { setTimeout as pause } from "node:timers/promises";
import {
  type Activity,
  activeAmong,
  type Branch,
  clockErrorMs,
  findBranch,
  mayHaveReplaced,
  retainingBranchOf,
  sharedUntil,
} from "../../../core/archive/history.ts";
import { recordName } from "../../../core/archive/layout.ts";
import type { WrittenEnd } from "../../../core/model/archive.ts";
import { formatLsn } from "../../../core/model/database/lsn.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { Objects } from "../../../ports/objects.ts";
import { branchesToList, describeBranch, listBranches } from "./branch-text.ts";
import { readHistory, requireNewest } from "./catalogue.ts";
import { listMonthly } from "./monthly.ts";
import {
  type BackupChoice,
  type BranchPlan,
  type Planning as PlanningWith,
  planOnBranch,
} from "./plan-branch.ts";
import { settlesWithinMs } from "./segments.ts";

export interface RestorePlan extends BranchPlan {
  /** The ID of the branch along which it restores. */
  readonly branch: string;
  /** True if the current data does not descend from this history, and nothing more of it will be archived. */
  readonly isAbandoned: boolean;
  /** Describes each other branch that may have been active at the target time. */
  readonly alternatives: readonly string[];
  /** The major version at the end of the archive. Defaults to that of `backup`. */
  readonly latestMajor?: number | undefined;
  /** What it was planned with. */
  readonly choice: BranchChoice;
}

export interface BranchChoice extends BackupChoice {
  /** The ID of the branch that the deployment serves, if it is known. */
  readonly served?: string | undefined;
  /** How far the agents have written this destination, as read before the plan. */
  readonly written?: Pick<WrittenEnd, "branch" | "position"> | undefined;
  /** The branch to restore along, whichever was active. */
  readonly branch?: string | undefined;
  /** Whether the latest branch is chosen if it was active beside others. Only for a restore that replaces nothing. */
  readonly prefersLatest?: boolean | undefined;
}

/**
 * A null `to` means the end of the latest branch. Rejects with HOLDFAST_RESTORE_IMPOSSIBLE, which says what can be
 * restored, or lists the branches to choose from.
 */
export async function planRestore(
  place: Objects,
  to: WallMs | null,
  signal: AbortSignal,
  choice: BranchChoice = {},
): Promise<RestorePlan> {
  try {
    return await planOnce(place, to, choice, signal);
  } catch (error) {
    if (!isDamaged(error)) throw error;
    await pause(settlesWithinMs, undefined, { signal });
    return planOnce(place, to, choice, signal);
  }
}

type Planning = PlanningWith<BranchChoice>;

interface Candidate extends Activity {
  readonly plan: BranchPlan;
  readonly nextBranch: Branch | undefined;
}

async function planOnce(
  place: Objects,
  to: WallMs | null,
  choice: BranchChoice,
  signal: AbortSignal,
): Promise<RestorePlan> {
  const onlyLatest = to === null && choice.branch === undefined;
  const history = await readHistory(place, signal, choice.served, { onlyLatest });
  const monthly = await listMonthly(place, signal);
  const earlier = history.backups.filter(({ endedAt }) => to !== null && endedAt <= to);
  const nearest = earlier.at(-1);
  // A monthly backup is restored to its exact end. Other branches may have no WAL of that time any more.
  const exact = earlier.find(({ name, endedAt }) => endedAt === to && monthly.has(name));
  const planning = planAcrossBranches(
    { place, history, choice, signal },
    to,
    exact && retainingBranchOf(history, exact),
  );
  if (!nearest || nearest.endedAt === to || earlier.some(({ name }) => !monthly.has(name))) return planning;
  // Beyond the retention period, the end of the WAL is neither damage nor the end of its timeline.
  const plan = await planning.catch((error: unknown) => {
    if (isDamaged(error)) return null;
    throw error;
  });
  if (plan?.isProven) return plan;
  throw impossible(
    `${place.title} keeps only monthly backups of that time: "--to ${new Date(nearest.endedAt).toISOString()}" restores the last one before it`,
  );
}

/** RESTORE-7. `only`: the one branch that has WAL of that time, if there is just one. */
async function planAcrossBranches(
  planning: Planning,
  to: WallMs | null,
  only: Branch | undefined,
): Promise<RestorePlan> {
  const { place, history, choice, signal } = planning;
  const { latest, rivals } = history;
  if (choice.branch === undefined) requireNoLostBranch(planning, to);
  if (latest === undefined)
    throw impossible(`${place.title} has no base backup yet, and nothing can be restored from it`);
  const named = choice.branch === undefined ? only : findBranch(history, choice.branch);
  if (choice.branch !== undefined && named === undefined)
    throw impossible(
      `${place.title} has no branch ${choice.branch}; it has:${listBranches(history, branchesToList(history))}`,
    );
  if (named === undefined && to === null && rivals.length > 0)
    throw impossible(
      `several branches in ${place.title} may be the latest; choose one:${listBranches(history, [latest, ...rivals])}`,
    );
  const [found, ...others] =
    named === undefined && to !== null
      ? await findActive(planning, latest, to)
      : [await planAlong(planning, named ?? latest, to)];
  const isDefault = choice.prefersLatest && found.branch === latest && found.isOngoing && rivals.length === 0;
  if (others.length > 0 && !isDefault)
    throw impossible(
      `several branches in ${place.title} may have been active at ${new Date(to ?? 0).toISOString()}; choose one:${listBranches(
        history,
        [found, ...others].map(({ branch }) => branch),
      )}`,
    );
  const isAbandoned = found.branch !== latest && !rivals.includes(found.branch);
  if (found.plan.stop.isIncluded && !isAbandoned) await requireNewest(place, history, signal);
  if (!found.plan.isProven && !isAbandoned) requireWrittenEnd(planning, found);
  if (choice.branch === undefined) requireWitnessed(planning, found);
  return {
    ...found.plan,
    branch: found.branch.id,
    isAbandoned,
    alternatives: others.map(({ branch }) => describeBranch(history, branch)),
    latestMajor: latest.record.major,
    choice,
  };
}

/** An archive that has lost its newest WAL looks like that of an idle database, and the restore would lack the last writes. */
function requireWrittenEnd({ place, choice: { written } }: Planning, { branch, plan }: Candidate): void {
  const end = plan.walEnd;
  if (written?.branch !== branch.id || written.position <= end) return;
  throw new HoldfastError(
    "HOLDFAST_ARCHIVE_DAMAGED",
    `${place.title} has lost its newest WAL, from ${formatLsn(end)} to ${formatLsn(written.position)}: "--to latest" restores what is left`,
  );
}

/** Without its record, a branch would be overlooked, and the restore would have the data of another one. */
function requireNoLostBranch(planning: Planning, to: WallMs | null): void {
  const { history } = planning;
  const { latest, lostBranches } = history;
  for (const [id, until] of lostBranches) {
    const isAncestor = latest?.lineage.some((one) => one.id === id);
    const isOver = to === null ? isAncestor || until < (history.backups.at(-1)?.takenAt ?? 0) : until < to;
    if (!isOver) throw lostBranchError(planning, id);
  }
}

const lostBranchError = ({ place, history }: Planning, id: string) =>
  new HoldfastError(
    "HOLDFAST_ARCHIVE_DAMAGED",
    `${recordName("timelines", id)} in ${place.title} is missing or damaged, and that branch may have been active then: put the record back, or choose another branch:${listBranches(history, branchesToList(history))}`,
  );

/** HISTORY-3. Rejects if a branch that cannot be restored to that time may have been the active one. */
async function findActive(
  planning: Planning,
  latest: Branch,
  to: WallMs,
): Promise<readonly [Candidate, ...Candidate[]]> {
  const { history } = planning;
  const candidates: Candidate[] = [];
  const failures = new Map<Branch, HoldfastError>();
  for (const branch of [latest, ...history.abandoned]) {
    const own = candidates.find((one) => one.branch === latest);
    // It had finished by then, or it has the same WAL up to the next commit.
    const isOver = own && branch.writtenAt + clockErrorMs < own.at;
    if (isOver || (own?.plan.stop.nextCommit ?? Number.POSITIVE_INFINITY) < sharedUntil(branch, latest))
      continue;
    try {
      candidates.push(await planAlong(planning, branch, to));
    } catch (error) {
      if (!isDamaged(error) && !hasCode(error, "HOLDFAST_RESTORE_IMPOSSIBLE")) throw error;
      failures.set(branch, error as HoldfastError);
    }
  }
  const [found, ...others] = activeAmong(history, candidates);
  // A gap on the latest branch matters unless another branch is known to have been primary then.
  if (isDamaged(failures.get(latest)) && !found?.isOngoing) throw failures.get(latest);
  if (found === undefined) throw [...failures.values()].find(isDamaged) ?? failures.get(latest);
  for (const [branch, error] of failures) {
    // The damage may be in the abandoned end of a branch that `found` passes through.
    const hidesEnd =
      isDamaged(error) && !found.isOngoing && branch.lineage.some(({ id }) => id === found.on.id);
    if (hidesEnd || mayHaveReplaced(history, branch, found, to))
      throw new HoldfastError(
        error.code,
        `${error.message} (on a branch that may have been active at that time); another branch has an older state:${listBranches(history, [found.branch])}`,
      );
  }
  return [found, ...others];
}

async function planAlong(planning: Planning, branch: Branch, to: WallMs | null): Promise<Candidate> {
  const { history } = planning;
  const plan = await planOnBranch(planning, branch, to);
  const branchAt = (lsn: number) =>
    history.branches.get(branch.lineage.findLast(({ begin }) => begin <= lsn)?.id ?? "");
  const { backup, stop, segments } = plan;
  const [last, before] = stop.commits;
  const stored = segments.findLast(({ storedAt }) => storedAt <= (to ?? 0));
  let seen = last ?? { at: stored?.storedAt ?? 0, lsn: stored?.begin ?? 0 };
  const { record, lineage } = branchAt(seen.lsn) ?? branch;
  const begin = lineage.at(-1)?.begin ?? 0;
  const isFirst =
    last && (before ? before.lsn < begin : backup.end <= begin && last.lsn < begin + plan.segmentBytes);
  // Restored data makes its first commit while the former primary is still active. A branch is archived only once it serves.
  if (isFirst && (to ?? 0) < record.startedAt) seen = before ?? { at: backup.endedAt, lsn: begin - 1 };
  const { at, lsn } =
    seen.at < backup.endedAt && seen.lsn < backup.end ? { at: backup.endedAt, lsn: backup.end - 1 } : seen;
  const then = branch.lineage.findLast(({ begin }) => begin <= lsn)?.id;
  // Only the record of that branch could show that no other one followed it at that time.
  if (
    to !== null &&
    planning.choice.branch === undefined &&
    then !== undefined &&
    !history.branches.has(then)
  )
    throw lostBranchError(planning, then);
  const on = branchAt(lsn) ?? branch;
  const nextBranch = stop.nextCommit === undefined ? undefined : branchAt(stop.nextCommit);
  const isServing = on === history.latest && history.rivals.length === 0;
  return { branch, plan, on, at, nextBranch, isOngoing: nextBranch === on || isServing };
}

/**
 * A destination that received nothing for a while may have missed a whole timeline, which has left no trace
 * but its number.
 */
function requireWitnessed({ place, history }: Planning, { plan, on, at, nextBranch }: Candidate): void {
  const { to, backup } = plan;
  const knownAt = at + 1;
  if (to === null || to <= knownAt) return;
  const all = [...history.branches.values()]
    .map(({ record }) => record)
    .filter(({ systemId }) => systemId === backup.systemId);
  const after = all.find(
    ({ timeline, startedAt }) =>
      on.record.timeline < timeline &&
      timeline <= (nextBranch?.record.timeline ?? timeline) &&
      to <= startedAt &&
      all.every((one) => one.timeline !== timeline - 1),
  );
  if (after === undefined) return;
  throw impossible(
    `${place.title} has missed timeline ${after.timeline - 1}, which may have been active at ${new Date(to).toISOString()}: use another archive destination, or "--to ${new Date(knownAt).toISOString()}" to restore to a time before that gap`,
  );
}

const impossible = (because: string) => new HoldfastError("HOLDFAST_RESTORE_IMPOSSIBLE", because);

const hasCode = (error: unknown, code: HoldfastError["code"]) =>
  error instanceof HoldfastError && error.code === code;

const isDamaged = (error: unknown) => hasCode(error, "HOLDFAST_ARCHIVE_DAMAGED");
