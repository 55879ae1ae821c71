/** CLIENT-3: an upload has no time limit while it makes progress, and gets a 408 when it stalls. */
import assert from "node:assert/strict";
import { connect } from "node:http2";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { folder, until } from "../../../edge/parts/edges.ts";
import { readAll } from "../../../edge/parts/origins.ts";
import { openRaw } from "../../../edge/parts/raw-client.ts";
import { shortLimits, startServed } from "../../../edge/parts/served.ts";

const limits = { ...shortLimits, headWithinMs: 1500, bodyWithinMs: 1500 };
const http2 = { tls: true, cleartext: true, streamsMax: 100, resetBurst: 50, resetsPerSecond: 1 };
const pieces = 12;

/** The edge buffers a body below 1 MiB, and streams a larger one. */
for (const pieceBytes of [1000, 200_000])
  test(`a steady upload of ${pieces * pieceBytes} bytes outlasts the body timeout, over HTTP/1.1 and HTTP/2`, async () => {
    using state = folder();
    await using it = await startServed(
      state.path,
      async (request, response) => response.end(`${(await readAll(request)).length} bytes`),
      { limits, http2 },
    );
    const piece = Buffer.alloc(pieceBytes, "x");
    const head = `POST / HTTP/1.1\r\nHost: a\r\nContent-Length: ${pieces * pieceBytes}\r\n\r\n`;
    using one = openRaw(it.edge.http, head);
    const session = connect(it.edge.http);
    const two = session.request({ ":path": "/", ":method": "POST" }).setEncoding("utf8");
    let text = "";
    two.on("data", (part: string) => {
      text += part;
    });
    for (let sent = 0; sent < pieces; sent++) {
      one.socket.write(piece);
      two.write(piece);
      await sleep((3 * limits.bodyWithinMs) / pieces);
    }
    two.end();
    await until(() => one.text.includes("bytes") && text.includes("bytes"), "both get a response");
    assert.match(one.text, new RegExp(`^HTTP/1.1 200 .*${pieces * pieceBytes} bytes$`, "s"));
    assert.equal(text, `${pieces * pieceBytes} bytes`);
    session.destroy();
  });

for (const sentBytes of [1000, 1_200_000])
  test(`an upload that stops after ${sentBytes} bytes gets a 408, over HTTP/1.1 and HTTP/2`, async () => {
    using state = folder();
    let gone = 0;
    await using it = await startServed(
      state.path,
      (request) => {
        request.resume().on("error", () => gone++);
      },
      { limits, http2 },
    );
    const piece = Buffer.alloc(sentBytes, "x");
    using one = openRaw(it.edge.http, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 5000000\r\n\r\n");
    one.socket.write(piece);
    const session = connect(it.edge.http);
    const two = session.request({ ":path": "/", ":method": "POST" });
    let status = 0;
    two.on("response", (fields) => {
      status = fields[":status"] ?? 0;
    });
    two.on("error", () => undefined).write(piece);
    await until(() => one.text !== "" && status !== 0, "both get a response");
    assert.match(
      one.text,
      new RegExp(`^HTTP/1.1 408 .*the request body stopped after ${sentBytes} bytes`, "s"),
    );
    assert.equal(status, 408);
    if (sentBytes > 1024 * 1024) await until(() => gone === 2, "the service is notified");
    session.destroy();
  });

test("HTTP/2 flow-control windows are large enough for a high-latency link", async () => {
  using state = folder();
  await using it = await startServed(state.path, (_request, response) => response.end(), { http2 });
  const session = connect(it.edge.http);
  try {
    await until(() => session.remoteSettings !== undefined && !session.connecting, "it is connected");
    await until(
      () => 1024 * 1024 <= (session.remoteSettings.initialWindowSize ?? 0),
      "1 MiB for each stream",
    );
    await until(() => 4 * 1024 * 1024 <= (session.state.remoteWindowSize ?? 0), "4 MiB for all");
  } finally {
    session.destroy();
  }
});
