/**
 * The findings about a primary's storage, and whether commits stop waiting for a standby with bad storage.
 *
 * STORAGE-4. The primary moves only on evidence that the target is better: a standby that may take over reports a recent sync, and for slow
 *     storage a much faster one. A stalled primary is only given up if the others have the votes and the standbys to replace it.
 * STORAGE-5. Moves keep the hold-down and the daily limit, and need mode `auto`. An operator's approval overrides all three for a stall.
 */

import type { Lsn } from "../model/database/lsn.ts";
import type { StoragePolicy, StorageReport } from "../model/database/storage.ts";
import type { MemberName } from "../model/id.ts";
import { describeSpan } from "../model/primitives/describe.ts";
import { isInAnyScope } from "../model/scope.ts";
import { diskFullText } from "../model/status.ts";
import type { SpanMs } from "../model/time.ts";
import type { Finding, MoveCause } from "./voluntary-move.ts";

interface StorageFacts {
  readonly primary: MemberName;
  readonly storage: StorageReport;
  /** The end of the WAL that the primary has flushed. */
  readonly position: Lsn;
  readonly policy: StoragePolicy;
}

/** Returns null if the storage is neither stalled nor slow. */
export function storageFinding({ primary, storage, position, policy }: StorageFacts): Finding | null {
  if (storage.condition === "stalled")
    return {
      cause: "stalled",
      text: `the storage of ${primary} has not completed a sync for ${describeSpan(wholeSeconds(storage.waitingMs ?? 0))}`,
      isBetter: ({ report }) => report.storage !== undefined,
      noneBetterText: "no standby that could take over reports working storage",
      comparison: ({ member, report }) => `, while ${member.name} syncs in ${report.storage?.syncMs} ms`,
      finalPosition: position,
    };
  if (storage.condition !== "slow") return null;
  return {
    cause: "slow",
    text: `the storage of ${primary} takes ${storage.syncMs} ms to sync`,
    isBetter: ({ member, report }, { drained }) =>
      report.storage?.condition === "ok" &&
      isMuchFaster(report.storage.syncMs, storage.syncMs, policy) &&
      !isInAnyScope(drained, member),
    noneBetterText: `no standby that could take over is ${policy.slowFactor} times faster`,
    comparison: ({ member, report }) => `, and that of ${member.name} ${report.storage?.syncMs} ms`,
  };
}

/** HOLDER-7. It has no final position, because a write that needs no new space may still commit. */
export function fullDiskFinding(primary: MemberName): Finding {
  return {
    cause: "disk-full",
    text: diskFullText(primary),
    // A standby with a full disk cannot take over.
    isBetter: () => true,
    noneBetterText: "no standby can take over",
  };
}

export function isAboutStorage(cause: MoveCause): boolean {
  return cause === "disk-full" || cause === "stalled" || cause === "slow";
}

/** Whether the storage of a standby is so much worse than that of its primary that commits should not wait for it. */
export function delaysCommits(
  standby: StorageReport | undefined,
  primary: StorageReport | undefined,
  policy: StoragePolicy,
): boolean {
  if (!standby || primary?.condition !== "ok") return false;
  if (standby.condition === "stalled") return policy.onStall;
  return (
    standby.condition === "slow" && policy.onSlow && isMuchFaster(primary.syncMs, standby.syncMs, policy)
  );
}

function isMuchFaster(fastMs: SpanMs, slowMs: SpanMs, { slowAboveMs, slowFactor }: StoragePolicy): boolean {
  return slowAboveMs <= slowMs && fastMs * slowFactor <= slowMs;
}

function wholeSeconds(ms: SpanMs): SpanMs {
  return Math.floor(ms / 1000) * 1000;
}
