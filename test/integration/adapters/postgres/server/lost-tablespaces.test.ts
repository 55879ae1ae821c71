/** A tablespace has a disk of its own, which is not mounted when the host starts. */
import assert from "node:assert/strict";
import { chownSync, mkdirSync, readdirSync, renameSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { findOsUser } from "../../../../../src/adapters/postgres/server/os-user.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

for (const { name, binDir } of await installations())
  test(`${name}: a member whose tablespace is not mounted does not start, and has all its rows once it is`, {
    timeout: 120_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a"]);
    const [a] = await lab.cluster(0);
    assert.ok(a);
    const { uid, gid } = findOsUser(undefined);
    const disk = join(lab.root, "disk");
    const makeFolder = () => {
      mkdirSync(disk);
      chownSync(disk, uid, gid);
    };
    makeFolder();
    const admin = await lab.admin("pg-a");
    await admin.query(`create tablespace fast location '${disk}'`);
    await admin.query("create table hot tablespace fast as select generate_series(1, 1000) as n");
    // The rows are only in the tablespace: no WAL that is still to be replayed has them.
    await admin.query("checkpoint");
    await admin.end();
    ok(await a.end(within(5000)));
    renameSync(disk, `${disk}.away`);
    makeFolder();
    const refused = await a.startSealed({ basis: 1 }, within(10_000));
    assert.match(
      refused.kind === "failed" ? refused.because : refused.kind,
      /pg-a lacks the data .*disk: mount/,
    );
    assert.deepEqual(readdirSync(disk), []);

    rmdirSync(disk);
    renameSync(`${disk}.away`, disk);
    ok(await a.startSealed({ basis: 1 }, within(10_000)));
    const again = await lab.admin("pg-a");
    assert.equal((await again.query("select count(*)::int as n from hot")).rows[0].n, 1000);
    await again.end();
  });
