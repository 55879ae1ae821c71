/**
 * Counting the requests that await a response. After a miscount a session stays busy forever: its gate holds the next
 * request, and no drain finishes.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ProtocolState } from "../../../src/edge/sql/protocol/postgres-wire.ts";
import { message } from "../../../src/host/postgres-messages.ts";

/** Each turn has the types of the client's messages, and then those of the responses. */
for (const [name, ...turns] of [
  ["a skipped query behind an earlier Sync", "CPCSBEQBES 313ZEZ"],
  ["a skipped query behind an earlier query", "QBEQBES TCZ2EZ"],
  ["a query that is sent after the error", "BEH E", "QS Z"],
  ["a query that fails by itself", "BEQBES 2CEZEZ"],
  ["a query behind a failed request", "BESQ EZCZ"],
  ["a skipped query behind a failed COPY", "PBES 12G", "dcQS EZ"],
] as const)
  test(`with ${name}, the session is idle only after the last response`, () => {
    const protocol = new ProtocolState();
    protocol.fromServer(message("Z", "I"));
    for (const turn of turns) {
      const [sent = "", received = ""] = turn.split(" ");
      for (const type of sent) protocol.fromClient(message(type));
      for (const type of received) {
        assert.equal(protocol.hasAllResponses, false);
        protocol.fromServer(message(type, "I"));
      }
    }
    assert.equal(protocol.isIdle, true);
  });
