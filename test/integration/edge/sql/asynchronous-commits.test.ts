/** The gate reports the sessions whose commits may wait for no standby. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { SqlWorld } from "../../../edge/parts/sql-world.ts";

const world = new SqlWorld();
before(async () => {
  await world.start();
  await world.observer.query(`
    create table events (line text); grant all on events to app;
    create function log_event() returns void language plpgsql as $$
      begin set local synchronous_commit = off; insert into events values (''); end $$`);
});
after(() => world.end());

test("a session counts once it has called a function that lowers synchronous_commit, and no other does", async () => {
  const statements = {
    caller: "select log_event()",
    writer: "insert into events values ('')",
    long: `insert into events values ('${"x".repeat(300_000)}')`,
    monitor: "select setting from pg_settings where name = 'synchronous_commit'",
  };
  const clients = [];
  for (const [name, statement] of Object.entries(statements)) {
    const client = await world.connect({ application_name: name });
    await client.query(statement);
    clients.push(client);
  }
  const sessions = (
    await Promise.all(["one", "two"].map((member) => world.gate.sessions(member, AbortSignal.timeout(5000))))
  ).flat();
  assert.deepEqual(
    sessions.filter(({ isEarly }) => isEarly).map(({ application }) => application),
    ["caller"],
  );
  for (const client of clients) await client.end();
});
