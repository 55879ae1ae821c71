/** What a new session is sent for a prepared statement that no state report has covered yet. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { PreparedStatements } from "../../../src/edge/sql/handover/prepared-statements.ts";
import { restoreSteps } from "../../../src/edge/sql/handover/restore-steps.ts";
import { SessionFollower } from "../../../src/edge/sql/protocol/postgres-wire.ts";
import { int32, message } from "../../../src/host/postgres-messages.ts";

test("PREPARED-1: a parameter type that PostgreSQL has inferred is declared in the next session", () => {
  const text = "delete from items where code = $1";
  const int4 = int32(23);
  const prepared = new PreparedStatements();
  const follower = new SessionFollower(prepared);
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
