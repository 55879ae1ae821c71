/** Streams through a real edge close when their instance is frozen, and stay while it lives. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:http2";
import { connect as connectTcp } from "node:net";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { targetOf } from "../../../../src/core/traffic/endpoints/instances.ts";
import { edgeConfig, folder, startHere, until } from "../../../edge/parts/edges.ts";
import { endpointOf, listedSource } from "../../../edge/parts/instances.ts";
import { startOriginProcess } from "../../../edge/parts/origins.ts";
import { service, signed, table, target } from "../../../edge/parts/tables.ts";
import { soundFields } from "../../../edge/parts/websockets.ts";

async function startGrpc() {
  const program = fileURLToPath(new URL("../../../edge/parts/grpc-process.ts", import.meta.url));
  const child = spawn(process.execPath, [program], { stdio: ["ignore", "pipe", "inherit"] });
  const port = Number(String(await once(child.stdout, "data")));
  const targets = [targetOf({ ...endpointOf("west", [listedSource({ port })]), protocol: "grpc" })];
  const route = service(targets, { grpc: { readOnly: [], idempotent: [] } });
  return { child, route, [Symbol.dispose]: () => void child.kill("SIGKILL") };
}

test("event, WebSocket and gRPC streams close if their instance freezes, but not if it is idle or briefly missing from the routing table", async (t) => {
  using state = folder();
  await using frozen = await startOriginProcess("frozen");
  await using quiet = await startOriginProcess("quiet");
  using frozenGrpc = await startGrpc();
  using quietGrpc = await startGrpc();
  await using edge = await startHere(edgeConfig(state.path, { graceMs: 100, drainMs: 5000 }));
  const services = {
    frozen: service([target("west", frozen.port)]),
    quiet: service([target("west", quiet.port)]),
    "frozen-grpc": frozenGrpc.route,
    "quiet-grpc": quietGrpc.route,
  };
  await edge.apply(signed(table(1, { services })));
  const session = connect(edge.http).on("error", () => undefined);
  t.after(() => session.destroy());
  const closed: string[] = [];
  for (const host of ["frozen", "quiet"]) {
    for (const fields of ["accept: text/event-stream", soundFields]) {
      const socket = connectTcp(Number(new URL(edge.http).port), "127.0.0.1").on("error", () => undefined);
      socket
        .on("close", () => closed.push(host))
        .write(`GET /events HTTP/1.1\r\nhost: ${host}\r\n${fields}\r\n\r\n`);
      assert.match(String(await once(socket, "data")), /^HTTP\/1.1 (200|101)/);
    }
    for (const method of ["Waiting", "Begun"]) {
      const headers = { ":method": "POST", ":authority": `${host}-grpc`, ":path": `/test.Watch/${method}` };
      const call = session.request({ ...headers, "content-type": "application/grpc" });
      call.on("error", () => undefined).on("close", () => closed.push(host));
      call.resume().end(Buffer.alloc(5));
      if (method === "Begun") await once(call, "response");
    }
  }
  await edge.apply(
    signed(table(2, { services: { ...services, quiet: service([target("central", quiet.port)]) } })),
  );
  await edge.apply(signed(table(3, { services })));
  assert.deepEqual(closed, []);
  for (const { child } of [frozen, frozenGrpc]) child.kill("SIGSTOP");
  await until(() => 4 <= closed.length, "the streams of the frozen instances close", 18_000);
  // The quiet streams have then been silent for two more sweeps.
  await pause(2000);
  assert.deepEqual(closed, ["frozen", "frozen", "frozen", "frozen"]);
});
