/** What the gate finds in statements: custom settings, hidden state, and changes of the message level. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { sequenceValueQueries } from "../../../src/edge/sql/continuity/sequence-values.ts";
import { StatementHistory } from "../../../src/edge/sql/gate/statement-history.ts";
import { Login } from "../../../src/edge/sql/handover/login.ts";
import { SessionRestorer } from "../../../src/edge/sql/handover/session-restorer.ts";
import { ProtocolState } from "../../../src/edge/sql/protocol/postgres-wire.ts";
import { parseStartup } from "../../../src/edge/sql/protocol/startup-packet.ts";
import { marker } from "../../../src/edge/sql/text/effects.ts";
import { message, query, ready } from "../parts/wire-server.ts";

/** A string is a simple query. At null the session is idle. */
function read(...chunks: readonly (Buffer | string | null)[]): StatementHistory {
  const history = new StatementHistory();
  const follower = new ProtocolState({ fromClient: history });
  for (const chunk of chunks)
    if (chunk === null) history.endBusyPeriod();
    else follower.fromClient(typeof chunk === "string" ? query(chunk) : chunk);
  return history;
}

const names: Readonly<Record<string, readonly string[]>> = {
  "SET app.tenant = '7'": ["app.tenant"],
  "set session App.Tenant to 7": ["app.tenant"],
  "begin; set local app.user_id = 4; select 1": ["app.user_id"],
  "select set_config('app.tenant', $1, false), set_config( 'app.place' , 'x', true)": [
    "app.tenant",
    "app.place",
  ],
  "update orders set state = 1; set app.tenant = 7": ["app.tenant"],
  "do $$ begin set app.tenant = 7; end $$": ["app.tenant"],
  "update orders set state = 'new' where id = 1": [],
  "select * from settings where name = 'set'": [],
  "update only shop.orders as o set -- whose?\n state = 'new'": [],
  "insert into orders values (1) on conflict (id) do update set /* again */ state = 'new'": [],
};
for (const [text, expected] of Object.entries(names))
  test(`the names of custom settings are found in: ${text}`, () => {
    const history = read(text);
    assert.deepEqual(history.settingNames, expected);
    assert.equal(history.mayHaveHiddenState, false);
  });

for (const text of [
  `set app."Tenant" = 7`,
  `set "app".tenant = 7`,
  "do $$ begin execute 'set app.tenant = 7'; end $$",
  "set/* whose? */app.tenant = 7",
  "set -- whose?\napp.tenant = 7",
  "update orders set state = 'new'; set /* whose? */ app.tenant = 7",
  "do $$ begin if update then set -- whose?\n app.tenant = 7; end if; end $$",
  `SET "app.tenant" = 7`,
  `set"App.Tenant"to'7'`,
  "set app . /* a /* nested */ comment */ tenant = 7",
  `select pg_catalog."set_config"($$app.tenant$$, '7', false)`,
  "select set_config('app.'\n'tenant'::text, '7', false)",
  "do 'begin perform set_config(''app.tenant'', ''7'', false); end'",
  "do $$ begin execute format('set app.tenant = %L', 7); execute 'update ' || t || ' set ' || c; end $$",
  "select 1 where 'a' like 'b' escape '\\'; reset app.tenant",
])
  test(`app.tenant is recognized as set by: ${text}`, () =>
    assert.deepEqual([read(text).settingNames, read(text).mayHaveHiddenState], [["app.tenant"], false]));

for (const text of [
  "select set_config($1, $2, false)",
  "select set_config('app.' || name, '7', false) from names",
  `set U&"app.t\\0065nant" = 7`,
  "set app.größe = 7",
  "select set_config(E'app.t\\145nant', '7', false)",
  "select set_config(setting_name => 'app.tenant', new_value => '7', is_local => false)",
  "do $$ begin execute 'set app.t' || 'enant = 7'; end $$",
  "do $$ begin execute format('set %I = 7', name); end $$",
  "do $$ begin execute command; end $$",
  "do language plperl $$ 1 $$",
  "select setseed(0.5)",
  "SET seed = 0.3",
  "set session seed to 0.3",
  "select set_config('seed', '0.3', false)",
  "load 'auto_explain'",
])
  test(`a session may have hidden state after: ${text}`, () =>
    assert.equal(read(text).mayHaveHiddenState, true));

test('a quoted column is not a setting: update "User" set "name" = $1', () => {
  assert.equal(read('update "User" set "name" = $1').mayHaveHiddenState, false);
});

test("a setting is found wherever its message is split", () => {
  const whole = query("select set_config('app.tenant', '7', false)");
  for (let at = 1; at < whole.length; at++) {
    const history = read(whole.subarray(0, at), whole.subarray(at));
    assert.deepEqual(history.settingNames, ["app.tenant"]);
  }
});

const parse = (name: string, text: string) =>
  message("P", Buffer.concat([Buffer.from(`${name}\0${text}\0`), Buffer.from([0, 1, 0, 0, 0, 23])]));

test("the unnamed statement is stored until another one or a simple query replaces it", () => {
  assert.deepEqual(read(parse("", "select $1")).unnamed, [
    { what: "unnamed", name: "", value: "select $1", types: [23] },
  ]);
  assert.equal(read(parse("", "select $1"), parse("", "select 2")).unnamed[0]?.value, "select 2");
  assert.deepEqual(read(parse("", "select $1"), "select 3").unnamed, []);
  assert.equal(read(parse("", "select $1"), parse("named", "select 2")).unnamed.length, 1);
});

const waits: Readonly<Record<string, boolean | null>> = {
  "set synchronous_commit = off": true,
  "begin; SET LOCAL synchronous_commit TO 'local'; insert into orders values (1)": true,
  "select set_config('synchronous_commit', 'off', false)": true,
  "set synchronous_commit = off; insert into logs values (1); set synchronous_commit = on": false,
  "set synchronous_commit to default": false,
  "show synchronous_commit": null,
  "set work_mem = '64MB'": null,
};
for (const [text, expected] of Object.entries(waits))
  test(`synchronous_commit is tracked after: ${text}`, () =>
    assert.equal(read(text).isAsynchronous, expected));

test("the next gate recognizes the settings that an edge restores", () => {
  const settings = [
    ["synchronous_commit", "off"],
    ["app.tenant", "it's \\ ours"],
  ] as const;
  const successor = new SessionRestorer(new Login(null), { settings, statements: [], unnamed: null });
  const step = successor.receive(ready("I"));
  assert.ok(step.kind === "continues");
  const history = read(step.send);
  assert.deepEqual(
    [history.isAsynchronous, history.settingNames, history.mayHaveHiddenState],
    [true, ["app.tenant"], false],
  );
});

test("synchronous_commit is read from the options of a connection", () => {
  const start = (options: string) => {
    const text = `user\0app\0options\0${options}\0\0`;
    const packet = Buffer.concat([Buffer.alloc(8), Buffer.from(text)]);
    packet.writeUInt32BE(packet.length, 0);
    packet.writeUInt16BE(3, 4);
    return parseStartup(packet).isAsynchronous;
  };
  assert.equal(start("-c synchronous_commit=off"), true);
  assert.equal(start("-c statement_timeout=0"), false);
});

const bind = (name: string, value = "") => message("B", `\0${name}\0${value}`);
const hidesWarnings = (...chunks: readonly (Buffer | string | null)[]) =>
  read(...chunks).uses(new Set([marker.hidesWarnings]));

const levels: Readonly<Record<string, boolean>> = {
  "SET client_min_messages TO 'warning'": false,
  "set client_min_messages = notice; select 1": false,
  "select set_config('client_min_messages', 'warning', false)": false,
  "SHOW client_min_messages": false,
  "set client_min_messages to warning; set client_min_messages to error": true,
  "set client_min_messages /* warning */ to error": true,
  "set client_min_messages to default": true,
  "reset client_min_messages": true,
  "select set_config('client_min_messages', $1, true)": true,
  "update pg_settings set setting = 'error' where name = 'client_min_messages'": true,
};
for (const [text, expected] of Object.entries(levels))
  test(`warnings ${expected ? "may be" : "are not"} hidden by: ${text}`, () =>
    assert.equal(hidesWarnings(text), expected));

test("a statement may hide warnings for as long as it can be executed", () => {
  const sql = "set local client_min_messages = error";
  assert.equal(hidesWarnings(sql, null, "select 1"), false);
  assert.equal(hidesWarnings(parse("", sql), null, bind("")), true);
  assert.equal(hidesWarnings(parse("", sql), null, parse("", "select 1"), bind("")), false);
  assert.equal(hidesWarnings(parse("quiet", sql), null, bind("quiet")), true);
  assert.equal(hidesWarnings(bind("", "Client_Min_Messages")), true);
  assert.equal(hidesWarnings(`select '${"x".repeat(300_000)}'`), true, "it is too long to analyze");
});

test("a session with too many identifiers is assumed to have called any function, but needs no commit proofs", () => {
  const history = read(...Array.from({ length: 6000 }, (_, n) => [null, `deallocate s${n}`]).flat());
  assert.deepEqual([history.hasEverUsed("s0"), history.uses(new Set(Object.values(marker)))], [true, false]);
});

test("each execution of a prepared statement that sets holdfast.after is noticed", () => {
  const history = read(parse("after", "select set_config('holdfast.after', $1, false)"));
  const follower = new ProtocolState({ fromClient: history });
  for (const name of ["after", "other", "after"]) {
    history.hasUncheckedLsn = false;
    follower.fromClient(bind(name));
    assert.equal(history.hasUncheckedLsn, name === "after");
  }
});

test("STATEQUERY-2: a read after SET holdfast.after is flagged if the position has not been checked, but a COMMIT is not", () => {
  const set = "set holdfast.after = '0/1'";
  const isRefused = (...steps: (string | Buffer)[]) => read(...steps).hasUncheckedRead;
  assert.ok(isRefused("begin", set, "table t"));
  assert.ok(isRefused(`${set}; select f()`));
  assert.ok(isRefused(parse("s", "table t"), parse("", set), bind(""), bind("s")));
  assert.ok(
    !isRefused(parse("end", "commit"), "table t", set, "select set_config('a.b', '', false)", bind("end")),
  );
  assert.ok(!isRefused(parse("after", set), "reset holdfast.after", "table t"));
});

test("only a process ID that may be stored, or compared with a stored one, counts as state", () => {
  const usesProcessId = (text: string) => read(text).hasEverUsed(marker.usesProcessId);
  const dependent = [
    "update jobs set owner = pg_backend_pid() where owner not in (select pid from pg_stat_activity)",
    "select name from users where pid = pg_catalog.pg_backend_pid()",
    "select register(pg_backend_pid())",
    "select name from pg_locks l, jobs where owner = pg_backend_pid()",
    "select extract(epoch from (select started from jobs where owner = pg_backend_pid()))",
    "select set_config('app.id', pg_backend_pid()::text, false)",
    "do $$ begin perform register(pg_backend_pid()); end $$",
  ];
  const independent = [
    "select pg_backend_pid() as pid, current_setting('role')",
    "select count(*) from pg_catalog.pg_locks where pid = pg_backend_pid()",
    "select pg_backend_pid(), version(), current_database(), inet_server_addr()",
    "select extract(epoch from now() - xact_start) from pg_stat_activity where pid <> pg_backend_pid()",
    "select state, count(*) from pg_stat_activity where pid is distinct from pg_backend_pid() group by state, usename",
    "select pid from pg_stat_activity where state is distinct from 'idle' and pid <> pg_backend_pid() order by pid, state",
    "insert into notes values ('pg_backend_pid()')",
    sequenceValueQueries.currval,
  ];
  assert.deepEqual([...dependent, ...independent].filter(usesProcessId), dependent);
});

test("temporary views and functions invalidate no shared catalog, and count in every later statement of their session", () => {
  const hidesWarnings = "select set_config('client_min_messages', 'error', true)";
  for (const definition of [
    `create temp view v as ${hidesWarnings}`,
    `create or replace temporary recursive view v (n) as ${hidesWarnings}`,
    `create function pg_temp.v() returns text language sql as $$ ${hidesWarnings} $$`,
  ]) {
    const history = read(
      definition,
      null,
      "drop view if exists w; drop function if exists pg_temp.w",
      null,
      "table v",
    );
    assert.equal(history.hasChangedCatalog, false, definition);
    assert.ok(history.uses(new Set([marker.hidesWarnings])), definition);
  }
  const implicit = read(
    "create temp table t ()",
    null,
    `create view v as ${hidesWarnings} from t`,
    null,
    "table v",
  );
  assert.ok(implicit.uses(new Set([marker.hidesWarnings])));
  assert.ok(read("create view v as select 1").hasChangedCatalog);
});
