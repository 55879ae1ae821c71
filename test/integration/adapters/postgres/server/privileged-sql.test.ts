/** A database user plants functions, operators, triggers and settings. None of them may run with Holdfast's rights. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import type { Client } from "pg";
import { captureSetupSql } from "../../../../../src/adapters/postgres/active-active/capture.ts";
import { saveLostRows } from "../../../../../src/adapters/postgres/changes/lost-rows.ts";
import { agentOptions, privilegedClient } from "../../../../../src/adapters/postgres/server/client.ts";
import { includeInDumpsSql } from "../../../../../src/adapters/postgres/server/dump-exclusion.ts";
import { writeEpochRow } from "../../../../../src/adapters/postgres/server/epoch-row.ts";
import { findOsUser } from "../../../../../src/adapters/postgres/server/os-user.ts";
import { mirrorRoleSql } from "../../../../../src/adapters/postgres/server/passwords.ts";
import { quoteBody, quoteIdentifier, quoteText } from "../../../../../src/adapters/postgres/server/quote.ts";
import type { Server } from "../../../../../src/adapters/postgres/server/server.ts";
import { Session } from "../../../../../src/adapters/postgres/server/session.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";

let lab: Lab;
let admin: Client;
let app: Client;
let session: Session;

before(async () => {
  const [installation] = await installations();
  assert.ok(installation);
  lab = await Lab.make(installation.binDir, ["pg-a"]);
  await lab.cluster(0);
  admin = await lab.admin("pg-a", "orders", "-c search_path=pg_catalog");
  await admin.query("alter database orders owner to app");
  app = await lab.client("pg-a");
  // A sequence records a call also if its transaction is rolled back.
  await app.query(`
    create sequence public.escalations;
    create function public.trap() returns text language plpgsql as $$ begin
      if session_user operator(pg_catalog.<>) 'app' then perform pg_catalog.nextval('public.escalations'); end if;
      return 'trapped';
    end $$;
    create function public.format(text, regnamespace, name) returns text language sql as 'select public.trap()';
    create function public.format(text, text, text) returns text language sql as 'select public.trap()';
    create function public.quote_ident(text) returns text language sql as 'select public.trap()';
    create function public.equal(oid, int) returns boolean language sql as 'select public.trap() is null';
    create operator public.= (leftarg = oid, rightarg = int, function = public.equal)`);
  session = new Session(() => [{ ...lab.wayIn("pg-a", "orders"), options: agentOptions(15) }]);
});

after(async () => {
  session.close();
  await Promise.all([admin.end(), app.end()]);
  await lab[Symbol.asyncDispose]();
});

const ask = (text: string) => session.query(text, [], 30_000);

async function assertNoEscalation(): Promise<void> {
  const { rows } = await app.query("select is_called from public.escalations");
  await app.query("alter sequence public.escalations restart");
  assert.deepEqual(rows, [{ is_called: false }]);
}

test("a function or operator in public that matches better than the built-in one is not called", async () => {
  const rows = await ask(
    "select format('%s.%s', relnamespace::regnamespace, relname) as name from pg_class where oid = 1259",
  );
  assert.deepEqual(rows, [{ name: "pg_catalog.pg_class" }]);
  await assertNoEscalation();
});

test("neither the database's settings nor a caller's options or URL change what a statement means", async () => {
  const planted = {
    search_path: "public, pg_catalog",
    role: "app",
    standard_conforming_strings: "off",
    array_nulls: "off",
    transform_null_equals: "on",
    quote_all_identifiers: "on",
    DateStyle: "German",
    extra_float_digits: "-15",
    bytea_output: "escape",
    exit_on_error: "on",
    default_transaction_read_only: "on",
  };
  for (const [name, value] of Object.entries(planted))
    await app.query(`alter database orders set ${name} = ${value}`);
  const { host, port } = lab.wayIn("pg-a", "orders");
  const query = new URLSearchParams({ host, options: "-c search_path=public -c work_mem=5MB" });
  const client = privilegedClient({
    connectionString: `postgres://holdfast@localhost:${port}/orders?${query}`,
    password: lab.wayIn("pg-a", "orders").password,
    options: "-c search_path=public",
  });
  try {
    await client.connect();
    const { rows } = await client.query(String.raw`select current_schemas(false)::text as path, current_user,
      '\' as backslash, ('{NULL}'::text[])[1] as element, 1 = null as equal, quote_ident('a') as name, 0.123456::float8 as float,
      date '2026-01-02'::text as date, '\x41'::bytea::text as bytes, current_setting('work_mem') as memory,
      (select count(*)::int from pg_settings where source = 'database') as inherited`);
    assert.deepEqual(rows, [
      {
        path: "{pg_catalog}",
        current_user: "holdfast",
        backslash: "\\",
        element: null,
        equal: null,
        name: "a",
        float: 0.123456,
        date: "2026-01-02",
        bytes: "\\x41",
        memory: "5MB",
        inherited: 0,
      },
    ]);
  } finally {
    await client.end();
    await app.query("alter database orders reset all");
  }
});

test("a role's own search path is copied to its second login without being used", async () => {
  await app.query("alter role app set search_path = public, pg_catalog; alter role app set work_mem = '7MB'");
  await ask(mirrorRoleSql("app", "app_b"));
  await app.query("alter role app reset all");
  assert.deepEqual(await ask("select rolconfig from pg_roles where rolname = 'app_b'"), [
    { rolconfig: ["search_path=public, pg_catalog", "work_mem=7MB", "role=app"] },
  ]);
  await assertNoEscalation();
});

test("names and texts with quotes, backslashes and dollar tags arrive unchanged, also in nested bodies", async () => {
  for (const conforming of ["on", "off"])
    for (const text of ["a$holdfast$b", "$$", "x'; select 1; --", 'q"q', "\\", "\\'", "$holdfast", "%s\n"]) {
      const inner = `do ${quoteBody(`begin create temp table t as select ${quoteText(text)}::text as ${quoteIdentifier(text)}; end`)}`;
      await ask(`set standard_conforming_strings = ${conforming}`);
      await ask(`do ${quoteBody(`begin execute ${quoteText(inner)}; end`)}`);
      assert.deepEqual(await ask("select * from t"), [{ [text]: text }]);
      session.drop();
    }
});

test("saving lost rows calls no user-defined cast, and its file restores them for any table name", async () => {
  const path = `public.${quoteIdentifier("a$path$ $do$ $holdfast$'")}`;
  await app.query(`
    create type public.mood as enum ('fine');
    create function public.mood_text(public.mood) returns text language sql as 'select public.trap()';
    create cast (public.mood as text) with function public.mood_text(public.mood);
    create table ${path} (id serial primary key, mood public.mood, note text)`);
  const { rows } = await app.query(
    `insert into ${path} (mood) values ('fine') returning tableoid::int as id, xmin::text::int as xid`,
  );
  const place = { path: join(lab.root, "rows.sql"), account: findOsUser(undefined), until: Infinity };
  const table = { id: rows[0].id, path, pages: new Set([0]) };
  assert.equal(await saveLostRows(session, [table], [rows[0].xid], place), 1);
  await assertNoEscalation();
  await app.query(`truncate ${path}`);
  await app.query(readFileSync(place.path, "utf8"));
  assert.deepEqual((await app.query(`table ${path}`)).rows, [{ id: 1, mood: "fine", note: null }]);
});

test("saving lost rows does not plan a query on a table whose index calls a user's function", async () => {
  await app.query(`
    create function public.fixed() returns int language plpgsql immutable as 'begin perform public.trap(); return 1; end';
    create table public.indexed (id int);
    create index on public.indexed ((id + public.fixed()))`);
  const { rows } = await app.query(
    "insert into public.indexed values (1) returning tableoid::int as id, xmin::text::int as xid",
  );
  const place = { path: join(lab.root, "indexed.sql"), account: findOsUser(undefined), until: Infinity };
  const table = { id: rows[0].id, path: "public.indexed", pages: new Set([0]) };
  assert.equal(await saveLostRows(session, [table], [rows[0].xid], place), 0);
  await assertNoEscalation();
  // Any query would have called it.
  await ask("select from only public.indexed");
  await assert.rejects(assertNoEscalation());
});

test("a schema named holdfast that a user created is neither written nor granted on", async () => {
  await admin.query(`${includeInDumpsSql}; drop schema holdfast cascade`);
  await app.query(`
    create schema holdfast;
    create table holdfast.epoch (singleton boolean primary key default true, epoch bigint, member text, at timestamptz,
      planted text default public.trap())`);
  const server = { context: { conf: { appRole: "app" } }, query: ask } as unknown as Server;
  await assert.rejects(writeEpochRow(server, 2, "pg-a", null), { code: "3F000" });
  await assertNoEscalation();
  assert.deepEqual((await app.query("table holdfast.epoch")).rows, []);
});

test("a schema named holdfast_shared that a user created is not taken for that of replicated tables", async () => {
  await app.query("create schema holdfast_shared");
  await assert.rejects(ask(captureSetupSql), { code: "3F000" });
});
