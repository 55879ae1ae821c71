/** What a gate reads in the texts of statements: names of settings that no view lists, and doubts. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Login } from "../../../src/edge/sql/handover/login.ts";
import { Successor } from "../../../src/edge/sql/handover/successor.ts";
import { startOf } from "../../../src/edge/sql/protocol/startup-packet.ts";
import { SessionTraces } from "../../../src/edge/sql/session-traces.ts";
import { message, query, ready } from "../parts/wire-server.ts";

function read(...chunks: readonly (Buffer | string)[]): SessionTraces {
  const traces = new SessionTraces();
  for (const chunk of chunks) traces.read(typeof chunk === "string" ? query(chunk) : chunk, true);
  return traces;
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
  test(`read: ${text}`, () => {
    const traces = read(text);
    assert.deepEqual(traces.names, expected);
    assert.equal(traces.isInDoubt, false);
  });

for (const text of [
  "select set_config($1, $2, false)",
  "select set_config('app.' || name, '7', false) from names",
  `set app."Tenant" = 7`,
  `set "app".tenant = 7`,
  "do $$ begin execute 'set app.tenant = 7'; end $$",
  "set/* whose? */app.tenant = 7",
  "set -- whose?\napp.tenant = 7",
  "update orders set state = 'new'; set /* whose? */ app.tenant = 7",
  "do $$ begin if update then set -- whose?\n app.tenant = 7; end if; end $$",
  "select setseed(0.5)",
  "SET seed = 0.3",
  "set session seed to 0.3",
  "select set_config('seed', '0.3', false)",
  "load 'auto_explain'",
])
  test(`in doubt: ${text}`, () => assert.equal(read(text).isInDoubt, true));

test('a column in quotes is no setting: update "User" set "name" = $1', () => {
  assert.equal(read('update "User" set "name" = $1').isInDoubt, false);
});

test("a word that is cut in two by the end of a chunk is read all the same", () => {
  const whole = query("select set_config('app.tenant', '7', false)");
  for (let at = 1; at < whole.length; at++) {
    const traces = new SessionTraces();
    traces.read(whole.subarray(0, at), false);
    traces.read(whole.subarray(at), true);
    assert.deepEqual(traces.names, ["app.tenant"]);
  }
});

test("the first word of a statement is read, however long the statement is", () => {
  // The length of a message stands right before its text, and looks like a letter every now and then.
  for (let length = 1; length < 300; length++) {
    const value = "x".repeat(length);
    assert.deepEqual(read(`set app.tenant = '${value}'`).names, ["app.tenant"], `${length}`);
    assert.deepEqual(read("begin", `set app.tenant = '${value}'`).names, ["app.tenant"], `${length}`);
    assert.equal(read(`load '${value}'`).isInDoubt, true, `${length}`);
    const makes = new SessionTraces().read(query(`create function ${value}() returns int`), true);
    assert.equal(makes, true, `${length}`);
  }
});

const parse = (name: string, text: string) =>
  message("P", Buffer.concat([Buffer.from(`${name}\0${text}\0`), Buffer.from([0, 1, 0, 0, 0, 23])]));

test("the unnamed statement is known until another takes its place, or a simple query", () => {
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
  test(`whether its commits wait after: ${text}`, () => assert.equal(read(text).isEarly, expected));

test("what a session has set is known of the one that takes its place too", () => {
  const settings = [
    ["synchronous_commit", "off"],
    ["app.tenant", "it's \\ ours"],
  ] as const;
  const successor = new Successor(new Login(null), { settings, statements: [], unnamed: null });
  const step = successor.hear(ready("I"));
  assert.ok(step.kind === "goes-on");
  const traces = read(step.say);
  assert.deepEqual([traces.isEarly, traces.names, traces.isInDoubt], [true, ["app.tenant"], false]);
});

test("options of a connection let commits wait for no standby too, until its client says otherwise", () => {
  const start = (options: string) => {
    const text = `user\0app\0options\0${options}\0\0`;
    const packet = Buffer.concat([Buffer.alloc(8), Buffer.from(text)]);
    packet.writeUInt32BE(packet.length, 0);
    packet.writeUInt16BE(3, 4);
    return startOf(packet).isEarly;
  };
  assert.equal(start("-c synchronous_commit=off"), true);
  assert.equal(start("-c statement_timeout=0"), false);
});
