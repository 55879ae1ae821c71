/** Clients and services that leave a request or response unfinished, or finish it late. */
import assert from "node:assert/strict";
import { connect } from "node:http2";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import type { EdgeConfig } from "../../../../src/edge/config.ts";
import { edgeConfig, folder, startHere, until } from "../../../edge/parts/edges.ts";
import { readAll, startOrigin } from "../../../edge/parts/origins.ts";
import { openRaw } from "../../../edge/parts/raw-client.ts";
import { shortLimits, startServed } from "../../../edge/parts/served.ts";
import { rules, service, signed, table, target } from "../../../edge/parts/tables.ts";

const hasty = { ...rules, tryTimeoutMs: 200, holdMaxMs: 1000 };

/** More than an edge buffers of a body before it streams it. */
const long = Buffer.alloc(1024 * 1024 + 1, "x");

test("an incomplete error response does not leak its upstream connection", async () => {
  using state = folder();
  let asked = 0;
  let open = 0;
  await using west = await startOrigin(({ socket }, response) => {
    asked++;
    open++;
    socket.on("close", () => open--);
    response.writeHead(503, { "x-holdfast-retry": "nothing-done", "content-length": 100 }).write("half");
  });
  await using edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", west.port)], { rules: { ...hasty, answerTimeoutMs: 1000 } });
  await edge.apply(signed(table(1, { services: { orders } })));
  assert.ok(500 < (await fetch(edge.http)).status);
  assert.ok(1 < asked);
  await until(() => open === 0, "its connections are closed", 10_000);
});

test("EXCHANGE-6: an upload may outlast the try timeout and the hold time", async () => {
  using state = folder();
  await using west = await startOrigin(async (request, response) => {
    let bytes = 0;
    for await (const chunk of request) bytes += (chunk as Buffer).length;
    response.end(`${bytes} bytes`);
  });
  await using edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", west.port)], { rules: hasty });
  await edge.apply(signed(table(1, { services: { orders } })));
  using upload = openRaw(edge.http, "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n");
  upload.socket.write(`${long.length.toString(16)}\r\n${long.toString()}\r\n`);
  const enoughAt = performance.now() + 2 * hasty.holdMaxMs;
  let pieces = 0;
  for (; performance.now() < enoughAt && upload.text === ""; pieces++) {
    upload.socket.write("1\r\nx\r\n");
    await sleep(20);
  }
  upload.socket.write("0\r\n\r\n");
  await untilAnswered(upload);
  assert.match(upload.text, new RegExp(`^HTTP/1.1 200 [^]*${long.length + pieces} bytes`));
});

test("EXCHANGE-6: clients that stop in the middle of an upload do not eject its service", async () => {
  using state = folder();
  await using west = await startOrigin((request, response) => {
    // Once ejected, it stays ejected.
    if (request.url === "/healthz") response.writeHead(500).end();
    else request.resume();
  });
  const limits = { ...shortLimits, headWithinMs: 3000, bodyWithinMs: 2 * hasty.holdMaxMs };
  await using edge = await startHere(edgeConfig(state.path, { limits }));
  const orders = service([target("west", west.port)], { rules: hasty });
  await edge.apply(signed(table(1, { services: { orders } })));
  const head = `POST / HTTP/1.1\r\nHost: a\r\nContent-Length: ${2 * long.length}\r\n\r\n`;
  const uploads = Array.from({ length: 6 }, () => openRaw(edge.http, head));
  for (const { socket } of uploads) socket.write(long);
  for (const upload of uploads) await untilAnswered(upload);
  for (const upload of uploads)
    assert.match(upload.text, /^HTTP\/1.1 408 .*the request body stopped after \d+ bytes/s);
  assert.match(await edge.metrics(), /holdfast_edge_breaker_open\{[^}]*\} 0/);
});

test("the body timeout no longer applies once a long body is complete, over HTTP/1.1 and HTTP/2", async () => {
  const limits = { ...shortLimits, headWithinMs: 3000, bodyWithinMs: 3000 };
  const answersOf = async (more: Partial<EdgeConfig>, ask: (http: string) => Promise<string>) => {
    using state = folder();
    await using it = await startServed(
      state.path,
      async (request, response) => {
        const body = await readAll(request);
        await sleep(limits.bodyWithinMs + 1000);
        response.end(`${body.length} bytes`);
      },
      { limits, ...more },
    );
    return await ask(it.edge.http);
  };
  const one = answersOf({}, async (http) => (await fetch(http, { method: "POST", body: long })).text());
  const http2 = { tls: true, cleartext: true, streamsMax: 100, resetBurst: 50, resetsPerSecond: 1 };
  const two = answersOf({ http2 }, async (http) => {
    const session = connect(http);
    const stream = session.request({ ":path": "/", ":method": "POST" });
    stream.end(long);
    try {
      return await text(stream);
    } finally {
      session.destroy();
    }
  });
  const whole = `${long.length} bytes`;
  assert.deepEqual(await Promise.all([one, two]), [whole, whole]);
});

test("the drain deadline applies even if the target was ejected and restored meanwhile", async () => {
  using state = folder();
  let isWell = false;
  await using central = await startOrigin(({ url, socket }, response) => {
    if (url === "/healthz") response.writeHead(isWell ? 200 : 500).end();
    else if (url === "/events") response.writeHead(200).write("first");
    else socket.destroy();
  });
  await using west = await startOrigin((_request, response) => response.end("west"));
  await using edge = await startHere(edgeConfig(state.path, { drainMs: 4000 }));
  const before = [target("central", central.port)];
  await edge.apply(signed(table(1, { services: { orders: service(before, { rules: hasty }) } })));
  using events = openRaw(edge.http, "GET /events HTTP/1.1\r\nHost: a\r\n\r\n");
  await until(() => events.text.includes("first"), "events come");
  for (let at = 0; at < 3; at++) await fetch(edge.http, { method: "POST", body: "no key" });
  const isEjected = async () => /breaker_open\{region="central"[^}]*\} 1/.test(await edge.metrics());
  await until(isEjected, "it is ejected");
  const services = { orders: service([...before, target("west", west.port)], { rules: hasty }) };
  const regions = { west: "active", central: "drained" } as const;
  assert.equal((await edge.apply(signed(table(2, { services, regions })))).kind, "applied");
  isWell = true;
  await until(async () => !(await isEjected()), "it is back");
  await until(() => events.isClosed, "its events end", 8000);
});

function untilAnswered(client: { readonly text: string }): Promise<void> {
  return until(() => client.text !== "", "it gets a response", 10_000);
}
