/**
 * Undoing an in-place restore: the previous data, which the restore set aside, is moved back, and the member may fail
 * to start with it.
 */
import assert from "node:assert/strict";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import {
  addHistories,
  moveIntoDataDir,
  returnRetainedData,
  stageRestore,
} from "../../../../src/adapters/postgres/archive/restored.ts";
import { beforeRestoreMarker } from "../../../../src/adapters/postgres/changes/retained-data.ts";
import { findOsUser } from "../../../../src/adapters/postgres/server/os-user.ts";
import { moveToRetainedDirectory } from "../../../../src/adapters/postgres/server/storage/data-directory.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const account = findOsUser(undefined);
const segment = "000000010000000000000001";

function write(folder: string, files: readonly string[]): void {
  for (const path of files) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), path);
  }
}

/** A member that was interrupted while `data` replaced its data directory. `wal`: whether the WAL has its own disk. */
function interrupted(t: TestContext, phase: string, wal: boolean) {
  const root = temporaryDirectory(t);
  const dataDir = join(root, "pg-a");
  const stateDir = `${dataDir}.holdfast`;
  const data = join(stateDir, "diverged", "20261223T080000000Z");
  write(dataDir, ["notes.txt"]);
  write(data, ["PG_VERSION", "base/1/1259", "global/pg_control"]);
  if (wal) {
    const kept = join(root, "wal", "holdfast-diverged", "pgsql_tmp.20261223T080000000Z");
    write(kept, [segment]);
    symlinkSync(kept, join(data, "pg_wal"));
    symlinkSync(join(root, "wal"), join(dataDir, "pg_wal"));
  } else write(data, [`pg_wal/${segment}`]);
  const mark = { schema: 1, request: "r", phase, what: "", data, kept: join(stateDir, "diverged", "other") };
  writeFileSync(join(stateDir, "restored.json"), JSON.stringify(mark));
  const place = { host: "127.0.0.1", port: 1 };
  const member = { name: "pg-a", region: "a", address: place, gate: place, dataDir, promotable: true };
  return { member, dataDir, stateDir, data };
}

for (const wal of [false, true])
  test(`RESTORE-6: if undoing a restore fails, the previous data is set aside again in full${wal ? ", with WAL on a disk of its own" : ""}`, async (t) => {
    const { member, dataDir, stateDir, data } = interrupted(t, "in", wal);
    await moveIntoDataDir(data, dataDir);
    assert.ok(existsSync(join(dataDir, "PG_VERSION")));
    await returnRetainedData(member, account);
    for (const path of ["PG_VERSION", "base/1/1259", "global/pg_control"])
      assert.equal(readFileSync(join(data, path), "utf8"), path);
    assert.equal(readFileSync(join(data, "pg_wal", segment), "utf8"), wal ? segment : `pg_wal/${segment}`);
    assert.ok(existsSync(join(data, beforeRestoreMarker)), "it can come back");
    assert.ok(!existsSync(join(stateDir, "restored.json")));
    assert.deepEqual(readdirSync(dataDir).sort(), wal ? ["notes.txt", "pg_wal"] : ["notes.txt"]);
  });

test("RESTORE-6: data is set aside also if the first attempt was interrupted", async (t) => {
  const { dataDir, data } = interrupted(t, "aside", true);
  await moveIntoDataDir(data, dataDir);
  const folder = join(dirname(data), "20261223T090000000Z");
  await moveToRetainedDirectory(dataDir, folder, account);
  assert.equal(await moveToRetainedDirectory(dataDir, folder, account), folder);
  assert.equal(readFileSync(join(folder, "pg_wal", segment), "utf8"), segment);
  assert.ok(existsSync(join(folder, "PG_VERSION")));
});

test("data set aside by an earlier restore cannot undo a later restore on another member", async (t) => {
  const { member, stateDir, data } = interrupted(t, "in", false);
  rmSync(join(stateDir, "restored.json"));
  writeFileSync(join(data, beforeRestoreMarker), JSON.stringify({ request: "earlier", epoch: 17 }));
  writeFileSync(join(data, "PG_VERSION"), "15\n");
  const control = Buffer.alloc(8192);
  control.writeBigUInt64LE(7n, 0);
  writeFileSync(join(data, "global", "pg_control"), control);
  const back = (restoredAt: number) =>
    stageRestore(
      {
        member,
        request: "back",
        from: null,
        restoredAt,
        binDir: "/no/programs",
        runAs: undefined,
        passwords: { admin: "", replicator: "" },
        clock: { now: () => 0, wall: () => 0 },
        onProgress: () => undefined,
      },
      AbortSignal.timeout(20_000),
    );
  await assert.rejects(back(21), /has no data that the last restore has set aside/);
  await assert.rejects(back(17), /\/no\/programs/, "it is taken, and would be started");
});

test("undoing a restore gives the previous data the timeline history files that it lacks, for its standbys", async (t) => {
  const { member, dataDir, data } = interrupted(t, "in", false);
  const histories = (...numbers: readonly number[]) => numbers.map((n) => `pg_wal/0000000${n}.history`);
  write(dataDir, histories(2, 3, 5));
  write(data, histories(2, 4));
  await addHistories(member, data, account);
  const there = readdirSync(join(data, "pg_wal")).filter((name) => name !== segment);
  assert.deepEqual(
    there.sort().map((name) => `pg_wal/${name}`),
    histories(2, 3, 4),
    "and none after its own",
  );
});
