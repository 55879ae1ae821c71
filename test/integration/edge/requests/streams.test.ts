/** Requests and responses that go on for as long as their clients wish: event streams, downloads, uploads. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { ServerResponse } from "node:http";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { test } from "node:test";
import { createServer as createTlsServer } from "node:tls";
import { makeCertificate } from "../../../edge/parts/certificates.ts";
import { edgeConfig, folder, startProcess, until } from "../../../edge/parts/edges.ts";
import { openRaw } from "../../../edge/parts/raw-client.ts";
import { startServed } from "../../../edge/parts/served.ts";
import { patient, service, signed, table, target } from "../../../edge/parts/tables.ts";

/** More than an edge keeps of a body before it passes it on. */
const long = "x".repeat(1024 * 1024 + 1);

/** More than the 64 requests that an edge first sends to a service at once, and than its 512 connections. */
const many = 600;

test("clients of event streams leave room for all others", async () => {
  using state = folder();
  const streams = new Set<ServerResponse>();
  await using it = await startServed(state.path, ({ url }, response) => {
    if (url !== "/events") response.end("ok");
    else streams.add(response.writeHead(200, { "content-type": "text/event-stream" }));
    response.flushHeaders();
  });
  const clients = Array.from({ length: many }, () =>
    openRaw(it.edge.http, "GET /events HTTP/1.1\r\nHost: a\r\n\r\n"),
  );
  try {
    await until(() => streams.size === many, "all of them listen");
    const answer = await fetch(it.edge.http);
    assert.equal(await answer.text(), "ok");
    assert.equal(answer.headers.get("x-holdfast-held-ms"), "0");
  } finally {
    for (const client of clients) client[Symbol.dispose]();
  }
  const isFree = async () =>
    ((await it.edge.state()) as { upstreams: { inFlight: number }[] }).upstreams[0]?.inFlight === 0;
  await until(isFree, "those who left are not counted");
});

test("clients that upload slowly leave room for all others", async () => {
  using state = folder();
  let uploads = 0;
  await using it = await startServed(state.path, (request, response) => {
    if (request.method === "GET") response.end("ok");
    else uploads++;
  });
  const head = `POST / HTTP/1.1\r\nHost: a\r\nContent-Length: ${2 * long.length}\r\n\r\n`;
  const clients = Array.from({ length: 70 }, () => openRaw(it.edge.http, head));
  try {
    for (const { socket } of clients) socket.write(long);
    await until(() => uploads === clients.length, "all of them upload");
    const answer = await fetch(it.edge.http);
    assert.equal(await answer.text(), "ok");
    assert.equal(answer.headers.get("x-holdfast-held-ms"), "0");
  } finally {
    for (const client of clients) client[Symbol.dispose]();
  }
});

const known = `Content-Length: ${20 * long.length}`;
for (const [how, framing, isTls] of [
  ["of known length", known, false],
  ["in chunks", "Transfer-Encoding: chunked", false],
  ["over TLS", known, true],
] as const)
  test(`UPSTREAM-4: a service that refuses an upload ${how} and closes is heard`, async () => {
    using state = folder();
    const { certFile, keyFile } = makeCertificate(state.path, "service", ["localhost"]);
    const refusal =
      "HTTP/1.1 413 Content Too Large\r\nConnection: close\r\nContent-Length: 8\r\n\r\ntoo long";
    // It reads nothing but the beginning, so that the kernel resets the connection.
    const refuse = (socket: Socket) => {
      socket
        .on("error", () => undefined)
        .once("data", () => socket.pause().end(refusal, () => socket.destroy()));
    };
    const hasty = isTls
      ? createTlsServer({ cert: readFileSync(certFile), key: readFileSync(keyFile) }, refuse)
      : createServer(refuse);
    await once(hasty.listen(0, "127.0.0.1"), "listening");
    hasty.unref();
    await using edge = await startProcess(edgeConfig(state.path), "inherit", {
      NODE_EXTRA_CA_CERTS: certFile,
    });
    const { port } = hasty.address() as AddressInfo;
    const url = `${isTls ? "https" : "http"}://localhost:${port}`;
    const orders = service([{ ...target("west", port), url }], { rules: patient });
    await edge.apply(signed(table(1, { services: { orders } })));
    for (let turn = 0; turn < 5; turn++) {
      using client = openRaw(edge.http, `POST / HTTP/1.1\r\nHost: a\r\n${framing}\r\n\r\n`);
      const piece = how === "in chunks" ? `${long.length.toString(16)}\r\n${long}\r\n` : long;
      for (let sent = 0; sent < 19; sent++) client.socket.write(piece);
      await until(() => client.text.includes("\r\n\r\n"), "it is answered");
      assert.match(client.text, /^HTTP\/1.1 413 .*too long$/s);
    }
    hasty.close();
  });

test("a refused client may send all of its upload before it reads the refusal", async () => {
  using state = folder();
  await using it = await startServed(state.path, (_request, response) => response.writeHead(413).end());
  const client = connect({ port: Number(new URL(it.edge.http).port), allowHalfOpen: true });
  try {
    client.on("error", () => undefined);
    client.write("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n");
    client.write(`${long.length.toString(16)}\r\n${long}\r\n`);
    const [refusal] = (await once(client, "data")) as [Buffer];
    assert.match(refusal.toString(), /^HTTP\/1.1 413 /);
    const enoughAt = performance.now() + 2500;
    await until(() => {
      client.write("1\r\nx\r\n");
      return client.destroyed || enoughAt < performance.now();
    }, "all is sent");
    assert.equal(client.destroyed, false);
  } finally {
    client.destroy();
  }
});
