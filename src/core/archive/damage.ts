/**
 * What an archive remembers of its own damage, and what that means for its base backups.
 *
 * DAMAGE-1. Whatever finds damage stores it in the archive as `damage/ID.json`. The ID says all that decisions need, so a listing
 *     suffices, and the record's own content cannot mislead.
 * DAMAGE-2. A backup with a flaw is no base, replaces no other backup, and is not reported as restorable.
 * DAMAGE-3. A suspect backup restores without an error, but may have wrong rows. Only an operator can choose it.
 */
import type { ArchivedBackup, Damage } from "../model/archive.ts";
import { formatLsn, type Lsn } from "../model/database/lsn.ts";
import { type Branch, baseOf, clockErrorMs, type History } from "./history.ts";
import { refuseIncrementals } from "./incremental.ts";
import { recordName } from "./layout.ts";

export interface Finding {
  readonly damage: Damage;
  readonly because: string;
}

/** The segments that have the WAL from `from` up to `to`. */
export function walDamage(branch: string, from: Lsn, to: Lsn, segmentBytes: number): Damage {
  const end = Math.ceil(to / segmentBytes) * segmentBytes;
  return { kind: "wal", branch, from: from - (from % segmentBytes), to: end };
}

export function damageId(damage: Damage): string {
  if (damage.kind === "wal") return `wal.${damage.branch}.${damage.from}.${damage.to}`;
  return `${damage.kind}.${damage.kind === "branch" ? damage.branch : damage.backup}`;
}

export const damageName = (damage: Damage) => recordName("damage", damageId(damage));

/** Skips the objects that are no records of damage. */
export function damagesIn(listed: readonly { readonly name: string }[]): readonly Damage[] {
  return listed.flatMap(({ name }): Damage | [] => {
    const [, kind, subject = "", from, to] =
      /^damage\/(\w+)\.([\w-]+)(?:\.(\d+)\.(\d+))?\.json$/.exec(name) ?? [];
    if (kind === "wal") return to ? { kind, branch: subject, from: Number(from), to: Number(to) } : [];
    if (kind === "branch") return { kind, branch: subject };
    return kind === "pieces" || kind === "record" || kind === "trial" ? { kind, backup: subject } : [];
  });
}

export function describeDamage(damage: Damage): string {
  switch (damage.kind) {
    case "pieces":
      return `the base backup ${damage.backup} has a missing or altered piece`;
    case "record":
      return `${recordName("backups", damage.backup)} is missing or altered`;
    case "trial":
      return `the base backup ${damage.backup} failed a trial restore`;
    case "wal":
      return `the WAL from ${formatLsn(damage.from)} to ${formatLsn(damage.to)} in wal/${damage.branch}/ is incomplete or altered`;
    case "branch":
      return `${recordName("timelines", damage.branch)} is missing or altered`;
    default:
      return damage satisfies never;
  }
}

/** Why a backup cannot be read, as far as is known, or null. */
export function whyUnreadable({ damages }: Pick<History, "damages">, backup: ArchivedBackup): string | null {
  const found = damages.find((one) => one.kind === "pieces" && isPartOf(backup, one.backup));
  return found ? describeDamage(found) : null;
}

/** DAMAGE-3. Why a restore from this backup may have wrong rows, or null. */
export function whySuspect(history: History, backup: ArchivedBackup): string | null {
  const failed = history.damages.find((one) => one.kind === "trial" && one.backup === backup.name);
  if (failed) return describeDamage(failed);
  if (backup.base === undefined) return null;
  // The base's version summarized the first WAL after it.
  const wrong = [backup, baseOf(history, backup) ?? backup]
    .map(({ oldestVersion = "17.0" }) => oldestVersion)
    .find((version) => refuseIncrementals(version) !== null);
  return wrong
    ? `the incremental backup ${backup.name} is from PostgreSQL ${wrong}, whose incremental backups can restore deleted rows`
    : null;
}

/** DAMAGE-2. Why this backup cannot be relied on even for the moment at which it ended, or null. */
export function flawOf(history: History, backup: ArchivedBackup): string | null {
  const found = history.damages.find((one) =>
    one.kind === "wal"
      ? backup.begin < one.to && one.from < backup.end && isReadAfter(history, backup, one)
      : one.kind === "trial" && isPartOf(backup, one.backup),
  );
  return whyUnreadable(history, backup) ?? (found ? describeDamage(found) : whySuspect(history, backup));
}

/** Whether some time between the end of `backup` and now cannot be restored, because it needs this WAL or this branch. */
export function interrupts(history: History, damage: Damage, backup: ArchivedBackup): boolean {
  if (damage.kind === "branch") return backup.takenAt <= (history.lostBranches.get(damage.branch) ?? -1);
  if (damage.kind !== "wal") return false;
  const { latest, branches } = history;
  if (latest && replays(latest, damage)) return backup.begin < damage.to;
  // Only times on an abandoned branch need it, and positions on different branches cannot be compared.
  return [...branches.values()].some(
    (one) => one !== latest && replays(one, damage) && backup.takenAt <= abandonedAt(history, one),
  );
}

/** The position at which a new backup must begin, so that it needs no damaged WAL. */
export function intactWalFrom({ latest, damages }: History): Lsn {
  return Math.max(
    0,
    ...damages.map((one) => (one.kind === "wal" && latest && replays(latest, one) ? one.to : 0)),
  );
}

type WalDamage = Extract<Damage, { kind: "wal" }>;

const isPartOf = ({ name, base }: ArchivedBackup, part: string) => part === name || part === base?.name;

/** A branch has its own copy of the segment in which it leaves its parent. */
const replays = ({ lineage }: Branch, { branch, to }: WalDamage) =>
  lineage.some(({ id, end }) => id === branch && to <= end);

const isReadAfter = ({ branches }: History, backup: ArchivedBackup, damage: WalDamage) =>
  [...branches.values()].some((one) => one.backups.includes(backup) && replays(one, damage));

/** No later than the start of the latest branch, so that a backup which is taken now always counts. */
const abandonedAt = ({ latest }: History, { writtenAt }: Branch) =>
  Math.min(writtenAt + clockErrorMs, Math.max(writtenAt, latest?.record.startedAt ?? 0));
