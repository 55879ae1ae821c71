/** A hold at the short deadline frees no lock (GATE-7), and the successor grants none while the old lease lasts (GATE-8). */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import type { Client, QueryConfig } from "pg";
import { monotonicNow } from "../../../../src/host/monotonic.ts";
import { until } from "../../../edge/parts/edges.ts";
import { SqlWorld } from "../../../edge/parts/sql-world.ts";

const trigger = (name: string, body: string) =>
  `create function ${name}() returns trigger language plpgsql as $$ begin ${body}; return new; end $$`;

const world = new SqlWorld();
before(async () => {
  await world.start();
  await world.observer.query(`
    create role copier login replication password 'secret';
    set role app;
    create table jobs (id int); insert into jobs values (1);
    create function become_leader() returns bool language sql as $$ select pg_try_advisory_lock(7) $$;
    create function next_job() returns int language plpgsql as $$ begin return (select id from jobs for update skip locked); end $$;
    create function atomic_job() returns int begin atomic select id from jobs for key share; end;
    create function run_sql(sql text) returns void language plpgsql as $$ begin execute sql; end $$;
    create function is_leader(has_lock bool default pg_try_advisory_lock(7)) returns bool language sql as 'select has_lock';
    create view claimed as select id from jobs for share;
    create table accounts (id int primary key); create table teams (id int primary key, account int references accounts on delete cascade);
    create table seats (team int references teams on delete set null);
    ${trigger("lock_seat", "perform pg_advisory_xact_lock(8)")};
    create trigger locks before update on seats for each row execute function lock_seat();
    create table ruled (id int); create rule locks as on insert to ruled do also select pg_advisory_xact_lock(9);
    create table notes (id int primary key, at timestamptz); create table remarks (note int references notes on delete cascade);
    ${trigger("touch", "new.at := now()")};
    create trigger touch before insert or update on notes for each row execute function touch();
    reset role`);
});
after(() => world.end());

type Statement = string | QueryConfig;

async function run(client: Client, statements: readonly Statement[]): Promise<Client> {
  for (const statement of statements) await client.query(statement);
  return client;
}

const countLocks = async () =>
  (await world.observer.query("select from pg_locks where locktype = 'advisory'")).rowCount;

test("during a hold no session gets a response, and afterwards each continues with its locks", async () => {
  const sessions = [
    ["select pg_advisory_lock(7)"],
    ["begin", "select pg_advisory_xact_lock(8)"],
    ["select run_sql('select 1')", "begin", "select from jobs for update"],
  ];
  const clients = await Promise.all(
    sessions.map(async (statements) => run(await world.connect(), statements)),
  );
  await world.holdSoon();
  let responses = 0;
  const reads = clients.map((client) => client.query("select 1").then(() => responses++));
  for (let trips = 0; trips < 50; trips++) assert.equal(await countLocks(), 2);
  assert.equal(responses, 0);
  await world.cancel();
  await Promise.all(reads);
  assert.equal(await countLocks(), 2);
  await Promise.all(clients.map((client) => client.end()));
});

test("for an agent of 0.9.0, whose successor may grant locks at once, the gate closes its sessions at the hold", async () => {
  const client = await run(await world.connect(), ["select pg_advisory_lock(7)"]);
  client.on("error", () => undefined);
  await world.holdSoon({ byPreviousRelease: true });
  await until(async () => (await countLocks()) === 0, "the lock is free");
  await world.cancel();
});

const takeJob = { name: "take", text: "select id from jobs where id = $1 for update", values: [2] };

const waiting: readonly (readonly Statement[])[] = [
  ["select pg_try_advisory_lock(7)"],
  ["select pg_advisory_xact_lock_shared(6)"],
  ["select become_leader()"],
  ["begin", "select id from jobs for no key update skip locked", "commit"],
  ["begin", "lock table jobs in share mode", "commit"],
  ["update jobs set id = 1 where id = (select id from jobs FOR /* one */ UPDATE SKIP LOCKED)"],
  ["select is_leader()"],
  ["select next_job()"],
  ["select atomic_job()"],
  ["table claimed"],
  ["update seats set team = null"],
  ["delete from accounts"],
  ["insert into ruled values (1)"],
  ["select run_sql('select 1')"],
  ["do $$ begin lock jobs in row share mode; end $$"],
  [`select '${"x".repeat(300_000)}'`],
  [takeJob],
  ["prepare own as select from jobs for share", "execute own"],
  ["prepare own as select from jobs for share", "create temporary table taken as execute own"],
];

const passing: readonly (readonly Statement[])[] = [
  ["select * from jobs, seats, accounts"],
  ["begin", "insert into notes values (1)", "update notes set id = 2", "commit"],
  ["insert into notes values (3) on conflict (id) do update set at = now()", "delete from notes"],
  [{ name: "plain", text: "select 'for update', $1::text as lock", values: ["y".repeat(300_000)] }],
  ["prepare own as select from jobs for share", "listen news"],
];

test("at the successor, whatever may take a lock waits for the old lease, and nothing else does", async () => {
  // A pooled session that has prepared such a statement moves to the successor.
  const moved = await run(await world.connect(), [takeJob]);
  await world.drain();
  const locksAfter = monotonicNow() + 6000;
  await world.open(locksAfter);
  const finish = async (client: Client, statements: readonly Statement[]) => {
    await run(client, statements);
    return { hasWaited: locksAfter <= monotonicNow(), client };
  };
  const start = async (statements: readonly Statement[]) => finish(await world.connect(), statements);
  const copier = await world.connect({ user: "copier", database: "replication", replication: "true" });
  const [waited, passed] = await Promise.all([
    Promise.all(waiting.map(start)),
    Promise.all([...passing.map(start), finish(moved, ["select 1"]), finish(copier, ["IDENTIFY_SYSTEM"])]),
  ]);
  assert.deepEqual(
    waiting.filter((_, index) => !waited[index]?.hasWaited),
    [],
  );
  assert.deepEqual(
    passed.map(({ hasWaited }) => hasWaited),
    passed.map(() => false),
  );
  await Promise.all([...waited, ...passed].map(({ client }) => client.end()));
});
