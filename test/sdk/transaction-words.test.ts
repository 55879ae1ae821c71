/** Which SQL texts begin or finish a transaction, as users, drivers and ORMs write them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseTransactionControl } from "../../src/sdk/transaction-words.ts";

const texts: Readonly<Record<string, string>> = {
  begin: "begin",
  "START TRANSACTION": "begin",
  " -- order 7\n BEGIN TRANSACTION ISOLATION LEVEL READ UNCOMMITTED;": "begin",
  "begin deferrable read only": "begin, read only",
  "COMMIT;": "commit",
  "end transaction": "commit",
  abort: "rollback",
  "rollback work;": "rollback",
  "BEGIN ISOLATION LEVEL REPEATABLE READ": "refused",
  "commit and chain": "refused",
  "PREPARE TRANSACTION 'a'": "refused",
  "INSERT INTO a VALUES ('it''s;'); commit": "refused",
  "ROLLBACK TO SAVEPOINT a": "none",
  "rollback transaction to a": "none",
  "COMMIT PREPARED 'a'": "none",
  "PREPARE begin_it AS SELECT 1": "none",
  "SELECT 'a;', CASE WHEN b THEN 1 END -- ; commit": "none",
  'SELECT "; commit" FROM a; /* ; rollback */ SELECT 2': "none",
  "DO $$ BEGIN PERFORM 1; END $$; SELECT $a$; end; $a$": "none",
  "SELECT E'\\'; commit; '; SELECT 1": "none",
  "CREATE FUNCTION f() RETURNS int BEGIN ATOMIC SELECT 1; END": "none",
};

for (const [text, kind] of Object.entries(texts))
  test(`${JSON.stringify(text)}: ${kind}`, () => {
    const words = parseTransactionControl(text);
    const isReadOnly = words.kind === "begin" && words.isReadOnly;
    assert.equal(`${words.kind}${isReadOnly ? ", read only" : ""}`, kind);
  });

test("a text of megabytes is not read to its end", () => {
  const text = `INSERT INTO a VALUES ${"('it''s; the end'),".repeat(500_000)}`;
  assert.equal(parseTransactionControl("INSERT INTO a VALUES ('it''s; the end'); COMMIT").kind, "refused");
  assert.equal(parseTransactionControl(`${text}(''); COMMIT`).kind, "none");
});
