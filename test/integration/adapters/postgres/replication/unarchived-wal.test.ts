/** A user's own WAL archive has no gap after the loss of a primary that could not reach it. */
import assert from "node:assert/strict";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

for (const [where, shm] of [
  ["its data", null],
  ["a disk of its own", "/dev/shm"],
] as const)
  test(`WAL that a lost primary had not archived is archived when it rejoins as a standby, with WAL on ${where}`, async (t) => {
    const [installation] = await installations();
    assert.ok(installation);
    await using lab = await Lab.make(installation.binDir, ["pg-a", "pg-b"]);
    if (shm !== null) {
      const { dataDir } = lab.member("pg-a");
      const wal = mkdtempSync(join(shm, "holdfast-wal-"));
      t.after(() => rmSync(wal, { recursive: true, force: true }));
      mkdirSync(dataDir, { recursive: true });
      symlinkSync(wal, join(dataDir, "pg_wal"));
    }
    const [archive, isAway] = [join(lab.root, "archive"), join(lab.root, "away")];
    mkdirSync(archive);
    chmodSync(archive, 0o777);
    const settings = {
      archive_mode: "on",
      wal_keep_size: "0",
      // The command refuses duplicates, as PostgreSQL's manual advises. A file appears only when it is complete.
      archive_command: `test ! -e ${isAway} && test ! -f ${archive}/%f && cp %p ${archive}/%f.part && mv ${archive}/%f.part ${archive}/%f`,
    };
    const [a, b] = [await lab.open("pg-a", { settings }), await lab.open("pg-b", { settings })];
    ok(await a.initialize({ epoch: 1 }, within(30_000)));
    ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
    const onProgress = () => undefined;
    ok(await b.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress }, within(60_000)));
    ok(await a.setQuorum({ epoch: 1, acknowledgements: 1, standbys: ["pg-b"] }, within(5000)));

    // The archiver fails on its oldest pending file, so those of the base backup must be archived first.
    const statusDir = join(lab.member("pg-a").dataDir, "pg_wal", "archive_status");
    const isIdle = () => !readdirSync(statusDir).some((name) => name.endsWith(".ready")) || undefined;
    await until(isIdle, 20, within(20_000));
    writeFileSync(isAway, "");
    const writer = await lab.writer("pg-a");
    const admin = await lab.admin("pg-a");
    const written: string[] = [];
    for (let n = 0; n < 3; n++) {
      await writer.write(`${n}`);
      const { rows } = await admin.query("select pg_walfile_name(pg_switch_wal()) as name");
      written.push(rows[0].name);
    }
    writer.close();
    await admin.end();
    const isTold = async () =>
      (await a.inspect(1000)).refused?.includes(`has failed for the WAL file ${written[0]} `) || undefined;
    await until(isTold, 50, within(20_000));
    ok(await a.end(within(5000)));
    const walDir = join(lab.member("pg-a").dataDir, "pg_wal");
    const segments = new Map(written.map((name) => [name, readFileSync(join(walDir, name))]));
    // A crash may leave the status of a file that is gone.
    writeFileSync(join(walDir, "archive_status", "0000000100000000000000AA.ready"), "");
    ok(await b.seal({ basis: 1 }, within(5000)));
    ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(10_000)));
    ok(await a.rejoin({ upstream: lab.upstream("pg-b", 2), onProgress }, within(60_000)));

    const left = join(`${lab.member("pg-a").dataDir}.holdfast`, "unarchived", "pg_wal", written[0] as string);
    assert.equal(statSync(left).dev, statSync(walDir).dev, "no copy fills the disk of the data");

    // PostgreSQL recycles old files for new WAL.
    const [leader, standby] = [await lab.admin("pg-b"), await lab.admin("pg-a")];
    for (let n = 0; n < 8; n++)
      await leader.query("select pg_logical_emit_message(false, 'test', 'new'), pg_switch_wal()");
    await leader.query("checkpoint");
    const { rows: ends } = await leader.query("select pg_current_wal_flush_lsn()::text as lsn");
    const hasReplayed = async () => {
      const { rows } = await standby.query("select $1 <= pg_last_wal_replay_lsn() as yes", [ends[0].lsn]);
      return rows[0].yes || undefined;
    };
    await until(hasReplayed, 20, within(20_000));
    await standby.query("checkpoint");
    for (let n = 0; n < 4; n++)
      await leader.query("select pg_logical_emit_message(false, 'test', 'new'), pg_switch_wal()");
    await Promise.all([leader.end(), standby.end()]);

    rmSync(isAway);
    const isWhole = async () => {
      await a.inspect(1000);
      return written.every((name) => existsSync(join(archive, name))) || undefined;
    };
    await until(isWhole, 100, within(70_000)).catch(() =>
      assert.fail(`${readdirSync(archive).join(", ")} lack some of ${written.join(", ")}`),
    );
    for (const [name, bytes] of segments)
      assert.ok(bytes.equals(readFileSync(join(archive, name))), `${name} has other WAL in the archive`);
  });
