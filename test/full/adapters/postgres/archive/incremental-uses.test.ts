/** Incremental backups of relations with several files, of unlogged tables, and across changes of the setting. */
import "../../../../adapters/postgres/archive/assume-fixed-postgres.ts";
import assert from "node:assert/strict";
import { test } from "node:test";
import { pruneArchive } from "../../../../../src/adapters/postgres/archive/prune.ts";
import { backUp } from "../../../../adapters/postgres/archive/archived.ts";
import { ArchivedLab } from "../../../../adapters/postgres/archive/archived-lab.ts";
import { askerFor, askerOn, digestOf } from "../../../../adapters/postgres/archive/seeded-changes.ts";
import { incrementalBinDir as binDir, Lab, whyNoIncrementals } from "../../../../adapters/postgres/lab.ts";
import { ok } from "../../../../contract/database.ts";

const day = 86_400_000;

test("a table above 1 GB and unlogged tables are restored, and the setting can be turned off and on", {
  skip: whyNoIncrementals,
  timeout: 500_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const policy = { backupHour: 2, keepMs: day, proveEveryMs: day, fullBackupEveryMs: 7 * day, places: [] };
  const store = { ...lab.store, archive: policy };
  const a = await lab.open("pg-a", { store });
  const archive = new ArchivedLab(lab, a, binDir);
  const { place, signal } = archive;
  ok(await a.initialize({ epoch: 1 }, signal));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, signal));
  const ask = askerFor(() => lab.wayIn("pg-a", ""));
  const run = async (...statements: readonly string[]) => {
    for (const sql of statements) await ask("seeded", sql);
  };
  const take = async () => {
    await archive.ship();
    const earlier = await pruneArchive(place, day, Date.now(), signal);
    const backup = await backUp(lab, place, signal, { store, earlier, fullAfter: 0 });
    await archive.mark();
    await archive.ship();
    return backup;
  };
  const summarize = (value: string) =>
    run(`alter system set summarize_wal = ${value}`, "select pg_reload_conf()");
  // Each row gets its own page, and a file has 131,072 pages.
  const insert = (from: number, to: number) =>
    `insert into large select id, repeat('x', 500) from generate_series(${from}, ${to}) id`;

  await ask("postgres", "create database seeded");
  await run(
    ...["unlogged_still", "becomes_logged"].map(
      (name) => `create unlogged table ${name} as select generate_series(1, 1000) as id`,
    ),
    "create table becomes_unlogged as select generate_series(1, 1000) as id",
  );
  await take();
  await run("alter system set wal_keep_size = 0");
  await summarize("off");
  // PostgreSQL removes WAL that it has not summarized.
  for (let round = 0; round < 3; round++) {
    await run("select pg_switch_wal()", "update becomes_unlogged set id = id + 1");
    await archive.ship();
    await run("checkpoint");
  }
  await summarize("on");
  await run(
    "create table large (id int, text text) with (fillfactor = 10, autovacuum_enabled = off)",
    insert(1, 134_000),
    "vacuum freeze large",
  );
  const full = await take();
  assert.match(full.whyFull ?? "", /WAL summaries/);
  assert.ok(2 ** 30 < full.bytes);

  await run(
    "update large set id = -id where id in (5, 131072, 131073)",
    "delete from large where 132000 < id",
    "vacuum large",
    insert(140_001, 140_100),
    "alter table becomes_logged set logged",
    "alter table becomes_unlogged set unlogged",
    "create unlogged table unlogged_new as select generate_series(1, 1000) as id",
  );
  const last = await take();
  assert.equal(last.base?.name, full.name);
  await using restored = (await archive.restore(null)).server;
  // A recovery empties unlogged tables.
  await run("truncate unlogged_still, unlogged_new, becomes_unlogged");
  const [found, expected] = [await digestOf(askerOn(restored, signal)), await digestOf(ask)];
  assert.deepEqual(found, expected);
  assert.equal(Object.keys(found).length, 5);
});
