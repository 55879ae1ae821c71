/** A standby loads the pages that its primary uses, and after its promotion autovacuum knows the dead rows again. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { test } from "node:test";
import { until } from "../../../../src/adapters/postgres/until.ts";
import { missingRuns } from "../../../../src/features/warming/decisions.ts";
import { chunkBytes } from "../../../../src/ports/page-cache.ts";
import { installations, Lab } from "../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../contract/database.ts";

const alone = { acknowledgements: 0, standbys: [] };

for (const { name, binDir } of await installations()) {
  test(`${name}: the chunks that clients read are listed and loaded, and the listing leaves nothing behind`, async () => {
    await using lab = await Lab.make(binDir, ["pg-a"]);
    let skippedMs = 0;
    const clock = { now: () => performance.now() + skippedMs, wall: () => Date.now() };
    const a = await lab.open("pg-a", {
      clock,
      settings: { autovacuum: "off", allow_in_place_tablespaces: "on" },
    });
    ok(await a.initialize({ epoch: 1 }, within(60_000)));
    ok(await a.promote({ epoch: 1, ...alone }, within(10_000)));
    const cache = a.pageCache;
    assert.ok(cache);
    const list = () => {
      skippedMs += 3_600_000;
      return cache.listHot(within(30_000));
    };
    assert.deepEqual(await list(), []);

    const setup = await lab.admin("pg-a");
    await setup.query("create tablespace fast location ''");
    await setup.query(`create table public.large with (fillfactor = 10) as select repeat('x', 500) from generate_series(1, 11000);
      create table public.small tablespace fast as select 1`);
    ok(await a.restart({ as: "primary" }, within(60_000)));
    const admin = await lab.admin("pg-a");
    await admin.query(
      "select from public.large, public.small where large.ctid in ('(40,1)', '(70,1)', '(9600,1)')",
    );
    const [paths] = (
      await admin.query(
        "select pg_relation_filepath('public.large') as large, pg_relation_filepath('public.small') as small",
      )
    ).rows;
    const files = await list();
    const runsOf = (path: string) =>
      missingRuns(Buffer.from(files.find((file) => file.path === path)?.chunks ?? "", "base64"));
    assert.deepEqual(runsOf(paths.large), [
      { first: 1, count: 2 },
      { first: 300, count: 1 },
    ]);
    assert.deepEqual(runsOf(paths.small), [{ first: 0, count: 1 }]);
    assert.equal(await list(), files, "an idle primary is not listed again");
    const maintenance = await lab.admin("pg-a", "postgres");
    assert.equal((await maintenance.query("select from pg_proc where proname = 'buffers'")).rowCount, 0);

    for (const { path } of files) assert.ok((await cache.load(path, 0, chunkBytes)).bytes > 0, path);
    execFileSync("dd", [
      `if=${join(lab.member("pg-a").dataDir, paths.large)}`,
      "iflag=nocache",
      "count=0",
      "status=none",
    ]);
    const load = () => cache.load(paths.large, 300 * chunkBytes, chunkBytes);
    assert.equal((await load()).bytes, chunkBytes);
    assert.ok((await load()).diskBytes < chunkBytes);
    assert.deepEqual(await cache.load("base/1/999999", 0, chunkBytes), { bytes: 0, diskBytes: 0 });
    await assert.rejects(cache.load("base/1/../../pg_hba.conf", 0, chunkBytes), RangeError);
  });

  test(`${name}: a promoted standby counts dead rows as their owner, and gives way to schema changes`, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [a, b] = await lab.cluster(1);
    assert.ok(a && b);
    const before = await lab.client("pg-a");
    const tables = ["bloated", "excluded", "locked", "slow"];
    // Too few rows for autovacuum to visit them.
    const options =
      "fillfactor = 10, autovacuum_analyze_threshold = 9999, autovacuum_vacuum_threshold = 9999";
    for (const table of tables)
      await before.query(
        `create table ${table} with (${options}) as select n, repeat('x', 500) from generate_series(1, 200) n; analyze ${table}`,
      );
    await before.query(`alter table excluded set (autovacuum_enabled = false);
      create function as_owner(n int) returns int immutable language plpgsql as 'begin assert current_user = ''app''; return n; end';
      create function slowly(n int) returns int immutable language plpgsql as 'begin perform pg_sleep(60); return n; end';
      create index on bloated (as_owner(n)); create statistics sleepy on (slowly(n)) from slow; delete from bloated where n <= 30`);
    ok(await a.end(within(5000)));
    ok(await b.seal({ basis: 1 }, within(10_000)));
    ok(await b.promote({ epoch: 2, ...alone }, within(10_000)));

    const [admin, user] = [await lab.admin("pg-b"), await lab.client("pg-b")];
    const counted = async () =>
      (
        await admin.query(
          "select relname || ' ' || n_dead_tup as text from pg_stat_user_tables where last_analyze is not null order by 1",
        )
      ).rows.map((row) => row.text);
    assert.deepEqual(await counted(), []);
    await user.query("begin; lock table locked");
    const counting = b.countDeadRows?.(within(50_000));
    await until(
      async () =>
        (await admin.query("select from pg_stat_activity where wait_event = 'PgSleep'")).rowCount ||
        undefined,
      20,
      within(30_000),
    );
    await user.query("lock table slow; drop statistics sleepy");
    assert.deepEqual(await counting, { analyzed: 1, skipped: 2 });
    await user.query("commit");
    assert.deepEqual(await b.countDeadRows?.(within(30_000)), { analyzed: 2, skipped: 0 });
    assert.deepEqual(await counted(), ["bloated 30", "locked 0", "slow 0"]);
  });

  test(`${name}: a promoted standby analyzes a table that has grown past 1 MB since its last analysis`, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [a, b] = await lab.cluster(1);
    assert.ok(a && b);
    const before = await lab.client("pg-a");
    // Too few rows for autovacuum to visit them.
    const options = "fillfactor = 10, autovacuum_analyze_threshold = 9999";
    const rows = (count: number) => `select n, repeat('x', 500) from generate_series(1, ${count}) n`;
    await before.query(`create table loaded with (${options}) as ${rows(200)};
      create table small with (${options}) as ${rows(100)};
      create table grown with (${options}) as ${rows(1)}; analyze grown; insert into grown ${rows(300)}`);
    ok(await a.end(within(5000)));
    ok(await b.seal({ basis: 1 }, within(10_000)));
    ok(await b.promote({ epoch: 2, ...alone }, within(10_000)));

    assert.deepEqual(await b.countDeadRows?.(within(30_000)), { analyzed: 2, skipped: 0 });
    const admin = await lab.admin("pg-b");
    const analyzed = await admin.query(
      "select relname from pg_stat_user_tables where last_analyze is not null order by last_analyze",
    );
    assert.deepEqual(analyzed.rows, [{ relname: "grown" }, { relname: "loaded" }]);
  });
}
