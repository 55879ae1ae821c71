/** When a base backup may be incremental, and what that changes for retention, estimates and readiness. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { buildHistory } from "../../../src/core/archive/history.ts";
import { refuseBase, refuseIncrementals } from "../../../src/core/archive/incremental.ts";
import { retentionOf } from "../../../src/core/archive/retention.ts";
import type {
  ArchivedBackup,
  ArchivedTimeline,
  ArchiveRecord,
  ArchiveView,
} from "../../../src/core/model/archive.ts";
import type { ArchivePolicy, DataStore } from "../../../src/core/model/topology.ts";
import { savingsOf } from "../../../src/core/review/savings.ts";
import { afterBackup } from "../../../src/features/archive/decisions/progress.ts";
import {
  backupDueAfter,
  fullBackupDueAfter,
  restoreMsOf,
} from "../../../src/features/archive/decisions/schedule.ts";

const day = 86_400_000;
const source = { oldestVersion: "17.13", hasChecksums: true, pageBytes: 8192 };

function backupOn(days: number, base?: ArchivedBackup): ArchivedBackup {
  const [takenAt, begin] = [days * day, days * 1000];
  const range = { takenAt, endedAt: takenAt + 1000, begin, end: begin + 1, branch: "main" };
  return {
    ...source,
    ...range,
    name: `day ${days}`,
    bytes: base ? 10 : 100,
    base,
  } as unknown as ArchivedBackup;
}

test("INCREMENTAL-2: only versions with every known fix take incremental backups", () => {
  const versions = ["15.18", "16.20", "17", "17.12", "17.13", "18.7", "18.8", "19.0", "19.1", "20.0"];
  assert.deepEqual(
    versions.filter((one) => refuseIncrementals(one) === null),
    ["17.13", "18.8", "19.1", "20.0"],
  );
});

test("a full backup is no base after an update, a change of checksums, or a large incremental backup", () => {
  const base = backupOn(0);
  const { oldestVersion: _, ...released } = base;
  assert.equal(refuseBase(base, base, source), null);
  assert.equal(refuseBase(base, { ...backupOn(1, base), bytes: 50 }, source), null);
  for (const refusal of [
    refuseBase(base, { ...backupOn(1, base), bytes: 51 }, source),
    refuseBase({ ...base, oldestVersion: "17.12" }, base, source),
    refuseBase(released, released, source),
    refuseBase(base, base, { ...source, oldestVersion: "17.12" }),
    refuseBase(base, base, { ...source, hasChecksums: false }),
    refuseBase(base, base, { ...source, pageBytes: 32_768 }),
  ])
    assert.notEqual(refusal, null);
});

test("a full backup is due on its schedule, and after a gap, damage, a new key or a request", () => {
  const [sunday, now] = [Date.UTC(2026, 10, 29, 2), Date.UTC(2026, 11, 3)];
  const policy = { backupHour: 2, fullBackupEveryMs: 7 * day } as ArchivePolicy;
  const dueAfter = (record: object, more = {}) =>
    fullBackupDueAfter(record as ArchiveRecord, now, { ...policy, ...more });
  assert.equal(dueAfter({}, { fullBackupEveryMs: undefined }), undefined);
  assert.equal(dueAfter({ proof: { at: now, problem: "" }, fullRequestedAt: now + day }), sunday);
  const at = now - 1000;
  const keys = { since: 0, listed: ["old", "new"], retired: [{ recipients: ["old"], until: at }] };
  for (const record of [
    { gap: { at } },
    { proof: { at, problem: "damaged" } },
    { keys },
    { fullRequestedAt: at },
  ])
    assert.equal(dueAfter(record), at, JSON.stringify(record));
});

test("RETAIN-3: incremental backups change nothing for full ones and the WAL, and stay exactly as long as their base", async () => {
  const record = { parent: null, epoch: 1, history: "", startedAt: 0 } as ArchivedTimeline;
  const facts = [{ id: "main", record, lineage: [{ id: "main", timeline: 1, begin: 0, end: Infinity }] }];
  await fc.assert(
    fc.property(fc.array(fc.boolean(), { maxLength: 20 }), fc.nat(22), (areFull, keptDays) => {
      const all = [backupOn(0)];
      for (const isFull of areFull)
        all.push(backupOn(all.length, isFull ? undefined : all.findLast(({ base }) => !base)));
      const now = all.length * day;
      const retain = (backups: readonly ArchivedBackup[]) =>
        retentionOf(buildHistory(facts, backups, "main"), new Set(), now - keptDays * day, now, now);
      const [kept, ofFull] = [retain(all), retain(all.filter(({ base }) => !base))];
      assert.deepEqual(kept.backups, all.slice(all.indexOf(ofFull.backups[0] as ArchivedBackup)));
      assert.deepEqual([kept.reported, kept.walFrom], [kept.backups, ofFull.walFrom]);
    }),
  );
});

test("the restore estimate counts both backups", () => {
  const estimate = (last: object) =>
    restoreMsOf({ upTo: { position: 0 }, backups: { last: { end: 0, ...last } } } as ArchiveRecord);
  assert.equal(estimate({ bytes: 1e9, base: { bytes: 9e9 } }), estimate({ bytes: 10e9 }));
});

test("readiness names the measured saving, until the setting is on", () => {
  const lastBackup = { takenAt: day, bytes: 1e12, changed: { since: 0, bytes: 3e10 } };
  const archives = [{ dataStore: "orders-db", lastBackup }] as ArchiveView[];
  const savings = (archive: object) =>
    savingsOf({ dataStores: [{ name: "orders-db", archive } as DataStore] }, { archives });
  assert.match(savings({})[0]?.text ?? "", / 97 %/);
  assert.deepEqual(savings({ fullBackupEveryMs: 7 * day }), []);
});

test("a full backup is taken if the incremental one keeps a restore from meeting restoreWithin", () => {
  const now = Date.UTC(2026, 11, 3, 12);
  const takenAt = now - day / 4;
  const policy = { backupHour: 2, fullBackupEveryMs: 7 * day, restoreWithinMs: 1_801_000 } as ArchivePolicy;
  /** The arguments are seconds of a restore, of which the objective allows 1800. */
  const next = (base: number, incremental: number, wal: number) => {
    const last = { takenAt, end: 0, bytes: incremental, base: { bytes: base } };
    const record = {
      upTo: { position: wal },
      backups: { last },
      proof: { copyRate: 1, replayRate: 1 },
    } as ArchiveRecord;
    if (backupDueAfter(record, now, policy) <= takenAt) return "none";
    return takenAt < (fullBackupDueAfter(record, now, policy) ?? 0) ? "full" : "incremental";
  };
  assert.deepEqual(
    [next(1500, 50, 50), next(1500, 50, 250), next(1500, 200, 90), next(1500, 400, 0), next(1900, 400, 900)],
    ["none", "incremental", "full", "full", "none"],
  );
});

test("an incremental backup that was being prepared does not fulfill a request for a full one", () => {
  const [sunday, requestedAt] = [Date.UTC(2026, 10, 29, 2), Date.UTC(2026, 11, 3, 12)];
  const policy = { backupHour: 2, fullBackupEveryMs: 7 * day } as ArchivePolicy;
  const requested = { backupRequestedAt: requestedAt, fullRequestedAt: requestedAt } as ArchiveRecord;
  const first = backupOn(0);
  const isStillDue = (base: ArchivedBackup | undefined, fullAfter: number) => {
    const last = { ...backupOn(1, base), takenAt: requestedAt + 5000 };
    const record = { ...requested, ...afterBackup(requested, { first, last }, undefined, fullAfter) };
    return last.takenAt < backupDueAfter(record, requestedAt + 60_000, policy);
  };
  assert.deepEqual(
    [isStillDue(first, sunday), isStillDue(undefined, sunday), isStillDue(first, requestedAt)],
    [true, false, false],
  );
});
