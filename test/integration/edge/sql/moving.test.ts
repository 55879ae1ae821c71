/** Sessions move to another primary with all of their state, or not at all. One PostgreSQL behind two gates stands for two members. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Client } from "pg";
import { findOsUser } from "../../../../src/adapters/postgres/server/os-user.ts";
import { findBinaries } from "../../../../src/adapters/postgres/server/process/binaries.ts";
import { until } from "../../../edge/parts/edges.ts";
import { SqlWorld, sendCancel } from "../../../edge/parts/sql-world.ts";
import { isThorough } from "../../../thorough.ts";

const pidOf = async (client: Client): Promise<number> =>
  (await client.query("select pg_backend_pid() as pid")).rows[0].pid;

/** What a session runs, and a query whose result must be the same after the move. */
const restored: Readonly<Record<string, readonly [does: string, asks: string]>> = {
  "nothing at all": ["select 1", "select current_user::text as it"],
  "SET search_path": ["set search_path = shop, public", "select current_setting('search_path') as it"],
  "an empty search_path": ["set search_path = ''", "select current_setting('search_path') as it"],
  "SET ROLE": ["set role auditor", "select current_user::text as it"],
  "SET TIME ZONE": ["set time zone 'Asia/Tokyo'", "select current_setting('timezone') as it"],
  "SET TIME ZONE by hours": ["set time zone -7", "select now()::timestamptz(0)::text like '%-07' as it"],
  "SET DateStyle": ["set datestyle = 'German'", "select '2026-01-02'::date::text as it"],
  "SET statement_timeout": [
    "set statement_timeout = '90s'",
    "select current_setting('statement_timeout') as it",
  ],
  "SET SESSION CHARACTERISTICS": [
    "set session characteristics as transaction isolation level repeatable read",
    "select current_setting('transaction_isolation') as it",
  ],
  "SET client_encoding": [
    "set client_encoding = 'LATIN1'",
    "select current_setting('client_encoding') as it",
  ],
  "SET app.tenant": ["set app.tenant = '7'", "select current_setting('app.tenant', true) as it"],
  "a setting with a name in quotes": [
    `set app."Shop" = '7'`,
    "select current_setting('app.shop', true) as it",
  ],
  "a name that is quoted as a whole, beside a statement of unknown effect": [
    `set "app.quoted" = '7'; explain select 1`,
    "select current_setting('app.quoted', true) as it",
  ],
  "a setting by DO": [
    "do $$ begin execute 'set app.done = 7'; end $$",
    "select current_setting('app.done', true) as it",
  ],
  "a quoted name in a function": ["select enter_quoted()", "select current_setting('app.inner', true) as it"],
  "a setting by a view": ["table viewing", "select current_setting('app.viewed', true) as it"],
  "set_config('app.tenant')": [
    "select set_config('app.tenant', 'it''s \\ ours', false)",
    "select current_setting('app.tenant', true) as it",
  ],
  "app.tenant, set by a function": ["select enter(8)", "select current_setting('app.tenant', true) as it"],
  "app.tenant, set by a function of SQL's own body": [
    "select enter_too(9)",
    "select current_setting('app.place', true) as it",
  ],
  "row-level security by app.tenant": [
    "select enter(2)",
    "select string_agg(name, ',') as it from rows_of_tenants",
  ],
  PREPARE: ["prepare two(int) as select $1 * 2 as it", "execute two(21)"],
  "a standard that is not conforming": [
    "set standard_conforming_strings = off; set app.path = 'a\\\\b'",
    "select current_setting('app.path', true) as it",
  ],
  "a default that its database had when it began": [
    "select 1",
    "select current_setting('bytea_output') as it",
  ],
  "a default of its own that its database had": [
    "select 1",
    "select current_setting('app.house', true) as it",
  ],
  "a default that nobody had set when it began": [
    "select 1",
    "select current_setting('standard_conforming_strings') as it",
  ],
  "a temporary table that is gone": ["create temporary table t (n int); drop table t", "select 1 as it"],
};

const restoredSince17: typeof restored = {
  "SET transaction_timeout": [
    "set transaction_timeout = '90s'",
    "select current_setting('transaction_timeout') as it",
  ],
};

/** State that cannot be restored, so the session must close. */
const ends: Readonly<Record<string, string>> = {
  "a temporary table": "create temporary table t (n int)",
  "a temporary view": "create temporary view v as select 1 as n",
  "a temporary function": "create function pg_temp.f() returns int language sql as 'select 1'",
  "a temporary type": "create type pg_temp.mood as enum ('good')",
  "a cursor WITH HOLD": "begin; declare c cursor with hold for select generate_series(1, 9); commit",
  LISTEN: "listen news",
  "an advisory lock": "select pg_advisory_lock(7)",
  "a shared advisory lock of two keys": "select pg_advisory_lock_shared(7, 8)",
  "a setting whose name is put together": "select set_config('app.' || 'tenant', '7', false)",
  "a setting by dynamic SQL": "do $$ begin execute format('set %s = 7', 'app.tenant'); end $$",
  "a setting by dynamic SQL in a function that a view calls": "table entering",
  "a call of an extension that may keep state": "select dblink_get_connections()",
  "a stored process ID": "insert into owners values (pg_backend_pid())",
  "a process ID that a default has stored": "insert into claims default values",
  "a process ID that a view compares": "table own_rows",
  setseed: "select setseed(0.5)",
  "SET seed": "set seed = 0.3",
  "a temporary table that a function made": "select make_scratch()",
  "an advisory lock that a function took": "select take_lock()",
  "a cursor WITH HOLD of a statement of its own": "declare d cursor with hold for select 1",
  "PREPARE among other statements": "prepare three as select 3; select 1",
};

for (const major of isThorough ? [15, 18] : [15]) {
  const found = await findBinaries({ account: findOsUser(undefined), major }).catch(() => null);
  describe(`PostgreSQL ${major}`, { skip: found === null && `there is no PostgreSQL ${major} here` }, () => {
    const world = new SqlWorld();
    before(async () => {
      await world.start({ major });
      await world.observer.query(`
        create function enter(int) returns void language plpgsql as $$
          begin perform set_config('app.tenant', $1::text, false); end $$;
        create function enter_too(int) returns text language sql
          begin atomic select set_config('app.place', $1::text, false); end;
        create extension dblink;
        create function enter_quoted() returns void language plpgsql as $$ begin set "app.inner" = 7; end $$;
        create function run(text) returns int language plpgsql as $$ begin execute $1; return 1; end $$;
        create view entering as select run('set app.hidden = 7');
        create view viewing as select set_config('app.viewed', '7', false);
        grant select on entering, viewing to app;
        create function make_scratch() returns void language plpgsql as $$
          begin create temporary table scratch (n int); end $$;
        create function take_lock() returns void language sql as 'select pg_advisory_lock(9)';
        create table owners (pid int); create table claims (pid int default pg_backend_pid());
        create view own_rows as select from owners where pid = pg_backend_pid();
        grant all on owners, claims, own_rows to app;
        create table rows_of_tenants (tenant int, name text);
        create function renumber() returns void language sql as
          'update rows_of_tenants set -- all of them
             tenant = tenant + 1';
        insert into rows_of_tenants values (1, 'first'), (2, 'second'), (2, 'third');
        alter table rows_of_tenants enable row level security;
        create policy own on rows_of_tenants using (tenant = current_setting('app.tenant', true)::int);
        grant select on rows_of_tenants to app;`);
    });
    after(() => world.end());

    test("sessions continue at the next primary with all of their state", async () => {
      await world.observer.query(
        "alter database postgres set bytea_output = 'escape'; alter database postgres set app.house = 'first'",
      );
      const cases = await Promise.all(
        Object.entries({ ...restored, ...(17 <= major && restoredSince17) }).map(
          async ([what, [does, asks]]) => {
            const client = await world.connect();
            await client.query(does);
            const expected = (await client.query(asks)).rows;
            return { what, client, asks, expected, pid: await pidOf(client) };
          },
        ),
      );
      await world.observer.query(`
        alter database postgres reset bytea_output; alter database postgres set app.house = 'second';
        alter database postgres set standard_conforming_strings = off;
        alter role app set log_min_duration_statement = 0`);
      await world.change();
      for (const { what, client, asks, expected, pid } of cases) {
        assert.deepEqual((await client.query(asks)).rows, expected, what);
        assert.notEqual(await pidOf(client), pid, what);
      }
      // A second move: the restored state must move too.
      await world.change();
      for (const { what, client, asks, expected } of cases) {
        assert.deepEqual((await client.query(asks)).rows, expected, what);
        await client.end();
      }
      await world.observer.query("alter database postgres reset all; alter role app reset all");
    });

    test("after a switchover, a session is closed only if it asks for a lastval() or currval() from before it", async () => {
      await world.observer.query(`
        create table bills (id serial, n int); grant all on bills, bills_id_seq to app;
        create function next_bill() returns bigint language sql as $$ select nextval('bills_id_seq') $$;
        create function last_bill() returns bigint language sql as $$ select currval('bills_id_seq') $$`);
      const asks: Readonly<Record<string, readonly string[]>> = {
        "lastval()": ["select lastval()"],
        "currval() in a function": ["select last_bill()"],
        "currval() in a transaction": [
          "begin",
          "insert into bills (n) select 2 where false",
          "select last_bill()",
        ],
      };
      const clients = await Promise.all(
        Object.keys(asks).map(async () => {
          const client = await world.connect();
          await client.query("insert into bills (n) values (1); select next_bill(), last_bill()");
          return client;
        }),
      );
      const goesOn = await world.connect();
      await goesOn.query("insert into bills (n) values (1); select lastval()");
      await world.change();
      for (const [at, [what, statements]] of Object.entries(asks).entries()) {
        const client = clients[at] ?? assert.fail();
        const last = statements.at(-1) ?? "";
        for (const sql of statements.slice(0, -1)) await client.query(sql);
        await assert.rejects(client.query(last), { code: "57P03" }, what);
      }
      const { rows } = await goesOn.query("insert into bills (n) values (3) returning id");
      assert.equal((await goesOn.query("select lastval()::int as id")).rows[0].id, rows[0].id);
      await goesOn.end();
      const fresh = await world.connect();
      await assert.rejects(fresh.query("select lastval()"), { code: "55000" }, "there has never been one");
      await fresh.end();
      await world.observer.query("drop table bills cascade; drop function next_bill, last_bill");
    });

    test("pg_stat_activity shows the client's last statement after a state query", async () => {
      const client = await world.connect();
      await client.query("select 'mine' as last");
      const pid = await pidOf(client);
      const before = await world.countAsked();
      await client.query("select 'mine' as last");
      await until(async () => before < (await world.countAsked()), "it has reported its state", 20_000);
      const { rows } = await world.observer.query("select query from pg_stat_activity where pid = $1", [pid]);
      assert.deepEqual(rows, [{ query: "select 'mine' as last" }]);
      await client.end();
    });

    test("PROOFSQL-1: a session that hides warnings can write and read through the gate", async () => {
      const client = await world.connect({ options: "-c client_min_messages=error" });
      await client.query("create table proven (n int); drop table proven");
      assert.deepEqual((await client.query("select 1 as it")).rows, [{ it: 1 }]);
      await client.end();
    });

    test("a session is closed if it has called a function that seeds its random numbers", async () => {
      const client = await world.connect();
      await client.query("create function seed() returns void language sql as 'select setseed(0.5)'");
      const other = await world.connect();
      await other.query("select seed()");
      const ended = new Promise<Error & { code?: string }>((resolve) => other.on("error", resolve));
      await world.change();
      assert.equal((await ended).code, "57P03");
      await world.observer.query("drop function seed");
    });

    test("sessions log in at the next primary before the switchover, and send no statement there yet", async () => {
      const clients = await Promise.all(Array.from({ length: 5 }, () => world.connect()));
      const pids = async (): Promise<readonly number[]> =>
        (await world.observer.query("select pid from pg_stat_activity where usename = 'app'")).rows.map(
          ({ pid }) => pid,
        );
      const present = await Promise.all(clients.map(pidOf));
      const before = await pids();
      await world.prepare();
      let early: readonly number[] = [];
      await until(async () => {
        early = (await pids()).filter((pid) => !before.includes(pid));
        return early.length === clients.length;
      }, "each has another session");
      assert.deepEqual(await Promise.all(clients.map(pidOf)), present, "they continue where they are");
      await world.drain();
      await world.open();
      for (const client of clients) {
        assert.ok(early.includes(await pidOf(client)), "in the session that waited for it");
        await client.end();
      }
    });

    test("sessions continue at the same primary when a switchover is cancelled", async () => {
      const clients = await Promise.all(Array.from({ length: 5 }, () => world.connect()));
      await world.prepare();
      await world.drain(false);
      const answers = clients.map((client) => client.query("select 1 as it"));
      await world.cancel();
      for (const { rows } of await Promise.all(answers)) assert.deepEqual(rows, [{ it: 1 }]);
      await Promise.all(clients.map((client) => client.end()));
    });

    test("a session whose state cannot be restored is closed with 57P03", async () => {
      const cases = await Promise.all(
        Object.entries(ends).map(async ([what, does]) => {
          const client = await world.connect();
          const errors: (Error & { code?: string })[] = [];
          client.on("error", (error) => errors.push(error));
          await client.query(does);
          return { what, client, errors };
        }),
      );
      await world.change();
      for (const { what, client, errors } of cases) {
        await until(() => errors.length > 0, `the session with ${what} ends`);
        assert.equal(errors[0]?.code, "57P03", what);
        await client.end().catch(() => undefined);
      }
    });

    test("a driver's prepared statement is restored", async () => {
      const client = await world.connect();
      const named = { name: "add", text: "select $1::int + $2::int as sum" };
      assert.equal((await client.query({ ...named, values: [1, 2] })).rows[0].sum, 3);
      await world.change();
      // node-postgres sends only Bind, because it remembers that it has prepared the statement.
      assert.equal((await client.query({ ...named, values: [3, 4] })).rows[0].sum, 7);
      await client.end();
    });

    test("a session continues although the table of one of its prepared statements was dropped", async () => {
      await world.observer.query("create table gone (n int); grant all on gone to app");
      const client = await world.connect();
      const [stale, kept] = [
        { name: "stale", text: "select n from gone" },
        { name: "kept", text: "select 7 as it" },
      ];
      await client.query("prepare old as select n from gone");
      for (const statement of [stale, kept, { text: "select n from gone where n = $1", values: [1] }])
        await client.query(statement);
      await world.observer.query("drop table gone");
      await world.change();
      assert.deepEqual((await client.query(kept)).rows, [{ it: 7 }]);
      await assert.rejects(client.query(stale));
      assert.deepEqual((await client.query("select 1 as it")).rows, [{ it: 1 }]);
      await client.end();
    });

    test("with holdfast.listen=again, a moved session receives later notifications", async () => {
      const client = await world.connect({ options: "-c holdfast.listen=again" });
      const received: string[] = [];
      client.on("notification", ({ channel, payload = "" }) => received.push(`${channel}: ${payload}`));
      await client.query('listen news; listen "Other ""news"""');
      await world.change();
      assert.equal(
        (await client.query("select count(*)::int as n from pg_listening_channels()")).rows[0].n,
        2,
      );
      await world.observer.query(`notify news, 'first'; notify "Other ""news""", 'second'`);
      await until(() => received.length === 2, "both arrive");
      assert.deepEqual(received, ["news: first", 'Other "news": second']);
      await client.end();
    });

    test("statements that arrive while there is no primary wait, and run once", async () => {
      await world.observer.query("create table if not exists marks (n int); grant all on marks to app");
      const clients = await Promise.all(Array.from({ length: 10 }, () => world.connect()));
      await world.drain();
      const waiting = clients.map((client, n) => client.query("insert into marks values ($1)", [n]));
      await new Promise((resolve) => setTimeout(resolve, 300));
      await world.open();
      await Promise.all(waiting);
      const { rows } = await world.observer.query("select count(*)::int as n from marks");
      assert.equal(rows[0].n, 10);
      await world.observer.query("drop table marks");
      await Promise.all(clients.map((client) => client.end()));
    });

    test("a statement that is cancelled while there is no primary is not executed, and the session continues", async () => {
      await world.observer.query("create table cancelled (n int); grant all on cancelled to app");
      const client = await world.connect();
      await client.query("select 1");
      await world.drain();
      for (const values of [undefined, [2]]) {
        const error = client
          .query(`insert into cancelled values (${values ? "$1" : 1})`, values)
          .catch(({ code }) => code);
        // Cancel only once, because in PostgreSQL too a late request can hit the next statement.
        await new Promise(setImmediate);
        await sendCancel(world, client);
        assert.equal(await error, "57014");
      }
      const after = client.query("insert into cancelled values (3)");
      await world.open();
      await after;
      assert.deepEqual((await client.query("select n from cancelled")).rows, [{ n: 3 }]);
      await client.end();
      await world.observer.query("drop table cancelled");
    });

    test("a cancel request reaches a session that has moved", async () => {
      const client = await world.connect();
      await world.change();
      const asleep = client.query("select pg_sleep(20)");
      const running =
        "select 1 from pg_stat_activity where query = 'select pg_sleep(20)' and state = 'active'";
      await until(async () => (await world.observer.query(running)).rows.length > 0, "it sleeps");
      await Promise.all([
        sendCancel(world, client),
        assert.rejects(asleep, /canceling statement due to user request/),
      ]);
      await client.end();
    });

    test("after a password change a session is closed, because its login cannot be repeated", async () => {
      const client = await world.connect();
      const errors: (Error & { code?: string })[] = [];
      client.on("error", (error) => errors.push(error));
      await world.observer.query("alter role app password 'other'");
      await world.sendRoleKeys();
      await world.change();
      await until(() => errors.length > 0, "it ends");
      assert.equal(errors[0]?.code, "57P03");
      await world.observer.query("alter role app password 'secret'");
      await world.sendRoleKeys();
    });

    test("in a failover, sessions continue if their state is known, and others are closed", async () => {
      const connect = async (does: string) => {
        const client = await world.connect();
        const errors: Error[] = [];
        client.on("error", (error) => errors.push(error));
        await client.query(does);
        return { client, errors };
      };
      const before = await world.countAsked();
      const rests = await connect("set app.tenant = '5'");
      const listens = await connect("listen news");
      await until(
        async () => before + 2 <= (await world.countAsked()),
        "both have told what they hold",
        20_000,
      );
      const open = await connect("begin");
      const busy = await connect("select 1");
      const asleep = assert.rejects(busy.client.query("do 'begin perform pg_sleep(20); end'"));
      const running = "select 1 from pg_stat_activity where query like 'do %' and state = 'active'";
      await until(async () => (await world.observer.query(running)).rows.length > 0, "it sleeps");
      await world.open();
      await asleep;
      await until(() => listens.errors.length > 0, "it ends");
      assert.equal((await open.client.query("commit")).command, "COMMIT");
      await open.client.end();
      const { rows } = await rests.client.query("select current_setting('app.tenant', true) as it");
      assert.deepEqual(rows, [{ it: "5" }]);
      assert.deepEqual(rests.errors, []);
      await rests.client.end();
    });

    test("sessions that write all the time see no error in ten changes, and no row is lost or doubled", async () => {
      await world.observer.query("create table steps (who int, n int); grant all on steps to app");
      let isOver = false;
      const clients = await Promise.all(
        Array.from({ length: 20 }, () => world.connect({ query_timeout: 20_000 })),
      );
      const write = async (client: Client, who: number): Promise<number> => {
        let n = 0;
        while (!isOver) {
          await client.query("begin");
          await client.query("insert into steps values ($1, $2)", [who, n]);
          await client.query("commit");
          n++;
        }
        await client.end();
        return n;
      };
      const writers = clients.map(write);
      for (let change = 0; change < 10; change++) {
        await new Promise((resolve) => setTimeout(resolve, 100));
        await world.change();
      }
      isOver = true;
      const done = await Promise.all(writers);
      const { rows } = await world.observer.query(
        "select count(*)::int as n, count(distinct (who, n))::int as different from steps",
      );
      const total = done.reduce((sum, n) => sum + n, 0);
      assert.deepEqual(rows, [{ n: total, different: total }]);
    });
  });
}
