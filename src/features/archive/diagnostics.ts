/** What the status says of an archive destination. */

import type { ArchiveRecord, ArchiveView, BackupSummary } from "../../core/model/archive.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { Epoch, HostName } from "../../core/model/id.ts";
import { describeSize, describeSpan } from "../../core/model/primitives/describe.ts";
import type { SpanMs, WallMs } from "../../core/model/time.ts";
import type { ArchiveDestination, DataStore } from "../../core/model/topology.ts";
import { keylessUntil, missingKeys } from "./decisions/keys.ts";
import { earlierRanges, restoreMsOf, retainedFrom } from "./decisions/schedule.ts";

interface ViewFacts {
  readonly now: WallMs;
  readonly uptimeMs: SpanMs;
  /** The time since the record last changed. */
  readonly unchangedMs: SpanMs;
  /** That of the lease. */
  readonly epoch?: Epoch | undefined;
  /** WAL that the local member keeps for archives. */
  readonly keptBytes: number;
  readonly isHeard: (host: HostName) => boolean;
}

export function viewArchive(
  { name: dataStore, archive }: DataStore,
  { name: place, to }: ArchiveDestination,
  record: ArchiveRecord | undefined,
  facts: ViewFacts,
): ArchiveView {
  const completeAt = record?.completeAt ?? null;
  const behindMs = completeAt === null ? null : Math.max(0, facts.now - completeAt);
  const standsMs = behindMs ?? facts.uptimeMs;
  const isReached = to.kind !== "folder" || facts.isHeard(hostOf(to));
  const backlogBytes = (!record?.problem && facts.unchangedMs < stillMs && record?.backlogBytes) || 0;
  const whyLate =
    backlogBytes > 0 ? `${describeSize(backlogBytes)} of WAL wait to be uploaded` : whyUnwritten(to);
  const because = record?.problem || (standsMs < stillMs && isReached ? "" : whyLate);
  const problem = because === "" ? "" : describeStall(because, behindMs, facts.keptBytes);
  const retained = retainedFrom(record ?? null, archive ? facts.now - archive.keepMs : 0);
  // A base backup can be restored only with the WAL that was written while it ran.
  const from = record?.backlogBytes && (completeAt ?? 0) < (retained ?? 0) ? null : retained;
  const earlier = record && archive ? earlierRanges(record, facts.now - archive.keepMs) : [];
  const last = record?.backups?.last;
  const { upTo, of: location } = record ?? {};
  const { timeline: branch, epoch } = upTo ?? {};
  return {
    dataStore,
    place,
    by: record?.by ?? "",
    ...(branch !== undefined && epoch !== undefined && epoch === facts.epoch && problem === "" && { branch }),
    ...(upTo && location && { written: { location, branch: upTo.timeline, position: upTo.position } }),
    from,
    completeAt,
    behindMs,
    problem,
    ...(problem !== "" && backlogBytes > 0 && { isBacklog: true }),
    ...(last && { lastBackup: viewBackup(last) }),
    ...(earlier.length > 0 && { earlier }),
    ...(record?.problem && record.isPlaceFault && { isPlaceFault: true }),
    ...(record?.unchecked && { unchecked: record.unchecked }),
    ...(record?.undone && { undone: record.undone }),
    ...(record?.backups &&
      record.backups.first.takenAt < keylessUntil(record.keys) && {
        keyless: describeKeyless(record.keys),
      }),
    ...(record?.gap && record.backups && record.backups.last.takenAt < record.gap.at && { hasGap: true }),
    ...(record?.damage && {
      damage: {
        text: record.damage.text,
        ageMs: Math.max(0, facts.now - record.damage.at),
        isReplaced: record.damage.at <= (last?.takenAt ?? 0),
      },
    }),
    ...(record?.replaces && { note: replacesNote }),
    restoreMs: restoreMsOf(record ?? null),
    ...(record?.proof && { rates: { copy: record.proof.copyRate, replay: record.proof.replayRate } }),
    restoreWithinMs: archive?.restoreWithinMs ?? null,
    proof: record?.proof ? { at: record.proof.at, problem: record.proof.problem } : null,
  };
}

function viewBackup({ name, takenAt, endedAt, bytes, base, whyFull, changed }: BackupSummary) {
  return {
    name,
    takenAt,
    endedAt,
    bytes,
    ...(base && { base }),
    ...(whyFull && { whyFull }),
    ...(changed && { changed }),
  };
}

const replacesNote =
  "this store ignores or refuses If-None-Match, so Holdfast reads before each write, which is not atomic: enable versioning on the bucket";

export function describeKeyless(keys: ArchiveRecord["keys"]): string {
  const until = `${new Date(keylessUntil(keys)).toISOString().slice(0, 19)}Z`;
  const names = missingKeys(keys).map(({ recipients }) => recipients[0]);
  const which = names.length === 0 ? "the earlier secret key" : `the secret key for ${names.join(" and ")}`;
  return `no key in keyFile can decrypt what was archived before ${until}: add ${which} to that file on every host`;
}

/** A change of primary is over by then. */
const stillMs: SpanMs = 30_000;

function whyUnwritten(to: ArchiveDestination["to"]): string {
  return to.kind === "folder"
    ? `the archive is written only while the agent of ${hostOf(to)} runs, and its member is primary or streaming`
    : "the archive is written only while an agent runs whose member is primary or streaming";
}

function describeStall(because: string, behindMs: SpanMs | null, keptBytes: number): string {
  const loss =
    behindMs === null
      ? "nothing can be restored from it yet"
      : `it lacks the writes of the last ${describeSpan(behindMs)}`;
  const wal =
    keptBytes < 2 ** 26
      ? ""
      : `; PostgreSQL keeps ${describeSize(keptBytes)} of WAL for it, up to max_slot_wal_keep_size or half of the free space, and then the archive gets a gap`;
  return `${because}; ${loss}${wal}`;
}
