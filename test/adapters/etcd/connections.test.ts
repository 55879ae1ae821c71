/** Connections to a member that shuts down. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type Http2Session } from "node:http2";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { Connections } from "../../../src/adapters/etcd/connections.ts";

test("a call right after the GOAWAY of an idle connection reconnects, and the process survives", async (t) => {
  const server = createServer((_request, response) => response.end()).listen(0, "127.0.0.1");
  const connections = new Connections(async () => ({}));
  t.after(() => {
    connections.close();
    server.close();
  });
  await once(server, "listening");
  const accepted = once(server, "session");
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const { session } = await connections.shared(url, { ms: 10_000, signal: t.signal });
  const call = () => session.request("GET", "/", {}, {});
  const first = await call();
  const idle = first.session as Http2Session;
  await once(first.resume(), "close");
  const closed = new Promise((resolve) => idle.once("close", resolve));
  const second = new Promise<typeof first>((resolve) => idle.once("goaway", () => resolve(call())));
  ((await accepted)[0] as Http2Session).goaway();
  const stream = await second;
  const [headers] = await once(stream.resume(), "response");
  await Promise.all([closed, once(stream, "close")]);
  assert.equal(headers[":status"], 200);
});
