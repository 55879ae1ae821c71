/** SQL dumps are split into statements as psql splits them. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { splitDump } from "../../../src/lab/dev/sql-text.ts";

test("only unquoted semicolons finish a statement, and data rows belong to their COPY", () => {
  const dump = `-- a dump; with remarks
\\restrict abc
SET client_encoding = 'UTF8';
CREATE DATABASE shop;
\\connect shop
CREATE FUNCTION f() RETURNS int AS $body$ begin; return 1; end; $body$ LANGUAGE plpgsql;
COPY public.todos (id, title) FROM stdin;
1\ttea; and \\\\more
\\.

INSERT INTO "odd;name" VALUES ('it''s; here');
select 1`;
  assert.deepEqual(
    [...splitDump(dump)],
    [
      { text: "SET client_encoding = 'UTF8';", line: 3 },
      {
        text: "CREATE FUNCTION f() RETURNS int AS $body$ begin; return 1; end; $body$ LANGUAGE plpgsql;",
        line: 6,
      },
      { text: "COPY public.todos (id, title) FROM stdin;", line: 7, rows: "1\ttea; and \\\\more\n" },
      { text: "INSERT INTO \"odd;name\" VALUES ('it''s; here');", line: 11 },
      { text: "select 1", line: 12 },
    ],
  );
  assert.deepEqual(
    [...splitDump("COPY t FROM stdin;\n\\.\n")],
    [{ text: "COPY t FROM stdin;", line: 1, rows: "" }],
  );
});
