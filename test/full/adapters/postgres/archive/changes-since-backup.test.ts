/** Changes between a base backup and the recovery target that commonly break a point-in-time recovery. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { Database } from "../../../../../src/ports/database.ts";
import { ArchivedLab } from "../../../../adapters/postgres/archive/archived-lab.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok } from "../../../../contract/database.ts";

for (const { name, binDir } of await installations())
  test(`${name}: point-in-time recovery replays raised settings, a prepared transaction, and a database that was created, moved and dropped`, {
    timeout: 300_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a"]);
    const [first] = (await lab.cluster(0)) as [Database];
    const archive = new ArchivedLab(lab, first, binDir);
    const { signal } = archive;
    await archive.backUp();
    await first.close();
    const settings = { max_prepared_transactions: "5", max_connections: "300", max_worker_processes: "20" };
    archive.primary = await lab.open("pg-a", { settings });
    ok(await archive.primary.restart({ as: "primary" }, signal));
    const admin = await lab.admin("pg-a");
    await admin.query("create table public.pending (n int)");
    await admin.query("begin; insert into public.pending values (1); prepare transaction 'open'");
    await admin.query("create database later strategy file_copy");
    const later = await lab.admin("pg-a", "later");
    await later.query("create table public.kept as select generate_series(1, 100)");
    await later.end();
    await admin.query(`create tablespace moved location '${archive.directory("moved")}'`);
    await admin.query("alter database later set tablespace moved");
    const { to } = await archive.mark();
    await admin.query("drop database later");
    await admin.query("drop tablespace moved");
    await admin.query("commit prepared 'open'");
    await archive.ship();
    await admin.end();

    await using before = (await archive.restore(to)).server;
    assert.equal((await before.ask("later", "table public.kept", 30_000, signal)).length, 100);
    assert.deepEqual(await before.ask("orders", "select gid from pg_prepared_xacts", 30_000, signal), [
      { gid: "open" },
    ]);
    // No commit follows this target.
    await using after = (await archive.restore(Date.now())).server;
    assert.deepEqual(await after.ask("orders", "table public.pending", 30_000, signal), [{ n: 1 }]);
    await assert.rejects(after.ask("later", "select", 30_000, signal), { code: "3D000" });
  });
