/**
 * Checks what a restore could need of an archive, and reports what is missing, truncated, swapped or altered.
 * A destination that does not respond is an error and never damage. What it finds is recorded in the archive (DAMAGE-1).
 */
import { createHash } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import {
  damageId,
  damageName,
  describeDamage,
  type Finding,
  walDamage,
} from "../../../core/archive/damage.ts";
import { baseOf, type History, retainingBranchOf } from "../../../core/archive/history.ts";
import { historyFileName, recordName, timelineOf } from "../../../core/archive/layout.ts";
import { abandonedSince, isExpiredOrphan, retentionOf } from "../../../core/archive/retention.ts";
import type { Damage } from "../../../core/model/archive.ts";
import type { BackupDamage } from "../../../core/model/database/backup.ts";
import type { WallMs } from "../../../core/model/time.ts";
import type { ObjectInfo, Objects } from "../../../ports/objects.ts";
import { type ArchiveEnd, findLostEnd, type Recorded, readEnd, type Tail } from "./archive-end.ts";
import { findUnrecorded, readHistory, readRecord } from "./catalogue.ts";
import { isRetained, recordDamage } from "./damage-records.ts";
import { listPieces } from "./fetch-base.ts";
import { blame } from "./integrity/damage-error.ts";
import { Findings } from "./integrity/findings.ts";
import { listMonthly } from "./monthly.ts";
import { readArchived, type Segment, settledSegmentsFrom, settlesWithinMs } from "./segments.ts";

export interface Verified {
  readonly backups: number;
  /** The bytes of base backups that were downloaded and found intact. */
  readonly bytes: number;
  /** Downloaded and found intact. */
  readonly segments: number;
  readonly damages: readonly BackupDamage[];
  /** Objects that no listed key opens. They may be intact. */
  readonly keyless: readonly BackupDamage[];
  /** Null if no WAL can be restored, and for a sample. */
  readonly end: ArchiveEnd | null;
  /** Why the archive did not accept the record of the damage. */
  readonly whyUnrecorded?: string;
}

/** Limits the downloads. That every object exists is still checked, from listings. */
export interface Sample {
  /** At most this many pieces of base backups, and as many WAL segments. */
  readonly objects: number;
  /** 0 to 1. */
  readonly random: () => number;
}

/** Beside a trial restore: at most 1 GB, whatever the size of the archive. */
export const routineSample: Sample = { objects: 32, random: Math.random };

const atATime = 4;
const takenAgainMs = 900_000;

/**
 * `since`: backups that ended before it, and their WAL, are not read. Without `sample`, everything is
 * downloaded. `served`: see `readHistory`. `recorded` must have been read before this call; without it, the loss of the newest
 * objects goes unnoticed. `keptSince`: where the retention period begins.
 */
export async function verifyArchive(
  place: Objects,
  onProgress: (text: string) => void,
  signal: AbortSignal,
  since: WallMs = 0,
  sample?: Sample,
  served?: string,
  recorded?: Recorded,
  keptSince: WallMs = 0,
): Promise<Verified> {
  const history = await readHistory(place, signal, served);
  const findings = new Findings(sample ? history.damages : []);
  const { damages } = findings;
  const backups = history.backups.filter(
    (one) => since <= one.endedAt && !isExpiredOrphan(history, one, keptSince),
  );
  const pieces: { name: string; stored: ObjectInfo; sum: string; owner: Damage }[] = [];
  const bases = backups.flatMap((backup) => baseOf(history, backup) ?? []);
  for (const backup of new Set([...bases, ...backups])) {
    if (backup.base && !baseOf(history, backup))
      findings.add(
        recordName("backups", backup.base.name),
        `it is missing, and the incremental backup ${backup.name} depends on it`,
        { kind: "record", backup: backup.base.name },
      );
    const owner = { kind: "pieces", backup: backup.name } as const;
    for (const { name, sum, stored } of await listPieces(place, backup, signal))
      if (stored?.bytes) pieces.push({ name, stored, sum, owner });
      else findings.add(name, stored ? "it is empty" : "it is missing", owner);
  }
  let bytes = 0;
  const chosen = choose(pieces, sample);
  await eachOf(
    chosen,
    progress(chosen.length, "pieces of base backups", onProgress),
    ({ name, stored, sum, owner }) =>
      findings.read(name, stored.storedAt, async () => {
        const piece = await place.get(stored.name, signal).catch(blame(owner));
        if (piece === null) return findings.add(name, "it is missing", owner);
        if (createHash("sha256").update(piece).digest("hex") !== sum)
          return findings.add(name, "its content has changed", owner);
        bytes += piece.length;
      }),
  );
  const { latest } = history;
  await checkRecords(place, history, findings, since, signal);
  if (latest === undefined && backups.length > 0) findings.add("timelines", "every record is missing");
  const monthly = await listMonthly(place, signal);
  const wal = new Map<string | undefined, Segment & { readonly segmentBytes: number }>();
  const regular = latest?.backups.filter(({ name }) => !monthly.has(name)) ?? [];
  if (regular.length === 0 && latest && backups.length > 0)
    findings.add(
      "backups",
      `no base backup leads to the latest branch, ${latest.id}: run "holdfast backup now"`,
    );
  const oldest = Math.min(...backups.filter(({ name }) => !monthly.has(name)).map(({ endedAt }) => endedAt));
  const live = [latest, ...abandonedSince(history, Math.max(since, oldest))];
  let tail: Tail | undefined;
  for (const branch of history.branches.values()) {
    const onWay = branch.backups.filter(
      (one) =>
        backups.includes(one) &&
        (monthly.has(one.name) ? retainingBranchOf(history, one) === branch : live.includes(branch)),
    );
    // Behind a gap, the next backup begins again.
    for (let [from] = onWay; from;) {
      const { name, begin, end } = from;
      const list = () =>
        settledSegmentsFrom(place, branch.lineage, begin, branch.record.segmentBytes, signal);
      const seen = await list();
      const lacks = ({ segments, gap }: typeof seen) => {
        const reached = segments.at(-1)?.end ?? 0;
        const isShort = reached < end;
        // An abandoned branch may end before the WAL of its last backup was archived.
        if (!monthly.has(name)) return gap !== null || (branch === latest && isShort);
        // The WAL after a monthly backup ends early on purpose, unless a regular backup needs it.
        return (
          isShort || (gap !== null && onWay.some((one) => !monthly.has(one.name) && one.begin <= reached))
        );
      };
      const found = lacks(seen) ? await pause(settlesWithinMs, undefined, { signal }).then(list) : seen;
      const { segments, gap } = found;
      const because = gap?.message ?? `the WAL that ${name} needs is missing`;
      const reached = Math.max(begin, segments.at(-1)?.end ?? 0);
      // WAL that the agents have not reported as stored may be on its way. A sample runs beside them, without their report.
      const isDue = recorded ? recorded.branch !== branch.id || reached < recorded.position : !sample;
      const lost = gap?.finding.damage ?? walDamage(branch.id, reached, end, branch.record.segmentBytes);
      if (lacks(found) && !damages.some((one) => one.because === because))
        findings.add("wal", because, gap?.isCertain || isDue ? lost : undefined);
      for (const segment of segments)
        wal.set(segment.objects[0]?.stored, { ...segment, segmentBytes: branch.record.segmentBytes });
      if (branch === latest) tail = { branch, segments, end: reached, hasGap: gap !== null };
      from = gap ? onWay.find((one) => reached < one.begin) : undefined;
    }
  }
  for (const lost of recorded ? await findLostEnd(place, history, tail, recorded, keptSince, signal) : [])
    if (lost.file === "wal" || !damages.some(({ file }) => file === lost.file))
      findings.add(lost.file, lost.because, lost.damage);
  let count = 0;
  const segments = choose([...wal.values()], sample);
  await eachOf(segments, progress(segments.length, "WAL segments", onProgress), (segment) =>
    findings.read(segment.name, segment.storedAt, async () => {
      await readArchived(place, segment, segment.segmentBytes, signal);
      count += 1;
    }),
  );
  const end = tail && !sample ? await readEnd(place, tail, recorded, signal) : null;
  const keyless = findings.settleKeyless();
  const needed = withoutExpired(history, monthly, findings.toRecord, keptSince);
  const whyUnrecorded = await recordDamage(place, needed, served, signal);
  if (!sample && since === 0 && keyless.length === 0) await forgetRepaired(place, history, findings, signal);
  return {
    backups: backups.length,
    bytes,
    segments: count,
    damages,
    keyless,
    end,
    ...(whyUnrecorded && { whyUnrecorded }),
  };
}

/** A lifecycle rule deletes the objects of an expired backup one by one, which must not page. Damage may keep an older one from expiring. */
function withoutExpired(
  history: History,
  monthly: ReadonlySet<string>,
  found: readonly Finding[],
  keptSince: WallMs,
): readonly Finding[] {
  const damages = [...history.damages, ...found.map(({ damage }) => damage)];
  const kept = retentionOf({ ...history, damages }, monthly, keptSince, keptSince, keptSince).backups;
  const backups = history.backups.filter((one) => kept.includes(one) || monthly.has(one.name));
  return found.filter(({ damage }) => isRetained({ ...history, backups }, monthly, damage));
}

/** Reading the objects cannot disprove a failed trial restore, so that record stays, and is reported. */
async function forgetRepaired(place: Objects, history: History, findings: Findings, signal: AbortSignal) {
  const found = new Set(findings.toRecord.map(({ damage }) => damageId(damage)));
  for (const damage of history.damages) {
    if (damage.kind === "trial") findings.add(damageName(damage), describeDamage(damage));
    // Credentials that may only read leave the record to a later run.
    else if (!found.has(damageId(damage))) await place.remove(damageName(damage), signal).catch(() => false);
  }
}

/** Checks that every branch and every complete backup has its record. */
async function checkRecords(
  place: Objects,
  history: History,
  findings: Findings,
  since: WallMs,
  signal: AbortSignal,
) {
  const { latest, branches } = history;
  /** Reads it again, because an agent may have stored it meanwhile. */
  const check = async (file: string, damage: Damage, whyMissing: string | null) => {
    if (findings.damages.some((one) => one.file === file)) return;
    await findings.read(file, null, async () => {
      const record = await readRecord(place, file, signal).catch(blame(damage));
      if (record === null && whyMissing !== null) findings.add(file, whyMissing, damage);
    });
  };
  // A history is stored before its record, and WAL after it.
  const withWal = (await place.list("wal/", signal)).flatMap(({ name }) =>
    name.endsWith(".history") ? [] : (name.split("/")[1] ?? []),
  );
  const ancestors = latest?.lineage.map(({ id }) => id) ?? [];
  for (const branch of new Set([...ancestors, ...withWal, ...history.lostBranches.keys()]))
    if (!branches.has(branch) && !Number.isNaN(timelineOf(branch)))
      await check(recordName("timelines", branch), { kind: "branch", branch }, "it is missing");
  for (const { id, timeline } of latest?.lineage ?? []) {
    const text = branches.get(id)?.record.history;
    const file = `wal/${id}/${historyFileName(timeline)}`;
    const stored = text ? (await place.get(file, signal))?.toString("utf8") : text;
    // Restores take the history from the record, so nothing is recorded.
    if (stored !== text)
      findings.add(
        file,
        stored === undefined ? "it is missing" : "it differs from the record of its timeline",
      );
  }
  for (const { name, isWhole, storedAt } of await findUnrecorded(place, signal)) {
    // An agent that was killed just before the record has taken the next one by then.
    const isReplaced = history.backups.some(
      ({ takenAt }) => storedAt < takenAt && takenAt < storedAt + takenAgainMs,
    );
    if (!isWhole || isReplaced || storedAt < since) continue;
    await pause(settlesWithinMs, undefined, { signal });
    await check(
      recordName("backups", name),
      { kind: "record", backup: name },
      "it is missing, although its pieces exist",
    );
  }
  for (const damage of history.damages)
    if (damage.kind === "record") await check(recordName("backups", damage.backup), damage, null);
}

function choose<T>(all: readonly T[], sample: Sample | undefined): readonly T[] {
  if (sample === undefined || all.length <= sample.objects) return all;
  const ranked = all.map((one) => ({ one, rank: sample.random() })).sort((a, b) => a.rank - b.rank);
  return ranked.slice(0, sample.objects).map(({ one }) => one);
}

function progress(total: number, what: string, onProgress: (text: string) => void) {
  return (done: number) => {
    if (done % 64 === 0 || done === total) onProgress(`${done} of ${total} ${what} read`);
  };
}

/** Stops at the first rejection. */
async function eachOf<T>(
  all: readonly T[],
  onDone: (count: number) => void,
  look: (one: T) => Promise<void>,
): Promise<void> {
  let [next, done] = [0, 0];
  const work = async () => {
    try {
      while (next < all.length) {
        await look(all[next++] as T);
        onDone(++done);
      }
    } finally {
      next = all.length;
    }
  };
  await Promise.all(Array.from({ length: atATime }, work));
}
