/** What is exported of PostgreSQL's log. `test/full/lab/logs.test.ts` does the same with a real server. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { errorsInLog } from "../../../../src/adapters/postgres/server/checks/logged-errors.ts";

const prefix = "2026-03-01 12:00:00.250 UTC [4711] app@orders ";
const parse = (lines: readonly string[], withValues = false, max = 100) =>
  errorsInLog(lines.map((line) => `${prefix}${line}\n`).join(""), { max, withValues });

const cases: readonly (readonly [logged: string, exported: string | null])[] = [
  [
    'ERROR:  duplicate key value violates unique constraint "users_pkey"',
    'duplicate key value violates unique constraint "users_pkey"',
  ],
  [
    'ERROR:  null value in column "a" of relation "b" violates not-null constraint',
    'null value in column "a" of relation "b" violates not-null constraint',
  ],
  ["ERROR:  40P01: deadlock detected", "deadlock detected"],
  [
    'ERROR:  invalid input syntax for type integer: "hunter2" at character 8',
    "invalid input syntax for type integer: ?",
  ],
  [
    'ERROR:  invalid input syntax for type uuid: "a" table "hunter2"',
    "invalid input syntax for type uuid: ?",
  ],
  [
    'ERROR:  invalid input syntax for type uuid: "a\n\tFATAL:  hunter2"',
    "invalid input syntax for type uuid: ?",
  ],
  ["ERROR:  card 4111111111111111 of hunter2@example.com is invalid", "? ? of ? is invalid"],
  ['ERROR:  user "hunter2" not found', "user ?"],
  ['ERROR:  booking at table "hunter2"', "? at table ?"],
  ["ERROR:  permission denied for table orders", "permission denied for table orders"],
  ["ERROR:  must be owner of materialized view totals", "must be owner of materialized view totals"],
  ["ERROR:  permission denied for user hunter2", "permission denied for user ?"],
  ["ERROR:  column o.totl does not exist at character 8", "column o.totl does not exist"],
  ["WARNING:  no row for 'hunter2'", "no row for ?"],
  [
    'ERROR:  could not extend file "base/5/16384": No space left on device',
    'could not extend file "base/5/16384": No space left on device',
  ],
  ['FATAL:  password authentication failed for user "app"', 'password authentication failed for user "app"'],
  ['FATAL:  invalid value for parameter "app.key": "hunter2"', 'invalid value for parameter "app.key": ?'],
  [
    "PANIC:  could not locate a valid checkpoint record at 0/1A2B3C",
    "could not locate a valid checkpoint record at 0/1A2B3C",
  ],
  [
    "LOG:  server process (PID 12) was terminated by signal 9: Killed",
    "server process (PID 12) was terminated by signal 9",
  ],
  ["LOG:  archive command failed with exit code 1", "archive command failed with exit code ?"],
  ["LOG:  statement: select 'FATAL:  hunter2'", null],
  ["ANWEISUNG:  select 'FATAL:  hunter2'", null],
  ["LOG:  could not receive data from client: Connection reset by peer", null],
];

test("errors keep their wording and the names of objects, and lose all values (LOGGED-2, LOGGED-3)", () => {
  assert.deepEqual(
    cases.map(([logged]) => [logged, parse([logged]).records[0]?.text ?? null]),
    cases,
  );
});

test("statements and details are exported only on request (LOGGED-1)", () => {
  const lines = [
    "ERROR:  deadlock detected",
    "DETAIL:  a\n\tb",
    "STATEMENT:  select 7",
    "LOG:  duration: 1 ms",
    "DETAIL:  c",
  ];
  const fields = { "postgresql.severity": "ERROR", "process.pid": 4711, "db.namespace": "orders" };
  const record = { at: Date.parse("2026-03-01T12:00:00.250Z"), level: "error", text: "deadlock detected" };
  assert.deepEqual(parse(lines).records, [{ ...record, fields }]);
  assert.deepEqual(parse(lines, true).records, [
    { ...record, fields: { ...fields, "postgresql.detail": "a\n\tb", "db.query.text": "select 7" } },
  ]);
});

test("errors beyond the limit are counted", () => {
  const { records, omitted } = parse(Array(5).fill("ERROR:  deadlock detected"), false, 2);
  assert.deepEqual([records.length, omitted], [2, 3]);
});
