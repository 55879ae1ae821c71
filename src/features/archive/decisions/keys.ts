/**
 * Tracks which keys an archive was encrypted to, and when. An age file does not name its recipients, and a host with only public keys cannot
 * try one, so the agents keep this history in the control store.
 */
import type { ArchiveKeys, ArchiveRecord, KeyHistory } from "../../../core/model/archive.ts";
import type { SpanMs, WallMs } from "../../../core/model/time.ts";

/** Far more key changes than any `keep` covers. */
const retiredMax = 32;
/** A base backup needs WAL from shortly before it was taken. */
const marginMs: SpanMs = 24 * 3_600_000;

/**
 * The history after WAL was archived with `keys` (null if unencrypted) up to `now`. Undefined if nothing was
 * ever encrypted. `oldestAt` is when the oldest base backup was taken.
 */
export function withKeys(
  before: KeyHistory | undefined,
  keys: ArchiveKeys | null,
  now: WallMs,
  oldestAt: WallMs,
): KeyHistory | undefined {
  if (before === undefined && keys === null) return undefined;
  const { recipients = [], listed = [] } = keys ?? {};
  const previous = before?.recipients ?? [];
  const isPrevious = (other: readonly string[]) => other.join() === previous.join();
  const kept = (before?.retired ?? []).filter(({ until }) => oldestAt - marginMs < until);
  const retired =
    previous.length === 0 || isPrevious(recipients)
      ? kept
      : [...kept.filter((one) => !isPrevious(one.recipients)), { recipients: previous, until: now }];
  return { ...before, since: before?.since ?? now, recipients, listed, retired: retired.slice(-retiredMax) };
}

/** For `withKeys`. Damage hides older backups, which need their keys again once it is repaired. */
export function oldestBackupAt({ backups, damage }: Partial<ArchiveRecord>): WallMs {
  return damage ? 0 : (backups?.first.takenAt ?? 0);
}

/** The newest time up to which objects were encrypted to no key that is listed now, or 0 if there is none. */
export function keylessUntil(history: KeyHistory | undefined): WallMs {
  return Math.max(history?.unopenedUntil ?? 0, ...missingKeys(history).map(({ until }) => until));
}

/** The sets of recipients of which the key file lists none. */
export function missingKeys(history: KeyHistory | undefined): KeyHistory["retired"] {
  const { retired = [], listed = [] } = history ?? {};
  return retired.filter(({ recipients }) => !recipients.some((one) => listed.includes(one)));
}
