/** STORAGE-1 to STORAGE-3: which measurements count as stalled or slow storage. */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  defaultStoragePolicy,
  type StorageReport,
  type StorageSample,
} from "../../../src/core/model/database/storage.ts";
import type { MemberInspection } from "../../../src/core/model/inspection.ts";
import { observeStorage, type StorageWatch } from "../../../src/core/observe/storage.ts";
import { inspectionOf, leadingInspection } from "../parts/member.ts";

const healthy: StorageSample = { syncMs: 1, controlMs: 0.1, waitingMs: 0 };

function reportAfter(
  forMs: number,
  seenAt: (at: number) => MemberInspection,
  everyMs = 100,
): StorageReport | undefined {
  let watch: StorageWatch | undefined;
  for (let at = 0; at <= forMs; at += everyMs)
    watch = observeStorage(watch, seenAt(at), at, defaultStoragePolicy);
  return watch?.report;
}

const waiting =
  (more: Partial<StorageSample>, flushes = false) =>
  (at: number) =>
    leadingInspection({
      position: flushes ? 100 + at / 1000 : 100,
      storage: { ...healthy, waitingMs: at, ...more },
    });
const pending = { isCommitPending: true } as const;

test("a primary is stalled when neither a sync nor a test commit completes for 5 s", () => {
  assert.equal(reportAfter(4900, waiting(pending))?.condition, "ok");
  assert.deepEqual(reportAfter(5000, waiting(pending)), {
    condition: "stalled",
    syncMs: 1,
    waitingMs: 5000,
    commitWait: { ms: 5000, on: "storage" },
  });
});

test("a primary is not stalled without a test commit, or while it flushes WAL", () => {
  assert.equal(reportAfter(20_000, waiting({}))?.condition, "ok");
  assert.equal(reportAfter(20_000, waiting(pending, true))?.condition, "ok");
});

test("a standby and a separate data volume need no test commit", () => {
  const standby = (at: number) => inspectionOf("c#1", { storage: { ...healthy, waitingMs: at } });
  assert.equal(reportAfter(5000, standby)?.condition, "stalled");
  assert.equal(reportAfter(5000, waiting({ isDataVolume: true }, true))?.condition, "stalled");
});

test("time without a CPU, or in which the agent was paused, is no stall", () => {
  const starved = reportAfter(120_000, waiting({ ...pending, isStarved: true }));
  assert.deepEqual([starved?.condition, starved?.commitWait?.on], ["ok", "server"]);
  assert.equal(reportAfter(60_000, waiting(pending), 30_000)?.condition, "ok");
});

test("a busy volume is stalled only after 30 s", () => {
  const busy = waiting({ ...pending, isBusy: true });
  assert.deepEqual(
    [29_000, 31_000].map((ms) => reportAfter(ms, busy)?.condition),
    ["ok", "stalled"],
  );
});

test("storage is slow after a minute, unless load or a lack of CPU time explains it", () => {
  const slow = (more: Partial<StorageSample>) => () =>
    leadingInspection({ storage: { ...healthy, syncMs: 800, ...more } });
  assert.deepEqual(
    [59_000, 60_000].map((ms) => reportAfter(ms, slow({}))?.condition),
    ["ok", "slow"],
  );
  assert.equal(reportAfter(300_000, slow({ isBusy: true }))?.condition, "ok");
  assert.equal(reportAfter(300_000, slow({ controlMs: 100 }))?.condition, "ok");
});

test("storage that recovers shortly before the minute is over does not become slow", () => {
  const seenAt = (at: number) =>
    leadingInspection({ storage: { ...healthy, syncMs: at < 55_000 ? 2000 : 1 } });
  assert.equal(reportAfter(65_000, seenAt)?.condition, "ok");
});

test("slow storage recovers only after it has been fast for a minute", () => {
  const recovering = (at: number) =>
    leadingInspection({ storage: { ...healthy, syncMs: at < 100_000 ? 800 : 1 } });
  assert.deepEqual(
    [150_000, 170_000].map((ms) => reportAfter(ms, recovering)?.condition),
    ["slow", "ok"],
  );
});

test("commits that no standby confirms are reported, and are not blamed on the storage", () => {
  const report = reportAfter(3000, (at) => leadingInspection({ position: 300 + at, storage: healthy }));
  assert.deepEqual([report?.condition, report?.commitWait], ["ok", { ms: 3000, on: "standbys" }]);
  assert.equal(reportAfter(3000, () => leadingInspection({ storage: healthy }))?.commitWait, undefined);
});

test("a commit that keeps waiting although it needs no standby is reported, unlike commits that each wait briefly", () => {
  const blocked = (commitAt: (at: number) => string) =>
    reportAfter(6000, (at) =>
      leadingInspection({
        storage: healthy,
        waitsFor: { acknowledgements: 0, standbys: [] },
        position: at,
        blockedCommit: commitAt(at),
      }),
    );
  assert.deepEqual(
    blocked(() => "7"),
    { condition: "ok", syncMs: 1, commitWait: { ms: 6000, on: "server" } },
  );
  assert.equal(blocked(String)?.commitWait, undefined);
});
