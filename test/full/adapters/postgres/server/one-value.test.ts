/** Plan queries read one value through a read-only login, whatever the query attempts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { within } from "../../../../contract/database.ts";

for (const { name, binDir } of await installations()) {
  test(`${name}: a plan's SQL query returns a single value, and can neither write nor act as the superuser`, {
    timeout: 120_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [a, b] = (await lab.cluster(1)) as [Database, Database];
    const client = await lab.client("pg-a");
    await client.query(
      "create table orders as select n, 'order ' || n as text from generate_series(1, 3) as n",
    );
    const ask = (query: string, of = a) => of.queryScalar({ database: null, query }, 10_000);
    const cases = [
      ["select count(*) from orders", "3"],
      ["select text, n from orders order by n desc; ", "order 3"],
      ["select n > 5 from orders limit 1 -- so few", "false"],
      ["select n from orders where n = 9", ""],
      ["select generate_series(1, 100000000)", "1"],
      ["select current_user || ' ' || session_user", "holdfast_reader holdfast_reader"],
    ] as const;
    for (const [query, value] of cases) assert.equal(await ask(query), value, query);
    assert.equal((await ask("select repeat('x', 50000000)")).length, 10_000);
    for (const [query, refusal] of [
      ["select set_config('role', 'holdfast', false)", /permission denied/],
      ["select set_config('session_authorization', 'holdfast', false)", /permission denied/],
      ["select pg_read_file('/etc/hostname')", /permission denied/],
      ["select 1) as x(value); drop table orders; select (2", /multiple commands|syntax error/],
      ["delete from orders returning n", /syntax error/],
    ] as const)
      await assert.rejects(ask(query), refusal, query);
    const reported = () => ask("select count(*) from orders", b).catch(() => undefined);
    assert.equal(await until(reported, 50, within(10_000)), "3", "a standby has the role from its primary");
    await client.end();
  });
}
