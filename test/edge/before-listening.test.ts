/** A worker applies what changed during its start before it binds any address (WORKER-2). */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { test } from "node:test";
import { freePort } from "../../src/adapters/system/free-port.ts";
import type { EdgeConfig } from "../../src/edge/config.ts";
import { Serving } from "../../src/edge/processes/serving.ts";
import { Metrics } from "../../src/edge/telemetry/metrics.ts";
import { edgeConfig, folder, until } from "./parts/edges.ts";

const at = (port: number) => ({ host: "127.0.0.1", port });

function accepts(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(at(port), () => {
      socket.destroy();
      resolve(true);
    }).on("error", () => resolve(false));
  });
}

function servingWith(stateDir: string, more: Partial<EdgeConfig>) {
  const config = edgeConfig(stateDir, more);
  const serving = new Serving({ config, metrics: new Metrics(), logSink: null, sqlTls: null });
  return Object.assign(serving, { [Symbol.asyncDispose]: () => serving.close() });
}

test("a SQL listener that has moved is bound only at its new address, and not before the others", async () => {
  await using otherProgram = createServer().listen(at(0));
  await once(otherProgram, "listening");
  const [oldPort, newPort] = [(otherProgram.address() as AddressInfo).port, await freePort()];
  using place = folder();
  await using serving = servingWith(place.path, { tcp: { db: at(oldPort) } });
  assert.equal(await serving.changeSql({ tcp: { db: at(newPort) }, tcpReads: {} }), "");
  assert.equal(await accepts(newPort), false);
  assert.deepEqual((await serving.listen()).tcp, { db: at(newPort) });
  assert.equal(await accepts(newPort), true);
});

test("the HTTP port of a withdrawn edge stays closed until the withdrawal ends", async () => {
  const port = await freePort();
  using place = folder();
  await using serving = servingWith(place.path, { http: at(port) });
  serving.refuseClients(true);
  await serving.listen();
  assert.equal(await accepts(port), false);
  serving.refuseClients(false);
  await until(() => accepts(port), "the port is open");
});
