/** Commits that a failover has lost are reported with their tables when the former primary rejoins. */
import assert from "node:assert/strict";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { eventually, ok, within } from "../../../../contract/database.ts";

for (const { name, binDir } of await installations())
  test(`${name}: a rejoined member reports its diverged transactions and their tables`, {
    timeout: 120_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [a, b] = await lab.cluster(1);
    assert.ok(a && b);
    const admin = await lab.admin("pg-a");
    await admin.query("alter database orders set datestyle = 'SQL, DMY'");
    await admin.end();
    const client = await lab.client("pg-a");
    await client.query("create table paid (n int primary key)");
    await client.query(
      "create table bill (id int generated always as identity primary key, paid int references paid, note json, due date default '2026-04-03', twice int generated always as (paid * 2) stored)",
    );
    await client.query("insert into paid values (9); insert into bill (paid, note) values (9, '[1]')");
    ok(await b.seal({ basis: 1 }, within(3000)));
    ok(await a.setQuorum({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
    await client.query("insert into paid values (1)");
    await client.query("begin; savepoint s; insert into paid values (2); release s; commit");
    await client.query('create table "Lone" as select 1 as n');
    await client.query(`insert into bill overriding system value values (100, 9, '{"it''s": 1}')`);
    await client.query("update bill set note = null where id = 1");
    // This is not a user's write.
    await client.query("analyze paid");
    await client.end();
    ok(await a.end(within(5000)));
    ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(5000)));
    assert.equal((await a.inspect(500)).aside, undefined);
    const upstream = lab.upstream("pg-b", 2);
    const rejoined = a.rejoin({ upstream, onProgress: () => undefined }, within(60_000));
    const { aside = [] } = await eventually(a, ({ floor }) => floor === 2, 60_000);
    const { divergence } = ok(await rejoined);
    assert.equal(
      aside.length,
      1,
      "with its new floor it is not listed as absent, because the loss is known by then",
    );
    const [{ from, to, folder, id, rows = [], ...rest }] = aside as [(typeof aside)[0]];
    assert.deepEqual(rest, {
      epoch: 1,
      transactions: 5,
      tables: ["orders.public.Lone", "orders.public.bill", "orders.public.paid"],
    });
    // Restores the rows as in the guide, beside those that were written meanwhile.
    assert.deepEqual(rows, [join(folder, "orders.sql")]);
    const served = await lab.client("pg-b");
    await served.query("set datestyle = 'ISO, MDY'");
    await served.query("insert into paid values (2)");
    const [day, due] = [new Date(2026, 3, 3), "2026-04-03"];
    const answers = (await served.query(readFileSync(rows[0] ?? "", "utf8"))) as unknown as {
      readonly command: string;
      readonly rows: readonly object[];
    }[];
    assert.deepEqual(
      answers.flatMap((answer) => (answer.command === "SELECT" ? answer.rows : [])),
      [{ "has another row for this key": "public.bill", id: 1, paid: 9, note: null, twice: null, due: day }],
    );
    const now = async (text: string) => Object.values((await served.query(text)).rows[0] ?? {})[0];
    assert.deepEqual(await now("select array_agg(n order by n) from paid"), [1, 2, 9]);
    assert.deepEqual(await now('select array_agg(n) from "Lone"'), [1]);
    assert.deepEqual(await now("select json_agg(bill order by id) from bill"), [
      { id: 1, paid: 9, note: [1], twice: 18, due },
      { id: 100, paid: 9, note: { "it's": 1 }, twice: 18, due },
    ]);
    // The new primary's sequence had not counted that row.
    assert.equal(await now("insert into bill (paid) values (9) returning id > 100"), true);
    await served.end();
    assert.ok(from < to && folder === divergence?.keptIn && folder.endsWith(id));
    // A restarted agent reports it too, until an operator removes the directory.
    const again = await lab.open("pg-a");
    await eventually(again, (seen) => seen.aside?.length === 1);
    rmSync(folder, { recursive: true });
    await eventually(again, (seen) => seen.aside === undefined, 15_000);
  });
