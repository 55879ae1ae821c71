/** Describes the state of an archive destination for `status` and the console. */
import type { ArchiveView } from "./archive.ts";
import { describeSpan, formatDuration } from "./primitives/describe.ts";
import type { WallMs } from "./time.ts";

export interface ArchivePhrase {
  readonly text: string;
  readonly isBad: boolean;
}

/** Shorter restores get no figure. */
export const briefMs = 10_000;

/** The parts of one line, with semicolons between them. */
export function describeArchive(
  archive: ArchiveView,
  now: WallMs,
  iso: (at: WallMs) => string,
): readonly ArchivePhrase[] {
  const { place, from, behindMs, problem, restoreMs, restoreWithinMs, proof, undone, keyless } = archive;
  const keys = keyless ? [{ text: keyless, isBad: true }] : [];
  const second = (at: WallMs) => `${iso(at).slice(0, 19)}Z`;
  const earlier = (archive.earlier ?? []).map((range) => ({
    text: `with the previous PostgreSQL version from ${second(range.from + 999)} to ${second(range.until)}`,
    isBad: false,
  }));
  if (problem !== "") return [{ text: `archive ${place} stands still: ${problem}`, isBad: true }];
  // A base backup counts once the WAL up to its end is there too.
  if (behindMs === null || from === null || now - behindMs < from) {
    const unknown =
      "the earliest restorable time is not known yet: the agents are looking for a base backup, or taking one";
    return [{ text: `archive ${place}: ${undone?.text ?? unknown}`, isBad: !!undone }, ...earlier, ...keys];
  }
  const ago = describeSpan(Math.round(behindMs / 1000) * 1000);
  const objective = restoreWithinMs === null ? "" : `, objective ${formatDuration(restoreWithinMs)}`;
  return [
    {
      text: `archive ${place}: restorable from ${second(Math.ceil(from / 1000) * 1000)} to ${ago} ago`,
      isBad: false,
    },
    ...earlier,
    {
      text: `${(restoreMs ?? 0) < briefMs ? "some seconds" : describeSpan(restoreMs ?? 0)} to restore${objective}`,
      isBad: (restoreWithinMs ?? Number.POSITIVE_INFINITY) < (restoreMs ?? 0),
    },
    { text: describeRestoreTest(proof, now), isBad: Boolean(proof?.problem) },
    ...(undone
      ? [{ text: undone.text, isBad: undone.kind === "back-up" || undone.isPersistent === true }]
      : []),
    ...keys,
  ];
}

function describeRestoreTest(proof: ArchiveView["proof"], now: WallMs): string {
  if (!proof) return "not proven yet";
  if (proof.problem !== "") return `a trial restore failed: ${proof.problem}`;
  return `proven ${describeSpan(Math.max(0, now - proof.at))} ago`;
}
