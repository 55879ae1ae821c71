/** Copies of logical replication slots before PostgreSQL 17: complete, behind their consumers, and without a gap after a loss. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { allInstallations, Lab } from "../../../../adapters/postgres/lab.ts";
import {
  followThroughChanges,
  majorOf,
  onProgress,
  seen,
  settings,
} from "../../../../adapters/postgres/replication/consumers.ts";
import { ok, within } from "../../../../contract/database.ts";

const old = (await allInstallations()).filter((one) => majorOf(one) < 17);

for (const { name, binDir } of old) {
  test(
    `${name}: a subscription misses nothing and gets nothing twice, across a switchover and a failover`,
    {
      timeout: 180_000,
    },
    () => followThroughChanges(binDir),
  );

  test(`${name}: SLOTCOPY-4: a consumer that was ahead of the new primary misses none of its changes`, {
    timeout: 120_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const { a, b } = await withCopy(lab);
    const first = await lab.admin("pg-a");

    ok(await b.seal({ basis: 1 }, within(10_000)));
    await first.query("insert into public.stock select generate_series(1, 500)");
    const { rows } = await first.query(
      "select max(lsn)::text as confirmed from pg_logical_slot_get_changes('cdc', null, null)",
    );
    await first.end();
    await a.end(within(5000));
    ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(10_000)));
    const second = await lab.admin("pg-b");
    await second.query("insert into public.stock values (1000)");
    // PostgreSQL skips what commits before the position that a consumer has confirmed.
    const { rows: reported } = await second.query(
      `select data from pg_logical_slot_peek_changes('cdc', null, null)
       where data like '%1000%' and lsn > $1`,
      [rows[0].confirmed],
    );
    await second.end();
    assert.equal(reported.length, 1);
  });

  test(`${name}: a complete slot copy survives inspections during a promotion, and is not reported as a local slot`, {
    timeout: 120_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const { a, b } = await withCopy(lab);
    // Long enough for a check of its slots, with inspections in between.
    for (const end = performance.now() + 3500; performance.now() < end;)
      assert.equal((await b.inspect(1000)).slots, undefined);
    ok(await a.stopGracefully(within(20_000)));
    let isPromoted = false;
    const promotion = b
      .promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(10_000))
      .finally(() => (isPromoted = true));
    while (!isPromoted) await b.inspect(1000);
    ok(await promotion);
    const second = await lab.admin("pg-b");
    const { rowCount } = await second.query("select from pg_replication_slots where slot_name = 'cdc'");
    await second.end();
    assert.equal(rowCount, 1);
  });
}

/** A primary with the slot `cdc`, and a standby with a complete copy of it. */
async function withCopy(lab: Lab) {
  const a = await lab.open("pg-a", { settings });
  const b = await lab.open("pg-b", { settings });
  ok(await a.initialize({ epoch: 1 }, within(30_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  ok(await b.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress }, within(60_000)));
  const first = await lab.admin("pg-a");
  await first.query("create table public.stock (n int primary key)");
  await first.query("select pg_create_logical_replication_slot('cdc', 'test_decoding')");
  await seen(b, ({ slotCopies }) => slotCopies?.includes("cdc") === true, a, first);
  return { a, b };
}
