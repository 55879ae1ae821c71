/** When the gate queries a session, and how often it retries. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { CatalogCache } from "../../../src/edge/sql/catalog/catalog-cache.ts";
import { StateReporter } from "../../../src/edge/sql/gate/state-reporter.ts";
import { StatementHistory } from "../../../src/edge/sql/gate/statement-history.ts";
import { InternalQuery } from "../../../src/edge/sql/protocol/internal-query.ts";
import { ProtocolState } from "../../../src/edge/sql/protocol/postgres-wire.ts";
import { fatal } from "../../../src/edge/sql/session-end.ts";
import { int32 } from "../../../src/host/postgres-messages.ts";
import { message, query, ready } from "../parts/wire-server.ts";

function startQuery() {
  const sent: Buffer[] = [];
  const internal = new InternalQuery({
    sendToServer: (request) => void sent.push(request),
    queueForClient: () => undefined,
  });
  return { internal, sent };
}

test("a WAL position is checked even if the response to its SET reaches the client late", () => {
  const { internal, sent } = startQuery();
  const nothing = () => undefined;
  const history = new StatementHistory();
  const session = {
    forwardedBytes: 0,
    isIdle: false,
    isClosed: false,
    history,
    query: internal,
    catalog: new CatalogCache(),
    resumeForwarding: nothing,
    sendStateReport: () => true,
    close: nothing,
  };
  const owner = { isForReaders: true, isDraining: false, activityChanged: nothing, recordDecision: nothing };
  const reporter = new StateReporter(session, owner, {
    user: "app",
    database: "orders",
  });
  new ProtocolState({ fromClient: history }).fromClient(query("set holdfast.after = '0/16B3748'"));
  reporter.responseSent();
  assert.equal(sent.length, 0);
  session.isIdle = true;
  reporter.responseSent();
  assert.equal(sent.length, 1);
  assert.ok(reporter.holdsRequests, "the next statement waits");
  reporter.end();
});

test("a query of the gate that a late cancel request hits is retried three times", async () => {
  const { internal, sent } = startQuery();
  const cancelled = Buffer.concat([fatal("canceling statement", "", "57014"), ready("I")]);
  const first = internal.run(query("select"));
  internal.receive(cancelled);
  internal.receive(Buffer.concat([message("V", int32(-1)), ready("I")]));
  assert.deepEqual([(await first).error, sent.splice(0)], [null, [query("select"), query("select")]]);
  const second = internal.run(query("select"));
  for (let count = 0; count < 20; count++) internal.receive(cancelled);
  assert.deepEqual([(await second).error, sent.length], ["57014", 4]);
});
