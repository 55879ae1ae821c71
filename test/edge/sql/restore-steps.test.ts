/** What a new session is sent for a prepared statement that no state report has covered yet. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { PreparedStatements } from "../../../src/edge/sql/handover/prepared-statements.ts";
import { restoreSteps } from "../../../src/edge/sql/handover/restore-steps.ts";
import { ProtocolState } from "../../../src/edge/sql/protocol/postgres-wire.ts";
import { int32, message } from "../../../src/host/postgres-messages.ts";

test("PREPARED-1: a parameter type that PostgreSQL has inferred is declared in the next session", () => {
  const text = "delete from items where code = $1";
  const int4 = int32(23);
  const prepared = new PreparedStatements();
  const follower = new ProtocolState(prepared);
  follower.fromClient(Buffer.concat([message("P", `it\0${text}\0`, 0), message("D", "Sit\0"), message("S")]));
  follower.fromServer(Buffer.concat([message("1"), message("t", 1, int4), message("n"), message("Z", "I")]));
  const [, step] = restoreSteps({
    settings: [],
    statements: [{ name: "it", text, types: [] }],
    unnamed: null,
    expected: prepared.expectations(false),
  });
  assert.deepEqual(step?.messages[0], message("P", `it\0${text}\0`, 1, int4));
});

test("PREPARED-1: a PREPARE that was never executed moves only if it returns no columns of a table", () => {
  for (const [query, description, expected] of [
    ["select * from items", "T", "failed"],
    ["delete from items returning *", "T", "failed"],
    ["delete from items", "n", "done"],
    ["select 1", "T", "done"],
  ] as const) {
    const [, step] = restoreSteps({
      settings: [],
      statements: [{ name: "", text: `prepare it as ${query}`, types: [] }],
      unnamed: null,
      expected: new PreparedStatements().expectations(false),
    });
    assert.equal(
      step?.check([{ type: description, body: Buffer.alloc(2), bytes: message(description, 0) }]).kind,
      expected,
      query,
    );
  }
});
