/** The responses to another edge's link probes. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { test } from "node:test";
import { respondToProbes } from "../../src/edge/links/link-probe.ts";

test("an unchanged response is abbreviated, but not for an older edge", async (t) => {
  let costMs = 70;
  const edge = { reachableRegions: () => ({ north: costMs }), busyInstances: () => [] };
  const server = createServer((socket) => respondToProbes(socket, edge));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const socket = connect((server.address() as AddressInfo).port, "127.0.0.1").setEncoding("latin1");
  t.after(() => {
    socket.end();
    server.close();
  });
  const probe = async (byte: string) => {
    socket.write(byte);
    return (await once(socket, "data"))[0];
  };
  assert.equal(await probe("="), '{"north":70}\n');
  assert.equal(await probe("="), "\n");
  assert.equal(await probe("\n"), '{"north":70}\n');
  costMs = 80;
  assert.equal(await probe("="), '{"north":80}\n');
});
