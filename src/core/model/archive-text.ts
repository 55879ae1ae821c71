/** Describes the state of an archive destination for `status` and the console. */
import type { ArchiveView, BackupSummary } from "./archive.ts";
import { describeSpan, formatDuration } from "./primitives/describe.ts";
import type { WallMs } from "./time.ts";

export interface ArchivePhrase {
  readonly text: string;
  readonly isBad: boolean;
}

/** A shorter estimated restore time is displayed as "some seconds". */
export const briefRestoreMs = 10_000;

/** Returns the phrases of one status line, which the caller joins with semicolons. */
export function describeArchive(
  archive: ArchiveView,
  now: WallMs,
  iso: (at: WallMs) => string,
): readonly ArchivePhrase[] {
  const {
    place: destination,
    from,
    behindMs,
    problem,
    restoreMs,
    restoreWithinMs,
    proof: restoreTest,
    undone: failedTask,
    isBacklog,
    keyless: missingKeyText,
  } = archive;
  const warnings = [missingKeyText, archive.damage?.text].flatMap((text) =>
    text ? { text, isBad: true } : [],
  );
  const isoSeconds = (at: WallMs) => `${iso(at).slice(0, 19)}Z`;
  const earlier = (archive.earlier ?? []).map((range) => ({
    text: `with the previous PostgreSQL version from ${isoSeconds(range.from + 999)} to ${isoSeconds(range.until)}`,
    isBad: false,
  }));
  if (problem !== "")
    return [
      { text: `archive ${destination} ${isBacklog ? "is behind" : "stands still"}: ${problem}`, isBad: true },
    ];
  // A base backup is restorable only once the WAL up to its end is archived.
  if (behindMs === null || from === null || now - behindMs < from) {
    const unknownStartText =
      "the earliest restorable time is not known yet: the agents are looking for a base backup, or taking one";
    return [
      { text: `archive ${destination}: ${failedTask?.text ?? unknownStartText}`, isBad: !!failedTask },
      ...earlier,
      ...warnings,
    ];
  }
  const ago = describeSpan(Math.round(behindMs / 1000) * 1000);
  const objective = restoreWithinMs === null ? "" : `, objective ${formatDuration(restoreWithinMs)}`;
  return [
    {
      text: `archive ${destination}: restorable from ${isoSeconds(Math.ceil(from / 1000) * 1000)} to ${ago} ago`,
      isBad: false,
    },
    ...earlier,
    {
      text: `${(restoreMs ?? 0) < briefRestoreMs ? "some seconds" : describeSpan(restoreMs ?? 0)} to restore${objective}`,
      isBad: (restoreWithinMs ?? Number.POSITIVE_INFINITY) < (restoreMs ?? 0),
    },
    { text: describeRestoreTest(restoreTest, now), isBad: Boolean(restoreTest?.problem) },
    ...(archive.lastBackup?.whyFull
      ? [{ text: `the last base backup was ${describeBackupKind(archive.lastBackup)}`, isBad: false }]
      : []),
    ...(failedTask
      ? [{ text: failedTask.text, isBad: failedTask.kind === "back-up" || failedTask.isPersistent === true }]
      : []),
    ...warnings,
  ];
}

/** Empty for a full backup that was due as such. */
export function describeBackupKind({ base, whyFull }: Pick<BackupSummary, "base" | "whyFull">): string {
  if (base) return `incremental, based on ${base.name}`;
  return whyFull ? `full, because ${whyFull}` : "";
}

function describeRestoreTest(restoreTest: ArchiveView["proof"], now: WallMs): string {
  if (!restoreTest) return "not proven yet";
  if (restoreTest.problem !== "") return `a trial restore failed: ${restoreTest.problem}`;
  return `proven ${describeSpan(Math.max(0, now - restoreTest.at))} ago`;
}
