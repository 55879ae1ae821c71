/** A pool of mostly idle sessions in a change of primary. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { Client } from "pg";
import { until } from "../../../edge/parts/edges.ts";
import { SqlWorld } from "../../../edge/parts/sql-world.ts";

async function startPool(t: TestContext, size: number, hasContinuity: boolean) {
  const world = new SqlWorld();
  world.hasContinuity = hasContinuity;
  t.after(() => world.end());
  await world.start();
  const pool: Client[] = [];
  const tenantOf = async (client: Client) =>
    (await client.query({ name: "tenant", text: "select current_setting('app.tenant')::int as tenant" }))
      .rows[0].tenant;
  for (let tenant = 0; tenant < size; tenant++) {
    const client = await world.connect();
    await client.query(`set app.tenant = ${tenant}`);
    await tenantOf(client);
    pool.push(client);
  }
  const backends = async () =>
    (await world.observer.query("select from pg_stat_activity where usename = 'app'")).rowCount;
  return {
    world,
    pool,
    untilBackends: (count: number) => until(async () => (await backends()) === count, `${count} backends`),
    assertIntact: async () => assert.deepEqual(await Promise.all(pool.map(tenantOf)), [...pool.keys()]),
    closed: async () =>
      [...(await world.edge.metrics()).matchAll(/sessions_closed_total.*reason="(.*?)".* (\d+)/g)].map(
        ([, reason, count]) => `${reason} ${count}`,
      ),
  };
}

test("IDLEREPORT-3: long idle sessions give up their backends before a switchover, and return in the background", async (t) => {
  const { world, untilBackends, assertIntact, closed } = await startPool(t, 60, true);
  await sleep(15_000);
  await world.prepare({ host: "127.0.0.1", port: 1 });
  await untilBackends(32);
  await world.drain();
  await world.open();
  await untilBackends(60);
  await assertIntact();
  assert.deepEqual(await closed(), []);
});

for (const hasContinuity of [false, true])
  test(`MOVEQUEUE-2: ${hasContinuity ? "with" : "without"} continuity, idle sessions outlast the hold time of a failover, and one that speaks does not`, async (t) => {
    const { world, pool, assertIntact, closed } = await startPool(t, 60, hasContinuity);
    await world.untilReported();
    await world.crash();
    await assert.rejects(pool.pop()!.query("select 1"), { code: "57P03" });
    await pool.pop()!.end();
    await world.open();
    await assertIntact();
    assert.deepEqual(await closed(), [hasContinuity ? "recovery-failed 1" : "no-primary 1"]);
  });

test("a parked session does not continue across lost writes", async (t) => {
  const { world, pool, closed } = await startPool(t, 3, false);
  await world.restore();
  for (const client of pool) await assert.rejects(client.query("select 1"));
  assert.deepEqual(await closed(), ["lost-writes 3"]);
});

test("SESSIONMOVE-5: statements that are sent while the lease expires wait for the next primary, and a running one is counted as closed", async (t) => {
  const { world, pool, assertIntact, closed } = await startPool(t, 5, false);
  await world.untilReported();
  const running = assert.rejects(pool.pop()!.query("select pg_sleep(60)"));
  await until(
    async () =>
      (await world.observer.query("select from pg_stat_activity where wait_event = 'PgSleep'")).rowCount ===
      1,
    "it runs",
  );
  await world.hang();
  const waiting = assertIntact();
  await sleep(300);
  await world.open();
  await Promise.all([waiting, running]);
  assert.deepEqual(await closed(), ["busy 1"]);
});
