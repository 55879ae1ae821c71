/** A trial restore condemns a backup only for what is wrong with its data, and not for an unusual schema or for trouble on the host. */
import assert from "node:assert/strict";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { ArchivedLab } from "../../../../adapters/postgres/archive/archived-lab.ts";
import { askerFor } from "../../../../adapters/postgres/archive/seeded-changes.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok } from "../../../../contract/database.ts";
import { eventually } from "../../../../eventually.ts";

const [{ binDir } = { binDir: "" }] = await installations();
let lab: Lab;
let archive: ArchivedLab;
const run = (sql: string) => askerFor(() => lab.wayIn("pg-a", ""))("postgres", sql);
const recorded = async () => (await archive.place.list("damage/", archive.signal)).map(({ name }) => name);

before(async () => {
  lab = await Lab.make(binDir, ["pg-a"]);
  archive = new ArchivedLab(lab, await lab.open("pg-a"), binDir);
  ok(await archive.primary.initialize({ epoch: 1 }, archive.signal));
  ok(await archive.primary.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, archive.signal));
  await archive.backUp();
});
after(() => lab[Symbol.asyncDispose]());

async function trial() {
  for (const name of await recorded()) await archive.place.remove(name, archive.signal);
  const mark = await archive.mark();
  // The position that an inspection reports advances in steps.
  await eventually("the mark is archived", 60_000, async () => {
    await archive.ship();
    return (await archive.plan(mark.to)).plan.isProven;
  });
  return archive.trial(mark);
}

test("an intact database passes, whatever its indexes need of a session", async () => {
  await run(`create table parts (id int primary key, note text) partition by range (id);
    create table part1 partition of parts for values from (0) to (10); create unlogged table part2 partition of parts default;
    insert into parts select g, 'same' from generate_series(1, 20) g; create index on only parts (note)`);
  await assert.rejects(run("create unique index concurrently on part1 (note)"), { code: "23505" });
  // The planner inlines `outer_key`, and finds `inner_key` only on the application's search path.
  await run(`create function inner_key(text) returns text immutable language sql as 'select lower($1)';
    create function outer_key(text) returns text immutable language sql as 'select public.inner_key($1)';
    create table names as select 'A' as name; create index on names (outer_key(name));
    create or replace function outer_key(text) returns text immutable language sql as 'select inner_key($1)'`);
  await run(
    "set bytea_output = escape; create table blobs as select bytea 'abc' as data; create index on blobs ((data::text))",
  );
  // The key fits only because it was compressed.
  await run(`create table pages (url text primary key); insert into pages values (repeat('abc', 4000));
    alter table pages alter url set storage external`);
  assert.deepEqual((await trial()).damages, []);
  assert.deepEqual(await recorded(), []);
});

test("a session that is ended during the checks gives no verdict", async (t) => {
  t.after(() => run("drop table fatal"));
  await run(`create function ends_in_copy() returns int immutable security definer language plpgsql as $$ begin
      if current_setting('max_worker_processes') = '0' then perform pg_terminate_backend(pg_backend_pid()), pg_sleep(5); end if;
      return 0;
    end $$;
    create table fatal (id int); create index on fatal ((id + ends_in_copy()))`);
  await assert.rejects(trial(), { code: "57P01" });
  assert.deepEqual(await recorded(), []);
});

test("a library that the host lacks gives no verdict", async (t) => {
  t.after(() => run("drop extension citext cascade"));
  await run(`create extension citext; create table mails (address citext primary key); insert into mails values ('a'), ('b');
    update pg_proc set probin = '$libdir/not_installed' where probin = '$libdir/citext'`);
  await assert.rejects(trial(), /not_installed/);
  assert.deepEqual(await recorded(), []);
});

test("a recovery that is killed, as for lack of memory, condemns no backup", async () => {
  const failed = assert.rejects(trial(), { code: "HOLDFAST_RESTORE_FAILED" });
  const kill = () => {
    try {
      const pid = Number.parseInt(readFileSync(join(lab.root, "trial/data/postmaster.pid"), "utf8"), 10);
      return process.kill(pid, "SIGKILL");
    } catch {
      return false;
    }
  };
  await eventually("the copy's server is killed", 120_000, kill, 2);
  await failed;
  assert.deepEqual(await recorded(), []);
});

test("a backup from which PostgreSQL cannot recover is condemned", async () => {
  await run("checkpoint");
  rmSync(join(lab.store.members[0]?.dataDir ?? "", "pg_multixact/offsets/0000"));
  await archive.backUp();
  await assert.rejects(trial(), { code: "HOLDFAST_RESTORE_FAILED" });
  assert.match((await recorded()).join(), /^damage\/trial\.\w+\.json$/);
});
