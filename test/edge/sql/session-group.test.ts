/** What the sessions of a gate share. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";
import { gateProbe } from "../../../src/core/model/database/reachability.ts";
import { ProbeResponder } from "../../../src/edge/sql/gate/probe-responder.ts";
import { SessionGroup } from "../../../src/edge/sql/gate/session-group.ts";
import { Metrics } from "../../../src/edge/telemetry/metrics.ts";
import { until } from "../parts/edges.ts";
import {
  cancelRequest,
  sslRequest,
  startup,
  startWireClient,
  startWireServer,
} from "../parts/wire-server.ts";

test("a gate keeps its cached catalog across lease renewals, and discards it in a new epoch", () => {
  const group = new SessionGroup({
    member: "pg-west",
    target: { host: "127.0.0.1", port: 1 },
    tls: null,
    edges: { recordHeartbeat: () => undefined, tryAccept: () => false },
    metrics: new Metrics(),
    isForReaders: false,
  });
  const catalogIn = (epoch: number) => {
    const never = Number.POSITIVE_INFINITY;
    group.applyCommand({ epoch, mode: "open", holdAt: never, cutAt: never });
    return group.catalogOf("orders");
  };
  const first = catalogIn(1);
  assert.equal(catalogIn(1), first);
  assert.notEqual(catalogIn(3), first);
});

test("a gate at its session limit resets logins, but serves cancel requests and probes", async (t) => {
  await using postgres = await startWireServer("one", { hasKey: true });
  const probes = new ProbeResponder(() => true);
  const group = new SessionGroup({
    member: "pg-west",
    target: { host: "127.0.0.1", port: postgres.port },
    tls: null,
    edges: {
      recordHeartbeat: () => undefined,
      tryAccept: (socket, bytes) => probes.tryAccept(socket, bytes),
    },
    metrics: new Metrics(),
    isForReaders: false,
    sessionsMax: 1,
  });
  const never = Number.POSITIVE_INFINITY;
  group.applyCommand({ epoch: 1, mode: "open", holdAt: never, cutAt: never });
  const server = createServer({ allowHalfOpen: true }, (socket) => group.admit(socket, socket));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    group.close();
    server.close();
  });
  const { port } = server.address() as AddressInfo;
  const responseTo = async (first: Buffer) => {
    using client = startWireClient(port, first);
    await until(() => client.isClosed || client.received() !== "", "the gate responds or closes");
    return client.received();
  };
  using session = startWireClient(port);
  await until(() => session.received().endsWith("I"), "the first client is logged in");

  assert.deepEqual([await responseTo(startup()), postgres.connections()], ["", 1]);
  await responseTo(cancelRequest);
  assert.deepEqual(
    [postgres.cancelled(), await responseTo(sslRequest), await responseTo(Buffer.from(gateProbe.request))],
    [1, "N", gateProbe.open],
  );
  using pipelined = startWireClient(port, Buffer.concat([sslRequest, startup()]));
  await until(() => pipelined.isClosed, "a login behind an encryption request is reset too");
});
