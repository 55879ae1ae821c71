/** What the edge concludes from the text of a statement, and where it concludes nothing. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { classify } from "../../../../src/edge/sql/continuity/statement.ts";

const kindsOf: Readonly<Record<string, string>> = {
  "": "",
  "SELECT count(*) FROM t WHERE a IN (1, 2) FOR UPDATE": "read",
  "(select 1) union (select 2);;": "read",
  "select transfer(1, 2)": "call",
  "select 'x; commit', \"y; commit\", $a$; commit $$ $a$, E'\\'; commit' /* ; /* commit */ ; */ -- ; commit":
    "read",
  "with d as (delete from t returning *) select * from d": "write",
  "with d as (select 1) update t set a = 1": "write",
  "with recursive d as (table t) cycle a set b using c insert into t table d": "write",
  'with recursive d as (table t) search depth first by a set "b" delete from t': "write",
  'select "delete" from t': "read",
  "insert into t values (1); END WORK": "write commit",
  "start transaction read only; lock t; savepoint a; rollback work to a; abort":
    "begin local local rollback-to rollback",
  "copy t from stdin": "utility",
  "notify news": "utility",
  "set local app.a = 1; set transaction read only; set constraints all immediate": "local local local",
  "select set_config($1, lower($2), true)": "read",
  "select pg_catalog.set_config('app.a', $1::text, false)": "setting",
  "set session characteristics as transaction read only; reset all": "setting setting",
  "deallocate prepare all; discard all": "deallocate discard-all",
  "SELECT pg_advisory_unlock_all(); CLOSE ALL; UNLISTEN *; RESET ALL;": "call call unlisten setting",
  "set session authorization default; reset session authorization": "setting setting",
  "select 1 where a like $1 escape '\\' or b like $2 escape '\\'": "read",
  "select 'it\\'s; commit'": "read",
  "select E'a'\n'\\'; commit; --'": "read",
  "select set_config('app.a', $1, false) as a, set_config('app.b', 'it''s', false)": "setting",
  "discard sequences; discard temp; discard plans": "local local local",
};
for (const [sql, kinds] of Object.entries(kindsOf))
  test(`classified as ${kinds}: ${sql}`, () => {
    assert.equal(
      classify(sql)
        .map(({ kind }) => kind)
        .join(" "),
      kinds,
    );
  });

for (const sql of [
  "commit and chain",
  "commit prepared 'a'",
  "prepare transaction 'a'",
  "set transaction_isolation = 'serializable'",
  "call p()",
  "do $$ begin end $$",
  "explain analyze delete from t",
  "select 1 into t",
  "select pg_advisory_lock(1)",
  'select "setseed"(0)',
  "select set_config($1, 'x', false)",
  "select set_config('app.a', a, false) from t",
  "select set_config('synchronous_commit', 'off', true)",
  "select set_config('app.a', '1', false), set_config('role', 'other', true)",
  "select set_config('app.a', '1', false), f()",
  "select set_config('app.a', '1', false) where f()",
  "select set_config('app.a', set_config('app.b', '1', false), false)",
  "set local synchronous_commit = off",
  "set session authorization other",
  'set session authorization "default"',
  "update pg_settings set setting = 'x'",
  "declare c cursor with hold for select 1",
  "listen news",
  "create function f() returns int begin atomic select 1; end",
  "select 'a\\'; commit; --'",
  'select U&"\\0066"()',
  "select 'unterminated",
  "select 1 /* unterminated",
])
  test(`classified as opaque: ${sql}`, () => {
    assert.deepEqual(
      classify(sql).map(({ kind }) => kind),
      ["opaque"],
    );
  });

test("a setting replaces an earlier one of the same name, unless it sets only a part", () => {
  const keyOf = (sql: string) => classify(sql)[0]?.name;
  assert.equal(keyOf('SET SESSION App."Tenant" TO 1'), keyOf("select set_config('app.tenant', '2', false)"));
  assert.notEqual(keyOf("set datestyle = iso"), keyOf("set datestyle = dmy"));
});
