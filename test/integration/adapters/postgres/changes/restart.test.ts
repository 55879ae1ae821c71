/**
 * Restarts with other settings: coupled settings are lowered on the primary first, and no standby's replay
 * stops.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

for (const { name, binDir } of await installations())
  void test(`${name}: max_connections is lowered on the primary in place, and then on its standby`, {
    timeout: 180_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    for (const database of await lab.cluster(1)) await database.close();
    const open = async (settings: Readonly<Record<string, string>>) =>
      (await Promise.all(["pg-a", "pg-b"].map((member) => lab.open(member, { settings })))) as [
        Database,
        Database,
      ];
    const show = async (member: string, setting: string) => {
      const admin = await lab.admin(member);
      const { rows } = await admin.query(`select current_setting('${setting}') as value`);
      await admin.end();
      return rows[0].value as string;
    };
    const pendingOf = (database: Database, setting: string) =>
      until(
        async () => (await database.inspect(1000)).pending?.find((each) => each.name === setting),
        100,
        within(20_000),
      );

    const more = await open({ max_prepared_transactions: "2" });
    // The standby raises the setting by itself, and only then may its primary.
    await until(
      async () => {
        await more[1].inspect(1000);
        return (await show("pg-b", "max_prepared_transactions").catch(() => "")) === "2" ? true : undefined;
      },
      200,
      within(30_000),
    );
    ok(await more[0].restart({ as: "primary" }, within(20_000)));
    assert.equal(await show("pg-a", "max_prepared_transactions"), "2");
    const client = await lab.client("pg-a");
    await client.query("create table kept (id int)");
    await client.query("begin");
    await client.query("insert into kept values (1)");
    await client.query("prepare transaction 'open'");
    for (const database of more) await database.close();

    const [primary, standby] = await open({ max_connections: "40", max_prepared_transactions: "0" });
    assert.deepEqual(await pendingOf(primary, "max_connections"), {
      name: "max_connections",
      is: "100",
      will: "40",
    });
    const refused = await primary.restart({ as: "primary" }, within(20_000));
    assert.ok(refused.kind === "failed", "what is prepared would keep it from its start");
    assert.match(refused.because, /1 prepared transaction\(s\) are open, such as open/);
    assert.equal((await client.query("select 1 as one")).rows[0].one, 1, "it was not stopped");
    await client.query("commit prepared 'open'");

    ok(await primary.restart({ as: "primary" }, within(20_000)));
    assert.equal(await show("pg-a", "max_connections"), "40");
    assert.equal((await primary.inspect(5000)).state, "primary");
    const after = await lab.client("pg-a");
    assert.equal((await after.query("select count(*)::int as count from kept")).rows[0].count, 1);
    await pendingOf(standby, "max_connections");
    ok(await standby.restart({ as: "standby" }, within(20_000)));
    assert.equal(await show("pg-b", "max_connections"), "40");
    await after.query("insert into kept values (2)");
    await after.end();
    const { replay, streaming } = await until(
      async () => {
        const seen = await standby.inspect(1000);
        return seen.streaming && seen.replay === undefined ? seen : undefined;
      },
      50,
      within(10_000),
    );
    assert.deepEqual([streaming, replay], [true, undefined]);
  });
