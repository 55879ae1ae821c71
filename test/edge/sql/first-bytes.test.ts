/** A gate connects to PostgreSQL only for a connection that has turned out to be a PostgreSQL client. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { test } from "node:test";
import { until } from "../parts/edges.ts";
import { startQueriedGate } from "./queried-gate.ts";

test("a lease renewal that arrives before an edge's first bytes leaves no unused connection to PostgreSQL", async (t) => {
  await using gate = await startQueriedGate();
  t.mock.method(gate.side, "tryAccept", () => true);
  const edge = connect(gate.port, "127.0.0.1");
  t.after(() => edge.resetAndDestroy());
  await until(() => gate.side.sessions.size === 1, "the gate has the connection");
  gate.order("open");
  edge.write("a greeting");
  await until(() => gate.side.sessions.size === 0, "the connection is taken over");
  using _client = await gate.connect();
  assert.equal(gate.postgres.sockets.size, 1);
});

test("a TCP health check is closed without a login", { timeout: 8000 }, async (t) => {
  await using gate = await startQueriedGate();
  const logins = t.mock.method(gate.side, "tryAcquireLoginPermit");
  await once(connect(gate.port, "127.0.0.1").end().resume(), "close").catch(() => undefined);
  assert.equal(logins.mock.callCount(), 0);
});
