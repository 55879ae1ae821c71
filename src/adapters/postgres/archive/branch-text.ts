/** Describes the branches of an archive for an operator who chooses one. */

import {
  type Branch,
  findBranch,
  type History,
  sharedUntil,
  shortBranchId,
} from "../../../core/archive/history.ts";
import { formatLsn } from "../../../core/model/database/lsn.ts";

/** The latest branch, and the abandoned ones that can still be restored. */
export function branchesToList({ latest, abandoned }: History): readonly Branch[] {
  return latest ? [latest, ...abandoned.filter(({ extent, backups }) => extent && backups.length > 0)] : [];
}

/** One indented line for each branch, each after a line break. */
export function listBranches(history: History, branches: readonly Branch[]): string {
  return branches.map((one) => `\n  ${describeBranch(history, one)}`).join("");
}

/** Starts with the option that selects the branch. */
export function describeBranch(history: History, branch: Branch): string {
  const { id, record, writtenAt } = branch;
  const { latest, rivals } = history;
  const name = findBranch(history, shortBranchId(id)) === branch ? shortBranchId(id) : id;
  const start = `--branch ${name}: ${record.member} in epoch ${record.epoch}, archived from ${iso(record.startedAt)}`;
  if (rivals.length > 0 || latest === undefined) return `${start} to ${iso(writtenAt)}`;
  if (branch === latest) return `${start}; the latest`;
  const shared = sharedUntil(branch, latest);
  return `${start} to ${iso(writtenAt)}; abandoned${shared === 0 ? "" : ` after ${formatLsn(shared)}`}`;
}

const iso = (at: number) => `${new Date(at).toISOString().slice(0, 19)}Z`;
