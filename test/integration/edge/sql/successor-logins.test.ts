/** Sessions log in at the likely successor while a lease is about to expire. */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { test } from "node:test";
import { until } from "../../../edge/parts/edges.ts";
import { FailoverWorld } from "../../../edge/parts/failover-world.ts";

test("PRELOGIN-4: sessions log in at the standby before an expected failover and then use those logins, which close if no failover follows", {
  timeout: 240_000,
}, async () => {
  await using world = new FailoverWorld();
  await world.start();
  const [idle, writer] = [await world.connect(), await world.connect()];
  await world.observer.query("create table orders (id int primary key); grant all on orders to app");
  await idle.query("set application_name = 'kept'");
  // This client has not sent its startup packet.
  await using _silent = connect(world.port, "127.0.0.1").on("error", () => undefined);
  const untilLogins = (count: number) =>
    until(async () => (await world.sessionsAtStandby()).length === count, `${count} early logins`, 60_000);

  await world.expectFailover();
  await untilLogins(2);
  await writer.query("insert into orders values (1)");
  await world.expectFailover(false);
  await untilLogins(0);

  await world.expectFailover();
  await untilLogins(2);
  const early = await world.sessionsAtStandby();
  await world.untilReceived();
  const inserts: Promise<unknown>[] = [];
  await world.failOver({
    onKilled: () => {
      inserts.push(writer.query("insert into orders values (2)"));
      // As the successor's agent does when it has claimed the lease.
      return world.expectFailover(false);
    },
  });
  await world.addStandby();
  await Promise.all(inserts);

  const { rows } = await idle.query(
    "select current_setting('application_name') as name, count(*)::int from orders",
  );
  assert.deepEqual(rows, [{ name: "kept", count: 2 }]);
  const sessions = await world.observer.query("select pid from pg_stat_activity where usename = 'app'");
  assert.deepEqual(new Set(sessions.rows.map(({ pid }) => pid)), new Set(early));
  await Promise.all([idle.end(), writer.end()]);
});
