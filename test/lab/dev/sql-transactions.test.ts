/** What `holdfast dev` concludes from the SQL of a service. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { jobFindings, transactionFindings } from "../../../src/lab/dev/sql-findings.ts";
import { type Outlook, SqlTransactions } from "../../../src/lab/dev/sql-transactions.ts";

function message(type: string, body: string): Buffer {
  const length = Buffer.alloc(4);
  length.writeUInt32BE(4 + body.length);
  return Buffer.concat([Buffer.from(type), length, Buffer.from(body, "latin1")]);
}

const opening = [
  message("", "\x04\xd2\x16\x2f"),
  message("", "\0\x03\0\0user\0app\0\0"),
  message("p", "secret"),
];
const simple = (sql: string) => [message("Q", `${sql}\0`)];
const extended = (sql: string) => [
  message("P", `s\0${sql}\0\0\0`),
  message("B", "\0s\0\0\0\0\0\0\0"),
  message("E", "\0\0\0\0\0"),
  message("S", ""),
];

function kindsOf(statements: readonly string[], protocol = simple, chunkBytes = 7) {
  const transactions = new SqlTransactions();
  const read = transactions.session();
  const bytes = Buffer.concat([...opening, ...statements.flatMap(protocol)]);
  for (let at = 0; at < bytes.length; at += chunkBytes) read(bytes.subarray(at, at + chunkBytes));
  return transactions.kinds;
}

test("the effect of a failover is predicted for each kind of transaction, in the simple and the extended protocol", () => {
  const cases: readonly (readonly [Outlook, ...string[]])[] = [
    ["continues", "select * from notes"],
    ["continues", "insert into notes values (now()) returning id"],
    ["continues", "begin", "insert into notes values (now())", "commit"],
    ["locks", "begin", "update accounts set at = now()", "commit"],
    ["generated-values", "begin", "insert into notes values (1) returning id", "commit"],
    ["generated-values", "begin", "select now()", "commit"],
    ["not-replayed", "begin", "select pg_advisory_xact_lock(1)", "commit"],
    ["function", "select place_order(1)"],
    ["closes", "call settle()"],
    ["listens", "LISTEN jobs"],
  ];
  for (const [expected, ...statements] of cases)
    for (const protocol of [simple, extended])
      assert.deepEqual(
        kindsOf(statements, protocol).map(({ outlook }) => outlook),
        [expected],
        statements.join("; "),
      );
});

test("transactions that differ only in their literals are grouped together, even after a very long message", () => {
  const long = `select '${"x".repeat(400_000)}'`;
  const kinds = kindsOf(
    [long, "insert into t2 values (1, 'a')", "insert into t2 values (2.5, 'b')"],
    simple,
    65_536,
  );
  assert.deepEqual(kinds.at(-1), {
    text: "insert into t2 values (?, ?)",
    outlook: "continues",
    writes: true,
    count: 2,
  });
});

test("only a write that repeats in several idle regions is reported as a background job", () => {
  const [job, poll] = ["insert into invoices values (now())", "select * from queue"];
  const snapshot = (west: readonly string[], east: readonly string[]) =>
    new Map([
      ["west", kindsOf(west)],
      ["east", kindsOf(east)],
    ]);
  const named = (after: ReturnType<typeof snapshot>) =>
    jobFindings(snapshot([job], [job]), after, 5000).map(({ kind, text }) => [
      kind,
      /invoices|queue/.test(text),
    ]);
  assert.deepEqual(named(snapshot([job, job], [job, job])), [["note", true]]);
  assert.deepEqual(named(snapshot([job, job, poll], [job, poll])), [["note", false]]);
});

test("migrations before a drill are ignored, and transactions are rated good only with session continuity", () => {
  const before = new Map([["west", kindsOf(["create table notes ()"])]]);
  const after = new Map([["west", kindsOf(["create table notes ()", "select * from notes"])]]);
  assert.deepEqual(
    transactionFindings(before, after, true).map(({ kind }) => kind),
    ["good"],
  );
  assert.deepEqual(
    transactionFindings(before, after, false).map(({ kind }) => kind),
    ["note"],
  );
});
