/** The archive's pure decisions: file names, which agent writes, and when tasks are due. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { defaultRates, describeProgress, progressOf, ratesOf } from "../../../src/core/archive/estimate.ts";
import {
  plainName,
  readWalName,
  segmentName,
  timelineId,
  timelineOf,
  walName,
  withoutGap,
} from "../../../src/core/archive/layout.ts";
import type { ArchiveRecord } from "../../../src/core/model/archive.ts";
import type { MemberInspection } from "../../../src/core/model/inspection.ts";
import type { LeaseRecord, MemberReport } from "../../../src/core/model/record.ts";
import { afterBackup, afterShipping, nextTask } from "../../../src/features/archive/decisions/progress.ts";
import {
  backupDueAfter,
  earlierRanges,
  isMarkDue,
  lastHour,
  nextRestoreTest,
  restorableFrom,
  restoreMsOf,
  retainedFrom,
  withMark,
} from "../../../src/features/archive/decisions/schedule.ts";
import {
  completeUntil,
  isOurTurn,
  shouldYieldTurn,
  sourceOf,
} from "../../../src/features/archive/decisions/turn.ts";

const mib = 2 ** 20;

test("a WAL file name encodes its byte range, for whole and partial segments", async () => {
  await fc.assert(
    fc.property(
      fc.nat(2 ** 20),
      fc.nat(4 * mib - 1),
      fc.integer({ min: 1, max: 4 * mib }),
      (segment, from, length) => {
        const begin = segment * 4 * mib;
        const to = Math.min(from + length, 4 * mib);
        const name = walName(3, begin + from, begin + to, 4 * mib);
        assert.deepEqual(readWalName(name, 4 * mib), {
          name,
          timeline: 3,
          from: begin + from,
          to: begin + to,
        });
      },
    ),
  );
  assert.equal(segmentName(1, 2 ** 32 + 16 * mib, 16 * mib), "000000010000000100000001");
  assert.equal(timelineOf(timelineId("74", 26, "1f0c5a7e-1")), 26);
  assert.equal(plainName("wal/a/000000010000000100000001.zst.age"), "wal/a/000000010000000100000001");
  assert.equal(readWalName("00000002.history", 4 * mib), null);
});

test("overlapping parts are joined, and parts after a gap are ignored", async () => {
  const part = (from: number, to: number) => ({ name: "", timeline: 1, from, to });
  const ends = (found: readonly { readonly to: number }[]) => found.map(({ to }) => to);
  assert.deepEqual(ends(withoutGap([part(0, 5), part(3, 9), part(0, 2), part(9, 12)], 0)), [5, 9, 12]);
  assert.deepEqual(ends(withoutGap([part(0, 5), part(6, 9)], 0)), [5]);
  assert.deepEqual(withoutGap([part(1, 5)], 0), []);
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(30), fc.integer({ min: 1, max: 8 }))), (all) => {
      const parts = all.map(([from, length]) => part(from, from + length));
      let at = 0;
      while (parts.some(({ from, to }) => from <= at && at < to)) at += 1;
      assert.equal(withoutGap(parts, 0).at(-1)?.to ?? 0, at);
    }),
  );
});

const day = 86_400_000;
const noon = 20_000 * day + day / 2;
const inspection = (takenAt: number) => ({
  name: "a",
  takenAt,
  endedAt: takenAt + 1000,
  bytes: 80e6,
  end: 0,
});
const record = (change: Partial<ArchiveRecord> = {}): ArchiveRecord => ({
  schema: 1,
  by: "west",
  beat: 1,
  upTo: { timeline: "a", position: 40e6 },
  completeAt: noon,
  problem: "",
  backups: { first: inspection(noon - 9 * day), last: inspection(noon - day / 2) },
  ...change,
});
const policy = { places: [], backupHour: 2, keepMs: 14 * day, proveEveryMs: 7 * day };

test("the archiving agent continues until it is unresponsive, and then standbys take over first", () => {
  const turn = {
    self: "north",
    record: record(),
    unchangedMs: 5000,
    isAlive: true,
    isPrimary: false,
    sinceYieldMs: null,
  };
  assert.equal(isOurTurn({ ...turn, self: "west" }), true);
  assert.equal(isOurTurn(turn), false);
  assert.equal(isOurTurn({ ...turn, unchangedMs: 60_000 }), true);
  assert.equal(isOurTurn({ ...turn, isAlive: false }), true);
  assert.equal(isOurTurn({ ...turn, isAlive: false, isPrimary: true }), false);
  assert.equal(isOurTurn({ ...turn, isAlive: false, isPrimary: true, unchangedMs: 10_000 }), true);
  assert.equal(isOurTurn({ ...turn, isAlive: false, sinceYieldMs: 1000 }), false);
  assert.equal(shouldYieldTurn(60_000, 0), false);
  assert.equal(shouldYieldTurn(60_000, 2), true);
});

test("a base backup is due at its hour, after a gap, and when a restore would take too long", () => {
  assert.equal(lastHour(noon, 2), noon - 10 * 3_600_000);
  assert.equal(lastHour(noon, 13), noon - 23 * 3_600_000);
  assert.equal(backupDueAfter(record(), noon, policy), lastHour(noon, 2));
  assert.equal(backupDueAfter(record({ gap: { at: noon - 5, from: 0, to: 1 } }), noon, policy), noon - 5);
  assert.equal(restoreMsOf(record()), 3000);
  assert.equal(backupDueAfter(record(), noon, { ...policy, restoreWithinMs: 2000 }), noon - 3_600_000);
  assert.equal(restoreMsOf(null), null);
  // The backup alone takes 2 s to restore, so hourly backups would not help.
  assert.equal(backupDueAfter(record(), noon, { ...policy, restoreWithinMs: 1000 }), lastHour(noon, 2));
});

test("after a gap, the restorable range and trial restores start at the next base backup", () => {
  const [first, last] = [noon - 9 * day + 1000, noon - day / 2 + 1000];
  const gapAt = (at: number) => record({ gap: { at, from: 0, to: 1 } });
  assert.equal(restorableFrom(record()), first);
  assert.equal(restorableFrom(gapAt(noon - 10 * day)), first);
  assert.equal(restorableFrom(gapAt(noon - day)), last);
  assert.equal(restorableFrom(gapAt(noon - 1)), null);
  const marks = [1, 2].map((n) => ({ xid: String(n), begunAt: first + n * 1000, doneAt: first + n * 1000 }));
  assert.notEqual(nextRestoreTest(record({ marks }), noon, policy, 0), null);
  assert.equal(nextRestoreTest({ ...gapAt(noon - day), marks }, noon, policy, 0), null);
});

test("an archive written by a lagging standby is complete only up to a known position of the primary", () => {
  const primary = { member: "a", incarnation: "i", epoch: 2 };
  const lease = { phase: "committed", epoch: 2, primary } as unknown as LeaseRecord;
  const seen = { epoch: 2, timeline: 2, position: 100, state: "standby", streaming: true };
  const local = { inspection: seen as unknown as MemberInspection, inspectionStartedAt: 50_000 };
  const report = { ...seen, state: "primary", position: 900 } as unknown as MemberReport;
  const source = sourceOf(lease, local, { report, seenAt: 49_000 });
  assert.deepEqual([source?.end, source?.known.end], [100, 900]);
  const known = source?.known ?? { end: 0, at: 0 };
  assert.ok(known.at < 49_000);
  assert.equal(completeUntil(100, known, null), null);
  assert.equal(completeUntil(100, known, { end: 100, at: 7 }), 7);
  assert.equal(completeUntil(900, known, { end: 100, at: 7 }), known.at);
});

test("a trial restore targets a time between two known transactions", async () => {
  const marks = [1, 2, 3].map((n) => ({
    xid: String(n),
    begunAt: noon - 5000 + n * 1000,
    doneAt: noon - 4900 + n * 1000,
  }));
  assert.equal(nextRestoreTest(record(), noon, policy, 0.5), null);
  await fc.assert(
    fc.property(fc.double({ min: 0, max: 1, noNaN: true }), (chance) => {
      const proof = nextRestoreTest(record({ marks }), noon, policy, chance);
      const before = marks.find(({ xid }) => xid === proof?.xids.before);
      const after = marks.find(({ xid }) => xid === proof?.xids.after);
      assert.ok(proof && before && after && before.doneAt <= proof.to && proof.to <= after.begunAt);
    }),
  );
  const proof = { at: noon - day, to: 0, problem: "", copyRate: 1, replayRate: 1, tables: 0, rows: 0 };
  assert.equal(nextRestoreTest(record({ marks, proof }), noon, policy, 0.5), null);
  assert.equal(isMarkDue(record(), noon), true);
  assert.equal(isMarkDue(record({ marks }), noon), false);
  assert.equal(withMark(Array(60).fill(marks[0]), marks[1] as never).length, 48);
});

test("a small restore records no rate, and a running restore estimates its time from its own rate", () => {
  const took = { bytes: 1e9, copyMs: 2000, walBytes: 4e6, recoveryMs: 1000 };
  assert.deepEqual(ratesOf(took), { copy: 5e8, replay: defaultRates.replay });
  const [sizes, rates] = [
    { bytes: 1e9, walBytes: 1e9 },
    { copy: 1e8, replay: 1e8 },
  ];
  assert.equal(progressOf("copy", 0, { bytes: 0, ms: 0 }, sizes, rates).leftMs, 21_000);
  assert.match(
    describeProgress(progressOf("recovery", 5e8, { bytes: 2e8, ms: 8000 }, sizes, rates)),
    /^replayed 50 % of .* of WAL; about 21 s left$/,
  );
});

test("the range from before a major upgrade is shown until the retention period has passed it", () => {
  const before = record({ completeAt: noon });
  const shipped = {
    upTo: { timeline: "999-00000002-i", position: 1 },
    isComplete: true,
    gap: null,
    begins: null,
  };
  const after = (isUpgraded: boolean) => ({
    ...before,
    ...afterShipping(before, {
      ...shipped,
      startedAt: noon,
      keys: undefined,
      epoch: 1,
      timeline: 1,
      isRewound: false,
      isUpgraded,
    }),
  });
  assert.deepEqual(earlierRanges(after(true), 0), [{ from: restorableFrom(before), until: noon }]);
  assert.deepEqual(earlierRanges(after(true), noon - day), [{ from: noon - day, until: noon }]);
  assert.deepEqual(earlierRanges(after(true), noon), []);
  assert.deepEqual(earlierRanges(after(false), 0), []);
});

test("the first backup after a gap stays the start of the restorable range", () => {
  let current = record({ gap: { at: noon - day, from: 0, to: 1 } });
  const from = restorableFrom(current);
  for (const days of [1, 2, 3])
    current = {
      ...current,
      ...afterBackup(current, { first: inspection(noon - 9 * day), last: inspection(noon + days * day) }),
    };
  assert.equal(restorableFrom(current), from);
});

test("while a backup is unfinished, the retained range starts at the retention limit, because older data may already be pruned", () => {
  const keptSince = noon - 3 * day;
  assert.equal(retainedFrom(record(), keptSince), restorableFrom(record()));
  assert.equal(retainedFrom(record({ backingUp: { by: "west", since: noon } }), keptSince), keptSince);
});

test("if backups fail or outlast their interval, the check for missing files still runs between them", () => {
  const next = (change: Partial<ArchiveRecord>, paused: readonly string[] = []) =>
    nextTask(record(change), policy, {
      self: "west",
      now: noon,
      isBackupAlive: false,
      isLossCheckDue: true,
      chance: 0,
      paused,
    })?.kind;
  const slow = {
    backups: { first: inspection(noon - 9 * day), last: { ...inspection(noon - day), endedAt: noon } },
  };
  assert.equal(next({}), "back-up");
  assert.equal(next(slow), "find-loss");
  assert.equal(next(slow, ["find-loss", "mark"]), "back-up");
  assert.equal(next({ ...slow, gap: { at: noon, from: 0, to: 1 } }), "back-up");
  assert.equal(next({ undone: { kind: "back-up", text: "" } }, ["back-up"]), "find-loss");
});
