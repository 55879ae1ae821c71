/** Unlogged tables of a primary are known before a planned change can empty them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { unloggedDiagnostic } from "../../../../../src/adapters/postgres/server/checks/unlogged-tables.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { within } from "../../../../contract/database.ts";

for (const { name, binDir } of await installations())
  test(`${name}: unlogged tables in all databases are reported promptly, until they are set to logged`, {
    timeout: 120_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a"]);
    const [a] = (await lab.cluster(0)) as [Database];
    const named = async (wanted: readonly string[] | undefined) => {
      const isSo = async () => {
        const { remarks } = await a.inspect(500);
        return JSON.stringify(remarks) === JSON.stringify(wanted && [unloggedDiagnostic(wanted)])
          ? true
          : undefined;
      };
      // On a busy machine a session is slow to open, and the next check then waits twenty times as long.
      await until(isSo, 50, within(40_000));
    };
    await named(undefined);
    const client = await lab.client("pg-a");
    await client.query("begin; create unlogged table carts (n int primary key)");
    // Its files exist, but no other session can see its name yet.
    for (const end = performance.now() + 1500; performance.now() < end;) await named(undefined);
    await client.query("commit");
    await named(["orders.public.carts"]);
    const admin = await lab.admin("pg-a");
    await admin.query('create database "Shop\'s"');
    const other = await lab.admin("pg-a", "Shop's");
    await other.query(
      'create schema web; create unlogged table web."Visits" (n int); create table kept (n int)',
    );
    await named(["Shop's.web.Visits", "orders.public.carts"]);
    await client.query("alter table carts set logged");
    await other.query('drop table web."Visits"');
    await named(undefined);
    assert.equal((await client.query("select count(*)::int as n from carts")).rows[0].n, 0);
    await Promise.all([client.end(), admin.end(), other.end()]);
  });
