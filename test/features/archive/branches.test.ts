/** How a switch to another WAL timeline (a branch) changes the record of an archive destination. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ArchiveRecord } from "../../../src/core/model/archive.ts";
import {
  afterBackup,
  afterShipping,
  type Shipment,
  walNeededFrom,
} from "../../../src/features/archive/decisions/progress.ts";

const backup = { name: "b", takenAt: 1, endedAt: 2, bytes: 3, end: 400 };
const before: ArchiveRecord = {
  schema: 1,
  by: "west",
  beat: 1,
  upTo: { timeline: "7-00000002-a", position: 900, epoch: 2 },
  completeAt: 5,
  problem: "",
  walFrom: 300,
  backups: { first: backup, last: backup },
  marks: [{ xid: "5", begunAt: 3, doneAt: 4 }],
};

const facts = {
  startedAt: 10,
  keys: undefined,
  epoch: 3,
  timeline: 3,
  isRewound: false,
  isUpgraded: false,
};

function afterFork(forkedAt: number, change: Partial<Shipment> = {}): ArchiveRecord {
  const upTo = { timeline: "7-00000003-b", position: forkedAt };
  return {
    ...before,
    ...afterShipping(before, {
      upTo,
      forkedAt,
      isComplete: false,
      gap: null,
      begins: null,
      ...facts,
      ...change,
    }),
  };
}

test("after a timeline switch, marks and backups in abandoned WAL are dropped, and the archived WAL starts no later than the fork", () => {
  const kept = ({ marks, backups, walFrom }: ArchiveRecord) => [
    marks?.length,
    backups !== undefined,
    walFrom,
  ];
  assert.deepEqual(kept(afterFork(900)), [1, true, 300]);
  assert.deepEqual(kept(afterFork(900, { isRewound: true })), [0, true, 300]);
  assert.deepEqual(kept(afterFork(800)), [0, true, 300]);
  assert.deepEqual(kept(afterFork(200)), [0, false, 200]);
});

test("a base backup follows a recovery, but not a failover", () => {
  assert.equal(afterFork(900).backupRequestedAt, undefined);
  assert.equal(afterFork(900, { epoch: 1_000_003 }).backupRequestedAt, 10);
});

test("the archive records the primary's epoch only once shipping reaches its timeline, not on an intermediate one", () => {
  const passed = afterFork(800);
  assert.equal(passed.upTo?.epoch, undefined);
  const shipped = {
    upTo: { timeline: "7-00000003-c", position: 950 },
    isComplete: true,
    gap: null,
    begins: null,
  };
  assert.equal(afterShipping(passed, { ...shipped, ...facts }).upTo?.epoch, 3);
});

test("a backup that finishes after a change of branch is not reported as restorable", () => {
  const changed = afterFork(200);
  assert.equal(afterBackup(changed, before.backups, "7-00000002-a").backups, undefined);
  assert.deepEqual(afterBackup(changed, before.backups, "7-00000003-b").backups, before.backups);
});

test("a member keeps all WAL while the archive follows another primary with the same timeline number", () => {
  assert.equal(walNeededFrom([before], { timeline: 2, epoch: 2 }), 900);
  assert.equal(walNeededFrom([before], { timeline: 2, epoch: 3 }), 0);
});
