/** Clients that give up on a slow write and close their connection, as a pool does after a timeout, with session continuity. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { until } from "../../../edge/parts/edges.ts";
import { FailoverWorld } from "../../../edge/parts/failover-world.ts";

const world = new FailoverWorld();

before(async () => {
  await world.start();
  await world.observer.query("create table notes (tag text); grant all on notes to app");
});
after(() => world[Symbol.asyncDispose]());

const edgeSessions = async () =>
  Number(/^holdfast_edge_tcp_sessions\{[^}]*\} (\d+)/m.exec(await world.edge.metrics())?.[1]);

test("an abandoned write leaves no session, although its edge in another region sends the COMMIT later", async () => {
  await world.observer.query("select pg_advisory_lock(1)");
  const write = "insert into notes select $1 from pg_advisory_xact_lock_shared(1)";
  const [extended, simple] = [await world.connect(), await world.connect()];
  extended.query(write, ["extended"]).catch(() => undefined);
  simple.query(write.replace("$1", "'simple'")).catch(() => undefined);
  await world.untilTrue("select count(*) = 2 from pg_stat_activity where wait_event = 'advisory'");
  await Promise.all([extended.end(), simple.end()]);
  await world.observer.query("select pg_advisory_unlock(1)");

  await until(async () => (await edgeSessions()) === 0, "the edge closes both sessions", 5000);
  await world.untilTrue("select count(*) = 0 from pg_stat_activity where usename = 'app'");
  assert.equal((await world.observer.query("select from notes")).rowCount, 2);
});
