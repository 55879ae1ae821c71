/** Which member a base backup is copied from. */
import assert from "node:assert/strict";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { takeArchivedBase } from "../../../../../src/adapters/postgres/archive/base-backup.ts";
import { parseLsn } from "../../../../../src/core/model/database/lsn.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { ArchivedLab } from "../../../../adapters/postgres/archive/archived-lab.ts";
import { installations, Lab, secrets } from "../../../../adapters/postgres/lab.ts";

for (const { name, binDir } of await installations())
  test(`${name}: a base backup uses the local standby even if its last checkpoint is too old, and the primary if the standby is corrupt`, {
    timeout: 400_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [primary, standby] = (await lab.cluster(0)) as [Database, Database];
    const archive = new ArchivedLab(lab, primary, binDir);
    const admin = await lab.admin("pg-a");
    await admin.query(
      "create table public.cold with (autovacuum_enabled = off) as select generate_series(1, 5000)",
    );
    const { rows } = await admin.query(
      "select pg_relation_filepath('public.cold') as file, pg_current_wal_lsn() as lsn",
    );
    await admin.end();
    await archive.ship();
    const damages: string[] = [];
    const request = {
      ...archive.request,
      store: lab.store,
      region: "region-1",
      password: secrets.replicator,
      walFrom: parseLsn(rows[0].lsn),
      by: "test",
      onDamage: (member: string) => damages.push(member),
    };
    const backUp = () => takeArchivedBase(request, archive.signal);
    const damage = async (member: string) => {
      await using file = await open(join(lab.member(member).dataDir, rows[0].file), "r+");
      await file.write("damage", 5000);
    };

    const first = await backUp();
    assert.deepEqual([first.member, request.walFrom <= first.begin], ["pg-b", true]);
    const mark = await archive.mark();
    await archive.ship();
    assert.deepEqual((await archive.trial(mark)).damages, []);

    await damage("pg-b");
    assert.equal((await backUp()).member, "pg-a");
    assert.deepEqual(damages, ["pg-b"]);
    standby.wal?.reportDamage((await standby.inspect(5000)).incarnation ?? "");
    assert.equal((await standby.inspect(5000)).damaged?.failures, 1);

    await damage("pg-a");
    // A backup is named after the second in which it starts.
    await new Promise((resolve) => setTimeout(resolve, 1000 - (Date.now() % 1000)));
    await assert.rejects(backUp(), {
      code: "HOLDFAST_BACKUP_NO_SOURCE",
      message: /pg-[ab] is damaged.*pg-[ab] is damaged/,
    });
  });
