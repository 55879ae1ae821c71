/** grpcurl, and with it Go's gRPC client, through an edge. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { targetOf } from "../../../src/core/traffic/endpoints/instances.ts";
import { edgeConfig, folder, startHere } from "../../edge/parts/edges.ts";
import { startEcho } from "../../edge/parts/grpc.ts";
import { endpointOf, listedSource } from "../../edge/parts/instances.ts";
import { patient, service, signed, table } from "../../edge/parts/tables.ts";

const program = "/opt/holdfast-parts/bin/grpcurl";
const skip = !existsSync(program) && "grpcurl is not installed";
const definition = `syntax = "proto3";
package test;
message Text { string text = 1; }
service Echo {
  rpc Unary(Text) returns (Text);
  rpc Split(Text) returns (stream Text);
  rpc Join(stream Text) returns (Text);
  rpc Bidi(stream Text) returns (stream Text);
}`;

test("grpcurl gets the same messages, status and trailers as on a direct connection, in all four call types", {
  skip,
}, async () => {
  using state = folder();
  await using echo = await startEcho();
  await using edge = await startHere(edgeConfig(state.path, { graceMs: 100 }));
  const target = targetOf({ ...endpointOf("west", [listedSource(echo)]), protocol: "grpc" });
  const grpc = { readOnly: [], idempotent: [] };
  await edge.apply(signed(table(1, { services: { echo: service([target], { rules: patient, grpc }) } })));
  writeFileSync(join(state.path, "echo.proto"), definition);

  const call = (address: string, method: string, texts: readonly string[]) =>
    new Promise<{ code: unknown; output: string }>((resolve) => {
      const data = texts.map((text) => JSON.stringify({ text })).join("");
      const args = ["-v", "-plaintext", "-proto", "echo.proto", "-d", data, address, `test.Echo/${method}`];
      execFile(program, args, { cwd: state.path }, (error, stdout, stderr) =>
        resolve({
          code: error?.code ?? 0,
          output: stdout.replace(/^(date|x-request-id|x-holdfast-).*\n/gm, "") + stderr,
        }),
      );
    });
  // grpcurl exits with 64 plus the status.
  for (const [code, method, ...texts] of [
    [0, "Unary", "a"],
    [69, "Unary", "fail 5"],
    [0, "Split", "a,b,c"],
    [77, "Split", "a,fail 13"],
    [0, "Join", "a", "b"],
    [67, "Join", "a", "fail 3"],
    [0, "Bidi", "a", "b"],
    [73, "Bidi", "a", "fail 9"],
  ] as const) {
    const direct = await call(`127.0.0.1:${echo.port}`, method, texts);
    assert.equal(direct.code, code, direct.output);
    assert.deepEqual(await call(new URL(edge.http).host, method, texts), direct);
  }
});
