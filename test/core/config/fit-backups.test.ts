/** Checks backups against the topology's requirements, and the messages for violations. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { rateBackups } from "../../../src/core/config/analysis/backup-rating.ts";
import type { BackupTest, StoredBackup } from "../../../src/core/model/database/backup.ts";

const policy = { region: "west", folder: "/backups", maxAgeMs: 26 * 3_600_000, testMaxAgeMs: 8 * 86_400_000 };
const now = 1_795_348_800_000;
const ago = (hours: number) => now - hours * 3_600_000;

function backup(
  hours: number,
  tested?: readonly [hours: number, outcome: BackupTest["outcome"]],
): StoredBackup {
  const name = `${hours} h`;
  return {
    name,
    folder: `/backups/orders-db/${name}`,
    record: {
      schema: 1,
      topology: "orders",
      store: "orders-db",
      member: "pg-west",
      region: "west",
      role: "standby",
      epoch: 1,
      systemId: "1",
      takenAt: ago(hours),
      tookMs: 1000,
      bytes: 1,
      major: 15,
      by: "0.1.0",
      unlisted: [],
    },
    test: tested
      ? {
          schema: 1,
          backup: name,
          outcome: tested[1],
          damages: tested[1] === "failed" ? [{ file: "data/base/1/2", because: "it is missing" }] : [],
          testedAt: ago(tested[0]),
          by: "0.1.0",
          postgres: "15.1",
          restoreMs: 1,
          tookMs: 1,
          bytes: 1,
          pagesChecked: 1,
          tables: 1,
          rows: 1,
          rowsOf: {},
          lastCommitAt: null,
        }
      : null,
  };
}

function check(what: string, kept: readonly StoredBackup[], fit: string, advice: RegExp): void {
  test(what, () => {
    const verdict = rateBackups(policy, kept, now);
    assert.equal(verdict.fit, fit, verdict.advice);
    assert.match(verdict.advice, advice);
  });
}

check("no backup at all is a problem", [], "problem", /there is no backup: run "holdfast backup take"/);
check(
  "it is a problem if the newest backup is older than maxAge",
  [backup(26.1, [1, "passed"])],
  "problem",
  /too old/,
);
check("a backup that is exactly maxAge old is accepted", [backup(26, [1, "passed"])], "ok", /^$/);
check(
  "a backup dated in the future is a problem",
  [backup(-1, [1, "passed"])],
  "problem",
  /in the future: check the clocks, then run "holdfast backup take/,
);
check(
  "it is a problem if no backup has had a restore test",
  [backup(25), backup(1)],
  "problem",
  /no backup was tested/,
);
check(
  "a restore test dated in the future is a problem",
  [backup(5, [-1, "passed"])],
  "problem",
  /the last test was 60 min in the future: run "holdfast backup test"/,
);
check(
  "a backup whose timestamp is NaN counts as too old",
  [backup(Number.NaN, [1, "passed"])],
  "problem",
  /too old/,
);
check(
  "an untested newest backup is accepted if an older one recently passed its restore test",
  [backup(60, [50, "passed"]), backup(1)],
  "ok",
  /^$/,
);
check(
  "it is a problem if the last restore test is older than testMaxAge",
  [backup(200, [192.1, "passed"]), backup(1)],
  "problem",
  /run "holdfast backup test/,
);
check(
  "a failed latest restore test is a problem that names the damaged file, even if an earlier test passed",
  [backup(30, [2, "passed"]), backup(5, [1, "failed"])],
  "problem",
  /failed its test, data\/base\/1\/2: it is missing/,
);
check(
  "a passed restore test clears the problem of an earlier failed one",
  [backup(30, [2, "failed"]), backup(5, [1, "passed"])],
  "ok",
  /^$/,
);
check(
  "an unreadable backup.json is only a warning if another backup is good",
  [{ ...backup(30), record: null }, backup(5, [1, "passed"])],
  "warning",
  /30 h: backup\.json is unreadable; check the disk, and remove useless backups/,
);
check(
  "a backup with an unreadable backup.json does not count as a backup",
  [{ ...backup(5, [1, "passed"]), record: null }],
  "problem",
  /there is no backup: run "holdfast backup take"/,
);
