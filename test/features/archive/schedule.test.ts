/** The configurable backup schedule, and retries of a failed restore test. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ArchiveRecord } from "../../../src/core/model/archive.ts";
import { backupDueAfter, nextRestoreTest } from "../../../src/features/archive/decisions/schedule.ts";
import { newArchivePolicy } from "./new-policy.ts";

const hour = 3_600_000;
const policy = { places: [], backupHour: 2, keepMs: 336 * hour, proveEveryMs: 168 * hour };

test("backups are due at multiples of the interval from the backup hour, and weekly ones on Sunday", () => {
  const dueAfter = (hours: number) =>
    backupDueAfter(null, Date.parse("2026-12-29T15:00Z"), { ...policy, backupEveryMs: hours * hour });
  assert.deepEqual(
    [6, 24, 168].map(dueAfter),
    ["2026-12-29T14:00Z", "2026-12-29T02:00Z", "2026-12-27T02:00Z"].map(Date.parse),
  );
});

test("a failed restore test is retried with the same target, after growing pauses", () => {
  const backup = { name: "first", takenAt: 1, endedAt: 2, bytes: 3, end: 4 };
  const marks = [1, 2, 3].map((n) => ({ xid: String(n), begunAt: n * hour, doneAt: n * hour }));
  const to = 1.5 * hour;
  const next = (problem: string, testedHour: number, nowHour: number) => {
    const proof = { at: testedHour * hour, to, problem, copyRate: 1, replayRate: 1, tables: 0, rows: 0 };
    const record: ArchiveRecord = {
      schema: 1,
      by: "west",
      beat: 1,
      upTo: null,
      problem: "",
      completeAt: nowHour * hour,
      backups: { first: backup, last: backup },
      marks,
      proof,
    };
    return nextRestoreTest(record, nowHour * hour, policy, 0.9);
  };
  assert.deepEqual(next("damaged", 3, 5), { to, xids: { before: "1", after: "2" } });
  assert.equal(next("damaged", 5, 7), null);
  assert.equal(next("", 3, 5), null);
});

test("the adaptive schedule backs up weekly unless replay takes long, and the default one daily", () => {
  const dueAfter = (archive: ReturnType<typeof newArchivePolicy>, walBytes: number) => {
    const record = {
      upTo: { position: walBytes },
      backups: { last: { bytes: 1e12, end: 0 } },
    } as ArchiveRecord;
    return new Date(backupDueAfter(record, Date.parse("2026-12-29T15:00Z"), archive))
      .toISOString()
      .slice(8, 13);
  };
  const [sunday, today, hourAgo] = ["27T02", "29T02", "29T14"];
  assert.equal(dueAfter(newArchivePolicy(), 400e9), sunday);
  assert.equal(dueAfter(newArchivePolicy(), 600e9), today);
  assert.equal(dueAfter(newArchivePolicy("restoreWithin: 5h"), 400e9), hourAgo);
  assert.equal(dueAfter(newArchivePolicy("restoreWithin: 24h"), 600e9), sunday);
  assert.equal(dueAfter(newArchivePolicy("backupEvery: 7d"), 600e9), sunday);
  assert.equal(
    dueAfter(
      newArchivePolicy("", (text) => text.replace("backupSchedule: adaptive", "")),
      0,
    ),
    today,
  );
});
