/** The agents' probes against a real gate and real sockets. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";
import { setImmediate as yieldOnce } from "node:timers/promises";
import { TcpPortProbe } from "../../src/adapters/edge/port-probe.ts";
import { MemberGate } from "../../src/edge/sql/gate/gate.ts";
import { Metrics } from "../../src/edge/telemetry/metrics.ts";
import { monotonicNow } from "../../src/host/monotonic.ts";

async function round(probe: TcpPortProbe) {
  probe.send();
  for (const until = monotonicNow() + 10_000; probe.result === "silent" && monotonicNow() < until;)
    await yieldOnce();
  return probe.result;
}

test("a probe tells a closed gate from an open one, and uses no session or PostgreSQL connection", async (t) => {
  const postgres = createServer(() => assert.fail("the gate connected to PostgreSQL")).listen(0, "127.0.0.1");
  await once(postgres, "listening");
  const target = { host: "127.0.0.1", port: (postgres.address() as AddressInfo).port };
  const gate = new MemberGate(
    { member: "pg-west", dataStore: "db", listen: { ...target, port: 0 }, target },
    new Metrics(),
  );
  t.after(() => Promise.all([gate.close(), postgres[Symbol.asyncDispose]()]));
  const probe = new TcpPortProbe("gate", await gate.listen());
  assert.equal(await round(probe), "closed");
  const until = monotonicNow() + 60_000;
  gate.order({ epoch: 1, mode: "open", holdAt: until, cutAt: until });
  // The connection is replaced during these rounds.
  for (let count = 0; count < 35; count++) assert.equal(await round(probe), "open");
  assert.equal(gate.counts().sessions, 0);
  // A gate holds writes for the RPO or a switchover, and is usable meanwhile.
  gate.order({ epoch: 1, mode: "hold", holdAt: until, cutAt: until });
  probe.disconnect();
  assert.equal(await round(probe), "open");
});

test("a port that resets its connections is reported as rejected by a gate probe, and as open by a replication probe", async () => {
  await using server = createServer((socket) => socket.once("data", () => socket.resetAndDestroy()));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const address = { host: "127.0.0.1", port: (server.address() as AddressInfo).port };
  assert.equal(await round(new TcpPortProbe("gate", address)), "rejected");
  assert.equal(await round(new TcpPortProbe("replication", address)), "open");
});
