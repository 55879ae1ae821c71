/** An edge probes a gate with an SSLRequest and leaves. PostgreSQL logs every reset, but not an orderly close before a login. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { test } from "node:test";
import { edgeConfig, folder, startHere, until } from "../parts/edges.ts";
import { RepeatingGate } from "../parts/repeating-gate.ts";
import { adminToken } from "../parts/tables.ts";
import { sslRequest, startWireClient, startWireServer } from "../parts/wire-server.ts";

test("a client that leaves before its startup packet does not reset the connection to PostgreSQL", async (t) => {
  using state = folder();
  await using postgres = await startWireServer();
  const [listen, target] = [0, postgres.port].map((port) => ({ host: "127.0.0.1", port }));
  assert.ok(listen && target);
  const gates = [{ member: "pg-west", dataStore: "orders-db", listen, target }];
  await using edge = await startHere(edgeConfig(state.path, { gates }));
  const { hostname, port } = new URL(edge.admin);
  const gate = new RepeatingGate({ admin: { host: hostname, port: Number(port) }, token: adminToken });
  t.after(() => gate.close());
  const never = Number.POSITIVE_INFINITY;
  await gate.order({ member: "pg-west", epoch: 1, mode: "open", holdAt: never, cutAt: never });

  using client = startWireClient(edge.gates["pg-west"]?.port ?? 0, sslRequest);
  await until(() => client.received() === "N" && postgres.sockets.size === 1, "the probe has its response");
  const closed = Promise.all([...postgres.sockets].map((socket) => once(socket, "close")));
  client.socket.destroy();
  await assert.doesNotReject(closed);
});
