/** With session continuity, what a statement can reach through functions decides whether it runs again, and whether its session continues. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { Client } from "pg";
import { until } from "../../../edge/parts/edges.ts";
import { FailoverWorld } from "../../../edge/parts/failover-world.ts";

const world = new FailoverWorld();
world.isBesidePrimary = true;

before(async () => {
  await world.start();
  await world.observer.query(`create extension dblink; set role app;
    create table notes (tag text); create table owners (pid int);
    create function send() returns int language plpgsql as $$ begin
      perform dblink_exec(format('host=127.0.0.1 dbname=postgres user=app password=secret port=%s', current_setting('port')),
        'insert into notes values (''sent'')');
      perform pg_sleep(600) where pg_walfile_name('0/1') < '00000003'; return 1; end $$;
    create function own() returns void language sql as 'insert into owners values (pg_backend_pid())';
    create function lead(int) returns boolean language sql as 'select pg_try_advisory_lock($1)';
    create function follow(int) returns boolean language sql as 'select pg_try_advisory_lock($1)';
    create function tidy() returns text language plpgsql as $$ begin execute 'close all'; deallocate all; return 'tidy'; end $$;
    reset role`);
});
after(() => world[Symbol.asyncDispose]());

/** The first value of the result, the SQLSTATE of an error, or `reset`. */
function send(client: Client, text: string, values?: unknown[]): Promise<string> {
  return client.query({ text, rowMode: "array", ...(values && { values }) }).then(
    ({ rows, command }) => String(rows[0]?.[0] ?? command),
    ({ code = "" }) => (/^\d/.test(code) ? code : "reset"),
  );
}

async function refusedReports(): Promise<number> {
  return Number(/sessions_asked_total\{[^}]*"stays"[^}]*\} (\d+)/.exec(await world.edge.metrics())?.[1] ?? 0);
}

test("CONTINUITY-16: a function that closes all portals and deallocates all statements fails no pipelined write", async () => {
  const client = await world.connect();
  for (let round = 0; round < 3; round++) {
    assert.equal(await send(client, "insert into notes values (tidy())"), "INSERT");
    assert.equal(await send(client, "insert into notes values (tidy() || $1)", [""]), "INSERT");
  }
  assert.equal(await send(client, "select count(*) from notes where tag = 'tidy'"), "6");
  await client.end();
});

test("STATEQUERY-4: a busy session closes if it holds the lock of a function that was renamed since", async () => {
  // From the next primary on, an autocommit write waits for its ticket, and so could run again.
  world.isBesidePrimary = false;
  const [leader, former] = [await world.connect(), await world.connect()];
  const ping = () => Promise.all([send(leader, "select 1"), send(former, "select 1")]);
  // The edge requests one report of every new session. These sessions are never idle for long enough to get another.
  const reported = /sessions_asked_total\{[^}]*"moves"[^}]*\} ([2-9]|\d\d)/;
  await until(
    async () => (await ping()) && reported.test(await world.edge.metrics()),
    "both are reported",
    60_000,
  );
  await send(leader, "select lead(1)");
  await send(former, "select follow(2), pg_advisory_unlock_all()");
  const refused = await refusedReports();
  const migration = await world.connect();
  await migration.query(
    "alter function lead(int) rename to lead_v2; alter function follow rename to follow_v2",
  );
  await migration.end();
  await until(
    async () => (await ping()) && refused < (await refusedReports()),
    "the gate finds the lock",
    60_000,
  );
  await ping();
  await world.failOver();
  await world.addStandby();
  assert.notEqual(await send(leader, "select 1"), "1");
  assert.equal(await send(former, "select 1"), "1");
  await former.end();
});

test("CONTINUITY-18: a statement in flight that has written through dblink does not run again", async () => {
  const [inBlock, autocommit] = [await world.connect(), await world.connect()];
  await inBlock.query("begin");
  const outcomes = [send(inBlock, "select send()"), send(autocommit, "insert into owners select send()")];
  await world.untilTrue("select count(*) = 2 from pg_stat_activity where wait_event = 'PgSleep'");
  await world.failOver();
  await world.addStandby();
  assert.deepEqual(await Promise.all(outcomes), ["reset", "reset"]);
  assert.equal(await send(world.observer, "select count(*) from notes where tag = 'sent'"), "2");
});

test("a busy session closes if it has stored its process ID, and continues if it has only read it", async () => {
  const statements = [
    "insert into owners values (pg_backend_pid())",
    "select own()",
    "select pg_backend_pid()",
  ];
  const clients = await Promise.all(statements.map(() => world.connect()));
  for (const [at, client] of clients.entries()) await client.query(statements[at] ?? "");
  await world.failOver();
  await world.addStandby();
  const outcomes = await Promise.all(clients.map((client) => send(client, "select 1")));
  assert.deepEqual(
    outcomes.map((outcome) => outcome === "1"),
    [false, false, true],
  );
  await clients[2]?.end();
});
