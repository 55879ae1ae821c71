/** SQL sessions in real failovers of a data store with `sessionContinuity: false`, the setting of new installations. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { Client } from "pg";
import { FailoverWorld } from "../../../edge/parts/failover-world.ts";

const world = new FailoverWorld();
world.hasContinuity = false;

before(async () => {
  await world.start();
  await world.observer.query("create table notes (tag text); grant all on notes to app");
});
after(() => world[Symbol.asyncDispose]());

/** The first value of the result, or `closed`. */
function send(client: Client, text: string): Promise<string> {
  return client.query({ text, rowMode: "array" }).then(
    ({ rows, command }) => String(rows[0]?.[0] ?? command),
    () => "closed",
  );
}

/** A session whose gate has queried its state. That query changes `state_change`, but not `query_start`. */
async function idleSession(sql: string): Promise<Client> {
  const client = await world.connect({ application_name: "idle" });
  await client.query(sql);
  await world.untilTrue(`select count(*) = 1 from pg_stat_activity
    where application_name = 'idle' and state = 'idle' and state_change between query_start + '1s' and now() - interval '1s'`);
  return client;
}

test("SESSIONMOVE-2: an idle session continues after a failover, and no statement runs again", async () => {
  const idle = await idleSession("set app.tenant = 'ann'");
  const [open, busy] = [await world.connect(), await world.connect()];
  await open.query("begin; insert into notes values ('open')");
  const outcome = send(busy, "insert into notes select 'busy' from pg_sleep(30)");
  await world.untilTrue("select count(*) = 1 from pg_stat_activity where wait_event = 'PgSleep'");
  await world.failOver();
  await world.addStandby();
  assert.deepEqual([await outcome, await send(open, "commit")], ["closed", "closed"]);
  assert.equal(await send(idle, "show app.tenant"), "ann");
  assert.equal(await send(idle, "select count(*) from notes"), "0");
  await idle.end();
});

test("SESSIONMOVE-1: a switchover fails no statement of busy sessions, and runs each once", async () => {
  const clients = [await world.connect(), await world.connect()];
  let isOver = false;
  const writers = clients.map(async (client) => {
    let commits = 0;
    do {
      for (const sql of ["begin", "insert into notes values ('moved')", "commit"]) await client.query(sql);
      commits++;
    } while (!isOver);
    await client.end();
    return commits;
  });
  await world.switchOver();
  await world.addStandby();
  isOver = true;
  const commits = (await Promise.all(writers)).reduce((sum, count) => sum + count);
  assert.equal(await send(world.observer, "select count(*) from notes where tag = 'moved'"), String(commits));
});

test("SESSIONMOVE-3: an idle session closes after a failover that has lost writes", async () => {
  const idle = await idleSession("insert into notes values ('before')");
  await world.failOver({ losesData: true });
  await world.addStandby();
  assert.equal(await send(idle, "select 1"), "closed");
});
