/** Slow, silent, greedy or malformed clients cost one connection for a while, and affect no other client. */
import assert from "node:assert/strict";
import type { Socket } from "node:net";
import { test } from "node:test";
import { edgeConfig, folder, startHere, until } from "../../edge/parts/edges.ts";
import type { Listener } from "../../edge/parts/origins.ts";
import { openRaw } from "../../edge/parts/raw-client.ts";
import { endlessService, shortLimits, silentService, startServed } from "../../edge/parts/served.ts";
import { service, signed, table, target } from "../../edge/parts/tables.ts";

function startWith(state: string, listener: Listener, more: Partial<typeof shortLimits> = {}) {
  return startServed(state, listener, { limits: { ...shortLimits, ...more } });
}

test("a client times out if it sends nothing, partial headers, a partial body or no further request", async () => {
  using state = folder();
  await using it = await startWith(state.path, (_request, response) => response.end("ok"));
  using silent = openRaw(it.edge.http);
  using halfHead = openRaw(it.edge.http, "GET / HTTP/1.1\r\nHost: a\r\n");
  using halfBody = openRaw(it.edge.http, "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 10\r\n\r\nhalf");
  using idle = openRaw(it.edge.http, "GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  await until(() => idle.text.includes("ok"), "the idle one gets its response first");
  const all = [silent, halfHead, halfBody, idle];
  await until(() => all.every(({ isClosed }) => isClosed), "all are ended", 3000);
});

test("headers sent byte by byte do not extend their deadline", async () => {
  using state = folder();
  await using it = await startWith(state.path, (_request, response) => response.end("ok"));
  using dripping = openRaw(it.edge.http, "GET / HTTP/1.1\r\nHost: a\r\n");
  const drip = setInterval(() => dripping.socket.write("X"), 20);
  try {
    await until(() => dripping.isClosed, "it is ended", 3000);
  } finally {
    clearInterval(drip);
  }
});

test("an event stream outlasts the try timeout, and is closed when idle", async () => {
  using state = folder();
  let beat: NodeJS.Timeout | undefined;
  await using it = await startWith(
    state.path,
    (_request, response) => {
      response.writeHead(200, { "content-type": "text/event-stream" });
      beat = setInterval(() => response.write("data: tick\n\n"), 100);
    },
    { quietForMs: 1000 },
  );
  try {
    using client = openRaw(it.edge.http, "GET /events HTTP/1.1\r\nHost: a\r\n\r\n");
    // `tryTimeoutMs` of these tests is 500.
    await until(() => client.text.split("tick").length > 20, "two seconds of events");
    assert.equal(client.isClosed, false);
    clearInterval(beat);
    await until(() => client.isClosed, "the silent stream is ended", 5000);
    assert.doesNotMatch(client.text, /0\r\n\r\n$/, "and not as if it were complete");
  } finally {
    clearInterval(beat);
  }
});

test("a client that does not read a long response is disconnected, and backpressure reaches the service", async () => {
  using state = folder();
  const { listener, seen } = endlessService();
  await using it = await startWith(state.path, listener);
  using greedy = openRaw(it.edge.http, "GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  greedy.socket.pause();
  const connections = async () => /holdfast_edge_connections (\d+)/.exec(await it.edge.metrics())?.[1];
  await until(async () => (await connections()) === "0", "it is ended", 5000);
  // No more than the kernel's buffers hold on both connections.
  assert.ok(seen.written < 50_000_000, `${seen.written} bytes were read`);
});

test("a client's disconnect aborts its upstream request", async () => {
  using state = folder();
  const { listener, seen } = silentService();
  await using it = await startServed(state.path, listener);
  const leaving = openRaw(it.edge.http, "GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  await until(() => seen.isAsked, "the service is asked");
  leaving.socket.destroy();
  await until(() => seen.isGone, "the request is given up", 5000);
});

test("a client's disconnect is detected even after a pipelined request", async () => {
  using state = folder();
  const { listener, seen } = silentService();
  await using it = await startServed(state.path, listener);
  const request = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
  using client = openRaw(it.edge.http, request);
  await until(() => seen.isAsked, "the service is asked");
  client.socket.write(request, () => client.socket.destroySoon());
  await until(() => seen.isGone, "the service sees that the client has left", 5000);
});

test("a held request leaves the queue when its client disconnects", async () => {
  using state = folder();
  await using edge = await startHere(edgeConfig(state.path));
  await edge.apply(signed(table(1, { services: { orders: service([target("west", 1)]) } })));
  const held = async () => ((await edge.state()) as { held: number }).held;
  const leaving = openRaw(edge.http, "GET / HTTP/1.1\r\nHost: a\r\n\r\n");
  await until(async () => (await held()) === 1, "it is held");
  leaving.socket.destroy();
  await until(async () => (await held()) === 0, "it has left");
});

test("an endless response is streamed as it is written", async () => {
  using state = folder();
  let say: ((text: string) => void) | null = null;
  await using it = await startServed(state.path, (_request, response) => {
    response.writeHead(200, { "content-type": "text/event-stream" });
    say = (text) => response.write(`data: ${text}\n\n`);
    say("first");
  });
  using client = openRaw(it.edge.http, "GET /events HTTP/1.1\r\nHost: a\r\n\r\n");
  await until(() => client.text.includes("data: first"), "the first arrives");
  say!("second");
  await until(() => client.text.includes("data: second"), "the second arrives");
  assert.equal(client.isClosed, false);
});

test("a truncated close-delimited response does not look complete to the client", async () => {
  using state = folder();
  let socket: Socket | null = null;
  await using it = await startServed(state.path, (request, response) => {
    response.write("half");
    if (request.url === "/whole") response.end(", and the rest");
    else socket = request.socket;
  });
  const ask = (path: string) => {
    const client = openRaw(it.edge.http, `GET ${path} HTTP/1.0\r\nHost: a\r\n\r\n`);
    const seen = { client, error: "" };
    client.socket.on("error", ({ message }) => {
      seen.error = message;
    });
    return seen;
  };
  const whole = ask("/whole");
  await until(() => whole.client.isClosed, "it gets a response");
  assert.match(whole.client.text, /half, and the rest$/);
  assert.equal(whole.error, "");
  const broken = ask("/broken");
  await until(() => broken.client.text.endsWith("half"), "the first part arrives");
  socket!.destroy();
  await until(() => broken.client.isClosed, "it is ended");
  assert.match(broken.error, /ECONNRESET/);
});

test("one-byte chunks are coalesced before they are buffered or forwarded", async () => {
  using state = folder();
  let pieces = 0;
  await using it = await startServed(state.path, (request, response) => {
    // A response that has begun may outlast the attempt's timeout.
    response.write("begun");
    request.on("data", () => pieces++).on("end", () => response.end());
  });
  // Long enough to be streamed.
  const long = `100000\r\n${"x".repeat(0x100000)}\r\n`;
  const head = "PUT / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n";
  using client = openRaw(it.edge.http, `${head}${long}${"1\r\nx\r\n".repeat(10_000)}0\r\n\r\n`);
  await until(() => client.text.endsWith("0\r\n\r\n"), "it gets a response");
  assert.ok(pieces < 1000, `it came in ${pieces} pieces`);
});

test("a connection closes after Connection: close, even if the request was fully read by then", async () => {
  using state = folder();
  let end: (() => void) | null = null;
  await using it = await startServed(state.path, (request, response) => {
    response.write("early");
    request.resume().on("end", () => {
      end = () => response.end();
    });
  });
  const head = `PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: ${2_000_000}\r\n\r\n`;
  using client = openRaw(it.edge.http, head);
  await until(() => client.text.includes("early"), "it gets a response before it has sent everything");
  assert.match(client.text, /\r\nconnection: close\r\n/);
  client.socket.write("x".repeat(2_000_000));
  await until(() => end !== null, "all of it arrives");
  end!();
  await until(() => client.isClosed, "it is ended");
});

test("two thousand random requests, mutated and cut anywhere, neither crash the edge nor leave anything behind", async () => {
  using state = folder();
  await using it = await startWith(state.path, (request, response) => {
    request.resume();
    response.end("ok");
  });
  // xorshift32 with a fixed seed, so that a failure can be reproduced.
  let seed = 0x9e3779b9;
  const below = (n: number): number => {
    seed ^= seed << 13;
    seed ^= seed >>> 17;
    seed ^= seed << 5;
    return (seed >>> 0) % n;
  };
  const sound = Buffer.from(
    "POST /x?y=1 HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nX-A: b\r\n\r\n5\r\nhello\r\n0\r\n\r\nGET / HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\n\r\nabc",
    "latin1",
  );
  const run = async (count: number): Promise<void> => {
    for (let n = 0; n < count; n++) {
      using client = openRaw(it.edge.http);
      const bytes = Buffer.from(sound);
      for (let change = below(6); change > 0; change--) bytes[below(bytes.length)] = below(256);
      const cut = below(bytes.length);
      client.socket.write(bytes.subarray(0, cut));
      client.socket.write(bytes.subarray(cut, cut + below(bytes.length - cut + 1)));
      const isDone = () => client.isClosed || client.text.endsWith("ok");
      await until(isDone, `an end to ${JSON.stringify(bytes.toString("latin1"))}`, 10_000);
    }
  };
  await Promise.all(Array.from({ length: 20 }, () => run(100)));
  const answer = await fetch(it.edge.http);
  assert.equal(await answer.text(), "ok");
  await until(async () => /holdfast_edge_held 0\n/.test(await it.edge.metrics()), "nothing is held");
  const { services } = (await it.edge.state()) as { services: { active: number }[] };
  assert.deepEqual(
    services.map(({ active }) => active),
    [0],
  );
});
