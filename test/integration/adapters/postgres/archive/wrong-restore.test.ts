/** A trial restore fails on wrong rows. PostgreSQL 17.12 supplies them, once its incremental backups are trusted on purpose. */
import "../../../../adapters/postgres/archive/assume-fixed-postgres.ts";
import assert from "node:assert/strict";
import { test } from "node:test";
import { pruneArchive } from "../../../../../src/adapters/postgres/archive/prune.ts";
import { backUp } from "../../../../adapters/postgres/archive/archived.ts";
import { ArchivedLab } from "../../../../adapters/postgres/archive/archived-lab.ts";
import { askerFor, copierFor } from "../../../../adapters/postgres/archive/seeded-changes.ts";
import { incrementalBinDir as binDir, Lab, whyNoIncrementals } from "../../../../adapters/postgres/lab.ts";
import { ok } from "../../../../contract/database.ts";

const day = 86_400_000;

test("a backup that brings back deleted rows fails its trial restore, and is not used again", {
  skip: whyNoIncrementals,
  timeout: 300_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const store = {
    ...lab.store,
    archive: { backupHour: 2, keepMs: day, proveEveryMs: day, fullBackupEveryMs: 7 * day, places: [] },
  };
  const primary = await lab.open("pg-a", { store });
  const archive = new ArchivedLab(lab, primary, binDir);
  const { place, signal } = archive;
  ok(await primary.initialize({ epoch: 1 }, signal));
  ok(await primary.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, signal));
  await archive.ship();
  const login = () => lab.wayIn("pg-a", "");
  const run = async (...statements: string[]) => {
    for (const sql of statements) await askerFor(login)("postgres", sql);
  };
  await run(
    `create table prices (id int primary key, note text); insert into prices select g, repeat('x', 200) from generate_series(1, 20000) g`,
    // Its keys depend on the session's time zone, so the copy computes others. That is no damage.
    `create function day_of(timestamptz) returns date immutable language plpgsql as 'begin return $1::date; end';
     set timezone = 'Pacific/Auckland'; create table visits as select timestamptz '2026-01-01 23:00Z' as at; create index on visits (day_of(at))`,
    "vacuum prices",
  );
  await archive.ship();
  const full = await backUp(lab, place, signal, { store });
  await run("delete from prices where 12000 < id", "vacuum prices");
  await copierFor(login)(
    "postgres",
    "prices",
    Array.from({ length: 2500 }, (_, at) => `${100_001 + at}\t${"y".repeat(200)}`),
  );
  await archive.ship();
  const wrong = await backUp(lab, place, signal, { store, earlier: [full], fullAfter: 0 });
  const mark = await archive.mark();
  await archive.ship();
  const restoredRows = async () => {
    await using server = (await archive.restore(mark.to)).server;
    const count = "select count(note)::text as rows from public.prices";
    return Number((await server.ask<"rows">("postgres", count, 30_000, signal))[0]?.rows);
  };
  assert.ok(
    14_500 < (await restoredRows()),
    "this PostgreSQL no longer has the defect: the test needs another wrong restore",
  );

  assert.match((await archive.trial(mark)).damages[0]?.because ?? "", /prices/);
  assert.deepEqual(
    (await place.list("damage/", signal)).map(({ name }) => name),
    [`damage/trial.${wrong.name}.json`],
  );
  assert.deepEqual(
    (await pruneArchive(place, day, Date.now(), signal)).map(({ name }) => name),
    [full.name],
  );
  assert.equal(await restoredRows(), 14_500);
  assert.deepEqual((await archive.trial(mark)).damages, []);
});
