/** The gate's catalog analysis: which side effects each name in a statement can cause, on a real PostgreSQL. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type IdentifiersByEffect, insertInto } from "../../../../src/edge/sql/catalog/call-graph.ts";
import { readCatalog } from "../../../../src/edge/sql/catalog/catalog.ts";
import { CatalogCache } from "../../../../src/edge/sql/catalog/catalog-cache.ts";
import { InternalQuery } from "../../../../src/edge/sql/protocol/internal-query.ts";
import { anyStatement } from "../../../../src/edge/sql/text/effects.ts";
import { clientOf, startPostgres } from "../../../edge/parts/postgres.ts";

const define = (name: string, body: string, result = "void") =>
  `create function ${name}() returns ${result} language plpgsql as $$ begin ${body}; end $$;`;
const schema = `
  create table plain (id serial, n int); create policy own on plain using (n::text = current_setting('app.n'));
  create unlogged table staging (n int); create policy own on staging using (n > 0);
  create view staged as table staging;
  create table parent (n int) partition by list (n); create unlogged table child partition of parent default;
  create unlogged sequence counter; create table numbered (n int default nextval('counter'));
  create function atomic_read() returns bigint return (select count(*) from staging);
  create function atomic_write() returns void begin atomic delete from plain; end;
  ${define("next_number", "perform nextval('public.counter')")}
  ${define("stage", "delete from staging; return new", "trigger")}
  create table updated (n int); create trigger stage after update on updated execute function stage();
  create table inserted (n int); create trigger stage after insert on inserted execute function stage();
  ${define("add_row", "insert into inserted values (1)")}
  ${define("next_of", "perform nextval('count' || 'er')")}
  ${define("pivot", "perform crosstab('table staging')")}
  ${define("log", "execute format('insert into %I default values', tg_argv[0])", "trigger")}
  create table audited (); create trigger log after update on audited execute function log('staging');
  ${define("peek", "perform 1 from plain")}
  create view electing as select pg_try_advisory_xact_lock(1);
  create view pinning as select pg_advisory_lock(1)::text;
  ${define("hasty", "set local synchronous_commit = off")}
  ${define("subscribe", "if true then listen news; end if")}
  ${define("scratch", "create temp table t ()")}
  create extension dblink;
  ${define("forward", "perform dblink_exec('', '')")}
  create view forwarding as select forward()::text;
  ${define("export", "copy plain to '/tmp/plain'")}
  create function evict() returns boolean return pg_terminate_backend(1);
  create table claims (pid int default pg_backend_pid());
  ${define("stamp", "new.pid := pg_backend_pid(); return new", "trigger")}
  create table stamped (pid int); create trigger stamp before insert on stamped for each row execute function stamp();
  create function own_id() returns int return pg_backend_pid();
  ${define("harmless", "/* listen; update */ perform set_config('app.n', 'delete; set a.b = 1', true)")}`;

const expected: Partial<Record<keyof IdentifiersByEffect, readonly string[]>> = {
  usesUnlogged: [
    "staged",
    "parent",
    "numbered",
    "atomic_read",
    "next_number",
    "updated",
    "add_row",
    "next_of",
    "pivot",
    "audited",
  ],
  readsTable: ["peek", "atomic_read"],
  modifies: ["atomic_write", "add_row", "lo_unlink"],
  locks: [`${insertInto}inserted`, "add_row", "atomic_write"],
  takesAdvisoryLock: ["electing"],
  changesSession: ["pinning", "hasty", "subscribe", "scratch"],
  commitsAsynchronously: ["hasty"],
  usesProcessId: ["claims", "stamped", "own_id"],
};

/** Connects a client that only the gate's queries use. */
async function connect(port: number) {
  const client = clientOf(port);
  await client.connect();
  const stream = client.connection.stream.removeAllListeners("data");
  const query = new InternalQuery({
    sendToServer: (bytes) => void stream.write(bytes),
    queueForClient: () => {},
  });
  stream.on("data", (chunk: Buffer) => query.receive(chunk));
  return { query, [Symbol.asyncDispose]: () => client.end() };
}

test("side effects are traced through views, partitions, defaults, triggers and functions, and harmless names have none", async () => {
  await using postgres = await startPostgres();
  const client = clientOf(postgres.port);
  await client.connect();
  await client.query(schema);
  await using gate = await connect(postgres.port);
  const { query } = gate;
  const effects = (await readCatalog(query, null))?.identifiersByEffect ?? assert.fail("a query failed");
  const unaffected = ["plain", `${insertInto}plain`, "harmless", "insert", anyStatement];
  for (const [effect, names] of Object.entries(expected))
    assert.deepEqual(
      [...names, ...unaffected].filter((name) => effects[effect as keyof IdentifiersByEffect].has(name)),
      names,
      effect,
    );
  assert.ok(!effects.locks.has(`${insertInto}updated`));
  assert.equal((await readCatalog(query, null))?.identifiersByEffect, effects, "the analysis is shared");

  const outside = ["forward", "forwarding", "export", "evict", "pivot", "pg_cancel_backend", "audited"];
  const inside = ["peek", "electing", "harmless", "pg_sleep", "lo_unlink", anyStatement];
  assert.deepEqual(
    [...outside, ...inside].filter((name) => effects.actsOutside.has(name)),
    outside,
  );

  await client.query(`create temp view own as select own_id(); create function pg_temp.f() returns int return own_id();
    create temp table own_claims (like claims including all, n int default own_id() check (n <> own_id()))`);
  const withTemporary = await readCatalog(query, null);
  assert.equal(withTemporary?.identifiersByEffect, effects, "temporary objects cause no new analysis");

  await client.query("create policy mine on stamped using (pid = pg_backend_pid())");
  assert.ok((await readCatalog(query, null))?.identifiersByEffect.usesProcessId.has(anyStatement));
  await client.end();
});

test("a large catalog is scanned again only after a change, also one that bypassed the gate", async () => {
  await using postgres = await startPostgres();
  const client = clientOf(postgres.port);
  await client.connect();
  const change = async (sql: string) =>
    void (await client.query(`${sql}; select pg_stat_force_next_flush()`));
  await change("create table carts (); update pg_class set reltuples = 200000 where relname = 'pg_class'");
  await using gate = await connect(postgres.port);
  const cache = new CatalogCache();
  const read = async () => (await cache.read(gate.query, "app")) ?? assert.fail("a query failed");
  await read();
  const scanned = await read();
  assert.equal(await read(), scanned);
  cache.invalidate();
  assert.notEqual(await read(), scanned);
  await change("alter table carts set unlogged");
  assert.ok((await read()).identifiersByEffect.usesUnlogged.has("carts"));
  await client.query(define("quiet", "set client_min_messages = error"));
  assert.ok((await read()).identifiersByEffect.hidesWarnings.has("quiet"));
  await client.end();
});
