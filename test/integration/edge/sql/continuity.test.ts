/** Busy SQL sessions in a real failover. All cases share one: each prepares its session before it, and is judged after it. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { after, before, describe, test } from "node:test";
import type { Client, QueryResult } from "pg";
import {
  bind,
  encodeMessage,
  execute,
  flush,
  parse,
  sync,
} from "../../../../src/edge/sql/continuity/wire.ts";
import { until } from "../../../edge/parts/edges.ts";
import { FailoverWorld } from "../../../edge/parts/failover-world.ts";
import { isThorough } from "../../../thorough.ts";

const world = new FailoverWorld();

/** The first value of the last result, or else its command tag. For a failure, its SQLSTATE or `closed`. */
function outcomeOf(client: Client, text: string, values?: unknown[], name?: string): Promise<string> {
  return client.query({ text, rowMode: "array", ...(values && { values }), ...(name && { name }) }).then(
    (results) => {
      const last = [results].flat().at(-1) as QueryResult;
      return String(last.rows[0]?.[0] ?? last.command);
    },
    ({ code = "" }) => (/^\d/.test(code) && code !== "57P03" ? code : "closed"),
  );
}

type Sql = string | readonly [text: string, values: unknown[], name?: string];
const send = (client: Client, sql: Sql) =>
  typeof sql === "string" ? outcomeOf(client, sql) : outcomeOf(client, ...sql);

/** Sends raw messages, bypassing the driver, and waits for ReadyForQuery. */
async function sendRaw({ connection }: Client, messages: string): Promise<void> {
  const types = ["parseComplete", "commandComplete", "copyInResponse", "errorMessage"];
  const listeners = types.map((type) => connection.listeners(type));
  for (const type of types) connection.removeAllListeners(type);
  const ready = once(connection, "readyForQuery", { signal: AbortSignal.timeout(60_000) });
  connection.stream.write(messages, "latin1");
  await ready;
  for (const [at, type] of types.entries())
    for (const listener of listeners[at] ?? []) connection.on(type, listener as () => void);
}

interface Case {
  /** Completed before the failover. */
  readonly before?: readonly (Sql | { readonly raw: string })[];
  /** In flight: `replicated` and `lost` wait for the standby in their commit, `blocked` waits for a lock. */
  readonly inFlight?: readonly [how: "replicated" | "lost" | "blocked", sql: Sql, outcome: string | RegExp];
  /** The edge closes the connection in the end, without a further request. */
  readonly isClosedWhileIdle?: true;
  /** The first of these is sent while there is no primary, unless a statement is in flight. */
  readonly after?: readonly (readonly [sql: Sql, outcome: string])[];
  /** Rows of `notes` with this tag, in the end. */
  readonly rows?: readonly [tag: string, count: number];
}

const note = (tag: string) => `insert into notes (tag) values ('${tag}')`;
const isUsable = ["select 1", "1"] as const;
const isClosed = ["select 1", "closed"] as const;
const prepared: Sql = ["select $1::int + 1", [1], "plus one"];

/** Each case has a table of its own, whose first ID is 7. */
const sequenced = ["plain", "named", "kept", "lost", "block", "open", "stale", "undone"];
const row = (table: string) => `insert into ids_${table} default values`;
const currval = (table: string): Sql => ["SELECT CURRVAL($1)", [`ids_${table}_id_seq`], "current"];
const copy = parse("", "copy notes (tag) from stdin") + bind("", "") + execute("") + sync;

/** These use a role of their own, because the edge records sequence values only for a role that has asked for one. */
const sequenceCases: Readonly<Record<string, Case>> = {
  "lastval and currval return the ID of an insert before the failover": {
    before: [row("plain")],
    after: [
      ["SELECT LASTVAL()", "7"],
      [["select lastval()::int as id", [], "last"], "7"],
      ["select currval(pg_get_serial_sequence('ids_plain', 'id'));", "7"],
      [`${row("plain")}; select lastval() > 7`, "true"],
      ["select currval('ids_plain_id_seq') = lastval()", "true"],
    ],
  },
  "currval in a statement that was prepared before the failover": {
    before: [row("named"), currval("named"), [row("named"), [], "add"], "deallocate add"],
    after: [
      [currval("named"), "8"],
      [currval("plain"), "closed"],
    ],
  },
  "lastval after an insert whose commit reached the standby": {
    before: [note("earlier")],
    inFlight: ["replicated", [row("kept"), [], "add"], "INSERT"],
    after: [["select lastval()", "7"]],
  },
  "lastval after an insert that ran again is that of its row": {
    before: [row("lost")],
    inFlight: ["lost", row("lost"), "INSERT"],
    after: [
      ["select currval('ids_lost_id_seq')", "40"],
      ["select max(id) from ids_lost", "40"],
    ],
  },
  "lastval after a transaction block is that of its last insert": {
    before: ["begin", row("block"), row("block"), "commit"],
    after: [["select lastval()", "8"]],
  },
  "a replay reads the same lastval": {
    before: [row("open"), "begin", "select lastval()"],
    after: [["commit", "COMMIT"]],
  },
  "lastval is never older than the last nextval": {
    before: [row("stale"), "select nextval('ids_stale_id_seq')"],
    after: [["select lastval()", "closed"]],
  },
  "lastval of a rolled-back insert is not kept": {
    before: [row("undone"), "begin", row("undone"), "rollback"],
    after: [["select lastval()", "closed"]],
  },
};

const lockCases = [
  "lock table mutexes in row share mode",
  "select from mutexes where id = 1 for no key update",
  "select from mutexes where id = 2 for share",
  "update mutexes set n = 1 where id = 3",
  "with gone as (delete from mutexes where id = 4) select 1",
  "insert into mutexes values (5) on conflict (id) do update set n = 1",
  "select acquire(6)",
  "table acquiring",
  "insert into counted values (8)",
].map((sql): [string, Case] => [
  `CONTINUITY-11: a transaction is not replayed after ${sql}`,
  { before: ["begin", sql], after: [["commit", "40001"], isUsable] },
]);

const snapshotCases = [
  ["begin", "insert into notes (tag) select 'copy' from counted"],
  ["begin", "select copy_rows()"],
  ["begin", "declare c cursor for table counted"],
  ["begin isolation level repeatable read", "table counted"],
  ["begin", "set transaction isolation level serializable", "table counted"],
  ["set default_transaction_isolation = 'repeatable read'", "begin", "table counted"],
].map((statements): [string, Case] => [
  `CONTINUITY-11: a replay does not replace the snapshot of ${statements.join("; ")}`,
  { before: statements, after: [["commit", "40001"], isUsable] },
]);

const cases: Readonly<Record<string, Case>> = {
  ...Object.fromEntries(lockCases),
  ...Object.fromEntries(snapshotCases),
  ...sequenceCases,
  "a lost commit in repeatable read is replayed": {
    before: ["begin isolation level repeatable read", note("repeatable")],
    inFlight: ["lost", "commit", "COMMIT"],
    rows: ["repeatable", 1],
  },
  "ROLLBACK AND CHAIN keeps the modes of a lost transaction": {
    before: ["begin isolation level serializable, not deferrable", "set transaction read only", "select 1"],
    after: [
      ["rollback and chain", "ROLLBACK"],
      ["show transaction_isolation", "serializable"],
      ["show transaction_read_only", "on"],
      ["show transaction_deferrable", "off"],
    ],
  },
  "a session closes if a named statement needs the search path of its lost transaction": {
    before: ["begin", "set local search_path = tenant", ["delete from stock", [], "clear"]],
    after: [isClosed],
  },
  "a session continues if only its unnamed statement needs that search path": {
    before: ["begin", "set local search_path = tenant", ["delete from stock where n = $1", [1]]],
    after: [["commit", "40001"], isUsable],
  },
  "a session that has called pg_trgm's set_limit() is closed": {
    before: ["begin", "select set_limit(0.9)"],
    after: [isClosed],
  },
  "a session continues right after a COPY in the extended protocol": {
    before: [
      "set app.a = 'copied'",
      { raw: copy + encodeMessage("d", "before\n") + encodeMessage("c") + sync },
    ],
    after: [["show app.a", "copied"]],
    rows: ["before", 1],
  },
  "a session continues right after a COPY that failed": {
    before: [{ raw: copy + encodeMessage("f", "given up\0") + sync }, "set app.a = 'failed'"],
    after: [["show app.a", "failed"]],
  },
  "a session continues right after a pipeline of 12 MB": {
    before: [
      { raw: (parse("", `set app.a = 'long' -- ${"x".repeat(200_000)}`) + bind("", "")).repeat(60) + sync },
      "set app.a = 'piped'",
    ],
    after: [["show app.a", "piped"]],
  },
  "a session that was just used keeps its settings and prepared statements": {
    before: [
      "set app.tenant = 6",
      "set search_path = shop, public",
      ["select set_config('app.tenant', $1, false)", ["7"]],
      prepared,
    ],
    after: [
      ["select current_setting('app.tenant') || current_setting('search_path')", "7shop, public"],
      [prepared, "2"],
    ],
  },
  "a setting counts only if its transaction committed": {
    before: [
      "begin",
      "set app.a = 'kept'",
      "commit",
      "begin; set app.a = 'undone'",
      "rollback",
      "set app.a = 'failed'; select 1 / 0",
    ],
    after: [["show app.a", "kept"]],
  },
  "a session continues right after its pool has reset it": {
    before: [
      "set app.pool = 'used'",
      "set session authorization default; reset all; close all; unlisten *; select pg_advisory_unlock_all(); discard sequences; discard temp",
      "begin",
    ],
    after: [["select current_setting('app.pool', true) is not distinct from 'used'", "false"]],
  },
  "a pool's reset in flight runs again": {
    inFlight: ["blocked", "table locked; select pg_advisory_unlock_all(); unlisten *; reset all", "RESET"],
  },
  "DEALLOCATE removes a statement of the extended protocol, before and after the failover": {
    before: [
      prepared,
      "deallocate all",
      ["select 1", [], "first"],
      ["select 2", [], "second"],
      "deallocate first",
    ],
    after: [
      ["select string_agg(name, ' ') from pg_prepared_statements", "second"],
      ["deallocate second", "DEALLOCATE"],
    ],
  },
  "DISCARD ALL in the extended protocol removes settings and statements": {
    before: ["set work_mem = '7MB'", prepared, ["discard all", [], "discard"]],
    after: [["select current_setting('work_mem') || count(*) from pg_prepared_statements", "4MB0"]],
  },
  "a session stays read-only, and keeps both parts of its DateStyle": {
    before: ["set default_transaction_read_only = on", "set datestyle = ymd", "set datestyle = sql"],
    after: [
      [note("read-only"), "25006"],
      ["show datestyle", "SQL, YMD"],
    ],
  },
  "a session with a session-level advisory lock is closed": {
    before: ["select pg_advisory_unlock_all()", "select pg_advisory_lock(8)"],
    after: [isClosed],
  },
  "a session that a function has changed is closed": {
    before: ["begin", "select enter(8)"],
    after: [isClosed],
  },
  "a session that a function behind a view has changed is closed": {
    before: ["begin", "table entering"],
    after: [isClosed],
  },
  "a session with a temporary table is closed": {
    before: ["begin", "create temp table t (n int)"],
    after: [isClosed],
  },
  "a session whose commits do not wait for the standby is closed": {
    before: ["begin", "set synchronous_commit = off"],
    after: [isClosed],
  },
  "a session that has named synchronous_commit in a parameter is closed": {
    before: [["select set_config($1, $2, true)", ["synchronous_commit", "off"]]],
    after: [isClosed],
  },
  "a read in flight runs again": { inFlight: ["blocked", "select count(*) from locked", "0"] },
  "a write that had not reached its commit runs again": {
    inFlight: [
      "blocked",
      "insert into notes (tag) select 'blocked' where not exists (table locked)",
      "INSERT",
    ],
    rows: ["blocked", 1],
  },
  "a lost commit whose ID another transaction has taken runs again": {
    inFlight: ["lost", note("lost"), "INSERT"],
    rows: ["lost", 1],
  },
  "a lost commit whose ID another transaction has taken runs again, in the extended protocol": {
    inFlight: [
      "lost",
      ["insert into notes (tag) values ($1) returning tag", ["lost too"], "add"],
      "lost too",
    ],
    after: [[["insert into notes (tag) values ($1) returning tag", ["next"], "add"], "next"]],
    rows: ["lost too", 1],
  },
  "a transaction whose client has seen a generated id gets 40001, and its retry succeeds": {
    before: ["begin", `${note("id")} returning id`, prepared],
    after: [
      ["commit", "40001"],
      [prepared, "2"],
      [note("id"), "INSERT"],
    ],
    rows: ["id", 1],
  },
  "after 40001 a transaction stays failed until it is rolled back": {
    before: ["begin", "select now()::text"],
    after: [[["select $1::int", [1]], "40001"], ["select 1", "40001"], ["rollback", "ROLLBACK"], isUsable],
  },
  "CONTINUITY-10: the COMMIT of a lost transaction fails, whichever errors the driver has ignored": {
    before: ["begin", `${note("ignored")} returning id`, prepared, "savepoint a"],
    after: [
      ['deallocate "plus one"', "40001"],
      ["rollback to a", "40001"],
      ["commit and chain", "40001"],
      ["prepare transaction 'a'", "40001"],
      [`commit; ${note("ignored")}`, "40001"],
      isUsable,
    ],
    rows: ["ignored", 0],
  },
  "CONTINUITY-10: the COMMIT of a lost transaction fails in the extended protocol too": {
    before: ["begin", "select now()::text"],
    after: [[prepared, "40001"], [["end", [], "end"], "40001"], isUsable],
  },
  "CONTINUITY-11: an insert is replayed if its triggers only insert": {
    before: ["begin", "insert into audited values (1)"],
    after: [["commit", "COMMIT"]],
    rows: ["audit", 1],
  },
  "CONTINUITY-11: a read of a table whose trigger locks is replayed": {
    before: ["begin", "table counted"],
    after: [["commit", "COMMIT"]],
  },
  "CONTINUITY-11: a lock that the client still waits for is requested again": {
    before: ["begin"],
    inFlight: ["blocked", "delete from locked", "DELETE"],
  },
  "CONTINUITY-11: an autocommit update whose commit was lost runs again": {
    inFlight: ["lost", "update mutexes set n = n + 1 where id = 10 returning n", "1"],
  },
  "CONTINUITY-11: a block with an update whose commit was lost gets 40001": {
    before: ["begin", "update mutexes set n = 1 where id = 11"],
    inFlight: ["lost", "commit", "40001"],
  },
  "a ROLLBACK of a transaction that cannot be replayed succeeds": {
    before: ["begin", "select now()::text"],
    after: [["rollback", "ROLLBACK"], isUsable],
  },
  "a transaction whose COMMIT was lost commits once, although its earlier WAL reached the standby": {
    before: ["begin", note("ticket")],
    inFlight: ["lost", "commit", "COMMIT"],
    rows: ["ticket", 1],
  },
  "a COMMIT that reached the standby is confirmed, with its settings and statements": {
    before: ["begin", `${note("kept")} returning id`, "set app.b = 'set'", prepared],
    inFlight: ["replicated", "commit", "COMMIT"],
    after: [
      ["show app.b", "set"],
      [prepared, "2"],
    ],
    rows: ["kept", 1],
  },
  "a COMMIT after a function that writes is resolved": {
    before: ["begin", "select claim('in block')"],
    inFlight: ["replicated", ["commit", [], "commit"], "COMMIT"],
    rows: ["in block", 1],
  },
  "a transaction that only notifies is not replayed if its COMMIT was in flight, and its session closes": {
    before: ["begin", "select pg_notify('news', '')"],
    inFlight: ["blocked", "table locked; commit", "closed"],
  },
  "a read-only transaction is replayed": {
    before: ["begin read only", "select abs(-1)"],
    after: [
      ["show transaction_read_only", "on"],
      ["commit", "COMMIT"],
    ],
  },
  "the client of an autocommit write that reached the standby gets its result": {
    inFlight: [
      "replicated",
      `${note("answer")} returning tag || ' ' || pg_walfile_name('0/1')`,
      /^answer 00000001/,
    ],
    rows: ["answer", 1],
  },
  "an autocommit write that reached the standby runs once, even if its result is too long to buffer": {
    inFlight: [
      "replicated",
      "insert into notes (tag) select 'many' from generate_series(1, 3000) returning tag, repeat('x', 100)",
      "many",
    ],
    rows: ["many", 3000],
  },
  "a procedure that commits in parts is not repeated": {
    inFlight: ["replicated", "call in_parts()", "closed"],
    rows: ["part", 1],
  },
  "a SELECT that writes is not repeated": {
    inFlight: ["replicated", "select claim('once')", "closed"],
    rows: ["once", 1],
  },
  "a SELECT that writes through a view is not repeated": {
    inFlight: ["replicated", "table claiming", "closed"],
    rows: ["view", 1],
  },
  "a transaction with an advisory lock is not replayed": {
    before: ["begin", "select 1 from pg_advisory_xact_lock(7)"],
    inFlight: ["blocked", "table locked", "40001"],
  },
  "CONTINUITY-15: the idle holder of an advisory lock is closed": {
    before: ["begin", "select pg_try_advisory_xact_lock(15)"],
    isClosedWhileIdle: true,
  },
  "CONTINUITY-15: the idle holder of a row lock is closed": {
    before: ["begin", "select acquire(15)"],
    isClosedWhileIdle: true,
  },
  "CONTINUITY-15: the pings of a lost transaction fail, and it is closed without a rollback": {
    before: ["begin", "select acquire(16)"],
    after: [
      [";", "40001"],
      [["", [], "ping"], "40001"],
    ],
    isClosedWhileIdle: true,
  },
  "SESSION-10: a session that has filled an unlogged table is closed": {
    before: ["insert into scratch values (2)"],
    isClosedWhileIdle: true,
  },
  "SESSION-10: a session is closed before it reads an unlogged table that another has filled": {
    after: [isUsable, ["table scratch_view", "closed"]],
  },
  "an open transaction is replayed, with its savepoints and errors": {
    before: [
      "begin isolation level read uncommitted",
      note("open"),
      "savepoint a",
      note("open"),
      "select 1 / 0",
      "rollback to a",
    ],
    after: [
      ["show transaction_isolation", "read uncommitted"],
      ["commit", "COMMIT"],
    ],
    rows: ["open", 1],
  },
  "a replay never reaches a COMMIT that an error had skipped": {
    before: ["begin", note("skipped"), "select 1 / (pg_walfile_name('0/1') > '00000002')::int; commit"],
    after: [["rollback", "ROLLBACK"]],
    rows: ["skipped", 0],
  },
  "a partly delivered result continues after the failover": {
    inFlight: [
      "blocked",
      "select repeat('x', 1000) from generate_series(1, 100); select count(*) from locked",
      "0",
    ],
  },
  "a multi-statement query that writes and commits is not repeated": {
    inFlight: ["replicated", `begin; ${note("text")}; commit`, "closed"],
    rows: ["text", 1],
  },
  "a transaction that used an unlogged table is closed": {
    before: ["begin", "insert into scratch values (1)"],
    after: [isClosed],
  },
  "a transaction of more than 1 MiB gets 40001": {
    before: ["begin", ...Array.from({ length: 6 }, (): Sql => ["select length($1)", ["x".repeat(200_000)]])],
    after: [["commit", "40001"], isUsable],
  },
};

before(async () => {
  await world.start(isThorough ? 18 : undefined);
  await world.observer.query(`create extension pg_trgm; create schema tenant authorization app; set role app;
    create table tenant.stock (n int);
    create table notes (id bigserial primary key, tag text not null);
    ${sequenced.map((name) => `create table ids_${name} (id int generated always as identity (start 7));`).join("")}
    create function copy_rows() returns void language sql as $$ insert into notes (tag) select tag from notes where false $$;
    create table ruled (n int);
    create rule answer as on insert to ruled do instead select 7;
    create table locked (n int);
    create table mutexes (id int primary key, n int default 0);
    insert into mutexes select generate_series(1, 20);
    create function acquire(int) returns int language sql as $$ select id from mutexes where id = $1 for update $$;
    create view acquiring as select id from mutexes where id = 7 for update;
    create table counted (id int);
    create function count_row() returns trigger language plpgsql as $$ begin perform acquire(new.id); return new; end $$;
    create trigger count_row before insert on counted for each row execute function count_row();
    create table audited (id int);
    create function audit_row() returns trigger language plpgsql as $$ begin if tg_op <> 'UPDATE' then ${note("audit")}; end if; return new; end $$;
    create trigger audit_row before insert on audited for each row execute function audit_row();
    create unlogged table scratch (n int);
    create view scratch_view as table scratch;
    create table late (n int unique deferrable initially deferred);
    create function enter(int) returns text language plpgsql as $$ begin return set_config('app.tenant', $1::text, false); end $$;
    create view entering as select enter(9);
    create function claim(text) returns boolean language sql as $$ insert into notes (tag) values ($1) returning true $$;
    create view claiming as select claim('view');
    create procedure in_parts() language plpgsql as $$ begin ${note("part")}; commit; ${note("part")}; end $$;
    create procedure commits() language plpgsql as $$ begin commit; end $$;
    reset role`);
});
after(() => world[Symbol.asyncDispose]());

describe("without a failover", () => {
  const same: Readonly<Record<string, readonly (readonly [Sql, string])[]>> = {
    "a deferred constraint fails an autocommit write": [
      ["insert into late values (1), (1)", "23505"],
      [["insert into late values ($1), ($1)", [1]], "23505"],
      ["select count(*) from late", "0"],
    ],
    "statements that need a transaction of their own, or a transaction block, behave as on a direct connection":
      [
        ["vacuum late", "VACUUM"],
        ["discard all", "DISCARD"],
        ["lock table late", "25P01"],
        ["do $$ begin commit; end $$", "DO"],
        ["create index concurrently on late (n)", "CREATE"],
        ["call commits()", "CALL"],
      ],
    "a simple query receives the rows of a rule": [["insert into ruled values (1)", "7"]],
    "SET TRANSACTION follows BEGIN, and the COMMIT of a failed transaction ends it": [
      ["begin", "BEGIN"],
      ["set transaction isolation level repeatable read", "SET"],
      ["insert into late values (1 / 0)", "22012"],
      ["commit", "ROLLBACK"],
      isUsable,
    ],
  };
  for (const [name, steps] of Object.entries(same))
    test(name, async () => {
      const client = await world.connect();
      for (const [sql, outcome] of steps) assert.equal(await send(client, sql), outcome, String(sql));
      await client.end();
    });

  test("a transaction that has not written gets no ID and writes nothing to the WAL", async () => {
    const client = await world.connect();
    const nextId = "select pg_snapshot_xmax(pg_current_snapshot())::text";
    const first = await send(client, nextId);
    for (const sql of ["select abs(-1)", "begin", "select abs(-1)", "commit", "delete from late"])
      await send(client, sql);
    assert.equal(await send(client, ["delete from late where n = $1", [0]]), "DELETE");
    assert.equal(await send(client, nextId), first);
    await client.end();
  });

  test("CONTINUITY-12: a function that is revoked during a session fails no write", async () => {
    const writes: readonly Sql[] = [note("revoked"), [note("revoked"), [], "add"], "select claim('revoked')"];
    const scripts = writes.flatMap((write) => [[write], ["begin", write, "commit"]]);
    const clients = await Promise.all(scripts.map(() => world.connect()));
    for (const client of clients) await send(client, note("granted"));
    await world.observer.query("revoke execute on function pg_current_wal_insert_lsn from public");
    for (const [at, client] of clients.entries()) {
      for (const sql of scripts[at] ?? []) await send(client, sql);
      await client.end();
    }
    await world.observer.query("grant execute on function pg_current_wal_insert_lsn to public");
    assert.equal(await send(world.observer, "select count(*) from notes where tag = 'revoked'"), "6");
  });

  test("CONTINUITY-13: a stalled edge keeps no locks, and its autocommit writes then commit once", async () => {
    const [simple, extended] = [await world.connect(), await world.connect()];
    const update = "update mutexes set n = n + 1 from pg_advisory_xact_lock_shared(13) where id =";
    await world.observer.query("select pg_advisory_lock(13)");
    const outcomes = [
      send(simple, `${update} 13 returning n`),
      send(extended, [`${update} $1 returning n`, [14]]),
    ];
    await world.untilTrue("select count(*) = 2 from pg_stat_activity where wait_event = 'advisory'");
    // The edge runs in this process, so it is blocked until the competing session has its lock.
    const rival = world.observer.query(
      "select pg_advisory_unlock(13); set local lock_timeout = '3s'; lock table mutexes",
    );
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 3500);
    await rival;
    assert.deepEqual(await Promise.all(outcomes), ["1", "1"]);
    assert.equal(await send(simple, "show idle_in_transaction_session_timeout"), "0");
    await Promise.all([simple.end(), extended.end()]);
  });

  test("the client's unnamed statement survives the query that the edge inserts to learn the transaction ID", async () => {
    const client = await world.connect();
    const run = bind("", "") + execute("") + sync;
    await sendRaw(client, parse("", note("unnamed")) + run);
    await sendRaw(client, run);
    assert.equal(await send(client, "select count(*) from notes where tag = 'unnamed'"), "2");
    await client.end();
  });

  test("a COPY in the extended protocol may contain a Flush", async () => {
    const client = await world.connect();
    const data = flush + encodeMessage("d", "copied\n") + flush + encodeMessage("c");
    await sendRaw(client, copy.slice(0, -sync.length) + data + sync);
    assert.equal(await send(client, "select count(*) from notes where tag = 'copied'"), "1");
    await client.end();
  });

  test("a client that sends neither Sync nor Flush gets the error of its statement", async () => {
    const client = await world.connect();
    const { connection } = client;
    const failed = once(connection, "errorMessage", { signal: AbortSignal.timeout(60_000) });
    connection.stream.write(parse("", "select 1 / 0") + bind("", "") + execute(""), "latin1");
    assert.equal((await failed)[0].code, "22012");
    await client.end();
  });

  test("no function or operator on the client's search path takes part in the queries of the edge and the gate", async () => {
    await world.observer.query(`create schema own; grant all on schema own to app; create sequence own.calls; grant all on own.calls to app;
      create function own.lower(name) returns text language sql as $$ select nextval('own.calls')::text $$;
      create function own.differs(oid, int) returns boolean language sql as $$ select nextval('own.calls') < 0 $$;
      create operator own.<> (leftarg = oid, rightarg = int, function = own.differs)`);
    const client = await world.connect({ options: "-c search_path=own,public" });
    const asked = async () => /sessions_asked_total\{[^}]*\} (\d+)/.exec(await world.edge.metrics())?.[1];
    const askedBefore = await asked();
    // The session is never idle, so only its edge's request causes a report.
    await send(client, "do $$ begin end $$");
    await until(
      async () => (await send(client, "select 1")) === "1" && (await asked()) !== askedBefore,
      "the gate reports",
      60_000,
    );
    assert.equal(await send(client, "select is_called from own.calls"), "false");
    await client.end();
    await world.observer.query("drop schema own cascade");
  });
});

describe("in a failover", () => {
  const sessions = new Map<Case, { client: Client; inFlight?: Promise<string>; after?: Promise<string[]> }>();
  let answeredEarly = 0;

  async function begin(how: string, waitEvent: string, waitingBefore: number): Promise<number> {
    let waiting = waitingBefore;
    for (const [one, session] of sessions) {
      if (one.inFlight?.[0] !== how) continue;
      session.inFlight = send(session.client, one.inFlight[1]).then((outcome) => {
        if (world.replication !== "both" && outcome !== "closed" && how !== "blocked") answeredEarly++;
        return outcome;
      });
      waiting++;
    }
    await world.untilTrue(
      `select count(*) = ${waiting} from pg_stat_activity where wait_event = '${waitEvent}'`,
    );
    return waiting;
  }

  before(async () => {
    const asking = await world.connect({ user: "other" });
    for (const sql of [note("first"), "select currval('notes_id_seq')", "select 1"]) await send(asking, sql);
    await asking.end();
    await Promise.all(
      Object.entries(cases).map(async ([name, one]) =>
        sessions.set(one, { client: await world.connect(name in sequenceCases ? { user: "other" } : {}) }),
      ),
    );
    // One at a time: the long pipeline could stall the edge until another case's write runs again, with another ID (CONTINUITY-13).
    for (const [one, { client }] of sessions)
      for (const sql of one.before ?? [])
        await (typeof sql === "object" && "raw" in sql ? sendRaw(client, sql.raw) : send(client, sql));
    // With DO the transaction is not replayed, so its lock ends with the primary.
    const locker = await world.connect();
    await locker.query("begin; lock table locked; do $$ begin end $$");
    await begin("blocked", "relation", 0);
    world.replication = "no-acknowledgements";
    const waiting = await begin("replicated", "SyncRep", 0);
    await world.untilReceived();
    world.replication = "nothing";
    await begin("lost", "SyncRep", waiting);
    const sendAfter = async ({ after: steps = [] }: Case, client: Client) => {
      const outcomes: string[] = [];
      for (const [sql] of steps) outcomes.push(await send(client, sql));
      return outcomes;
    };
    await world.failOver({
      onKilled: async () => {
        await until(
          async () => !/gate_sessions\{[^}]*\} [1-9]/.test(await world.edge.metrics()),
          "all sessions are lost",
          60_000,
        );
        for (const [one, session] of sessions) session.after = sendAfter(one, session.client);
      },
    });
    // Each verdict waits for a standby: those of the commits in flight.
    await world.untilTrue("select count(*) >= 9 from pg_stat_activity where wait_event = 'SyncRep'");
    await world.addStandby();
  });

  for (const [name, one] of Object.entries(cases))
    test(name, async () => {
      const { client, inFlight, after: outcomes } = sessions.get(one) ?? assert.fail();
      const expected = one.inFlight?.[2];
      if (expected instanceof RegExp) assert.match((await inFlight) ?? "", expected);
      else assert.equal(await inFlight, expected);
      assert.deepEqual(await outcomes, one.after?.map(([, outcome]) => outcome) ?? []);
      if (one.isClosedWhileIdle)
        await until(() => client.connection.stream.destroyed, "it is closed", 30_000);
      await client.end();
      if (one.rows === undefined) return;
      const { rows } = await world.observer.query("select count(*)::int from notes where tag = $1", [
        one.rows[0],
      ]);
      assert.equal(rows[0].count, one.rows[1]);
    });

  test("CONTINUITY-5: no commit is acknowledged before the next primary has a standby", () => {
    assert.equal(answeredEarly, 0);
  });
});

test("a second failover during the recovery changes no outcome", async () => {
  const [kept, lost, open] = await Promise.all([world.connect(), world.connect(), world.connect()]);
  const waiting = (count: number) =>
    world.untilTrue(`select count(*) = ${count} from pg_stat_activity where wait_event = 'SyncRep'`);
  // CONTINUITY-5 holds without this function too.
  await world.observer.query(`do $$ begin execute (select format('revoke execute on function %s from public', string_agg(oid::regprocedure::text, ','))
    from pg_proc where proname = 'pg_logical_emit_message'); end $$`);
  // With this setting the first failover replays the transaction despite its lock.
  world.replayAfterLocks = true;
  for (const sql of ["begin", "select acquire(1)", note("twice")]) await send(open, sql);
  world.replication = "no-acknowledgements";
  const outcomes = [send(kept, note("twice"))];
  await waiting(1);
  await world.untilReceived();
  world.replication = "nothing";
  outcomes.push(send(lost, note("twice")));
  await waiting(2);
  await world.failOver();
  await world.freezeCommits();
  await waiting(2);
  await world.untilTrue(
    "select count(*) = 1 from pg_stat_activity where state = 'idle in transaction' and backend_xid is not null",
  );
  await world.addStandby();
  await world.failOver();
  await world.addStandby();
  assert.deepEqual(await Promise.all(outcomes), ["INSERT", "INSERT"]);
  assert.equal(await send(open, "commit"), "closed", "a transaction is replayed only once");
  assert.equal(await send(kept, "select count(*) from notes where tag = 'twice'"), "2");
  await Promise.all([kept, lost, open].map((client) => client.end()));
});

test("CONTINUITY-14: a statement whose backend was killed does not run again, and another session continues", async () => {
  const [crashing, bystander] = [await world.connect(), await world.connect()];
  const pid = Number(await send(crashing, "select pg_backend_pid()"));
  const bystanderPid = await send(bystander, "select pg_backend_pid()");
  await world.observer.query("alter system set restart_after_crash = off");
  await world.observer.query("select pg_reload_conf()");
  const outcome = send(crashing, "select pg_sleep(30)");
  await world.untilTrue("select count(*) = 1 from pg_stat_activity where wait_event = 'PgSleep'");
  const crashed = once(world.observer, "error");
  process.kill(pid, "SIGKILL");
  await crashed;
  // The failover kills what is left, which may not have sent its warning yet.
  await until(() => !existsSync(`/proc/${bystanderPid}`), "the other backend has exited");
  await world.failOver();
  await world.addStandby();
  assert.equal(await outcome, "closed");
  assert.equal(await send(bystander, "select 1"), "1");
  await bystander.end();
});

test("after accepted data loss an open transaction is not replayed", async () => {
  const client = await world.connect();
  for (const sql of ["begin", note("loss")]) await send(client, sql);
  await world.failOver({ losesData: true });
  assert.equal(await send(client, "select 1"), "closed");
});
