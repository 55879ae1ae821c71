/** How an edge forwards HTTP requests and responses. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect as connectHttp2 } from "node:http2";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { edgeConfig, folder, startHere } from "../parts/edges.ts";
import { readAll, startOrigin } from "../parts/origins.ts";
import { patient, service, signed, table, target } from "../parts/tables.ts";

test("a request reaches the service in the edge's own region, and the response headers show its route", async () => {
  using state = folder();
  await using west = await startOrigin((request, response) => {
    response.setHeader("x-epoch", "7");
    response.end(`west ${request.headers["x-forwarded-for"]} ${request.headers.traceparent}`);
  });
  await using central = await startOrigin((_request, response) => response.end("central"));
  await using edge = await startHere(edgeConfig(state.path));
  const route = service([target("central", central.port), target("west", west.port)], { rules: patient });
  assert.equal((await edge.apply(signed(table(3, { services: { orders: route } })))).kind, "applied");

  const answer = await fetch(`${edge.http}/orders/1`, {
    headers: { "x-request-id": "request-0001", traceparent: "00-1-2-01" },
  });
  assert.equal(await answer.text(), "west 127.0.0.1 00-1-2-01");
  assert.equal(answer.headers.get("x-epoch"), "7");
  assert.equal(answer.headers.get("x-holdfast-region"), "west");
  assert.equal(answer.headers.get("x-holdfast-edge"), "edge-west");
  assert.equal(answer.headers.get("x-holdfast-generation"), "3");
  assert.equal(answer.headers.get("x-request-id"), "request-0001");
  assert.equal(answer.headers.get("x-holdfast-tries"), "1");
  assert.equal(answer.headers.get("x-holdfast-held-ms"), "0");
});

test("an edge without a table refuses requests, and reports that it is not ready", async () => {
  using state = folder();
  await using edge = await startHere(edgeConfig(state.path));
  const answer = await fetch(`${edge.http}/`);
  assert.equal(answer.status, 503);
  assert.equal(answer.headers.get("content-type"), "application/problem+json");
  assert.equal(((await answer.json()) as { code: string }).code, "HOLDFAST_NO_TABLE");
  assert.equal((await fetch(`${edge.admin}/readyz`)).status, 503);
  assert.equal((await fetch(`${edge.http}/.holdfast/readyz`)).status, 503);
  assert.equal((await fetch(`${edge.http}/.holdfast/livez`)).status, 200);
});

test("buffered and streamed bodies of every size arrive complete", async () => {
  using state = folder();
  await using west = await startOrigin(async (request, response) => {
    const text = await readAll(request);
    response.end(`${text.length}`);
  });
  await using edge = await startHere(edgeConfig(state.path));
  const orders = service([target("west", west.port)], { rules: patient });
  await edge.apply(signed(table(1, { services: { orders } })));
  for (const size of [0, 1, 1024, 1024 * 1024, 1024 * 1024 + 1, 5_000_000]) {
    const answer = await fetch(edge.http, { method: "POST", body: "x".repeat(size) });
    assert.equal(await answer.text(), String(size));
  }
});

test("extension methods are forwarded, and never retried", async () => {
  using state = folder();
  const seen: string[] = [];
  await using west = await startOrigin(({ method, url, socket }, response) => {
    if (url === "/healthz") response.end();
    else if (seen.push(`${method}`) % 2 === 1) response.writeHead(207).end(method);
    else socket.destroy();
  });
  await using edge = await startHere(edgeConfig(state.path));
  await edge.apply(signed(table(1, { services: { orders: service([target("west", west.port)]) } })));
  for (const method of ["PROPFIND", "M-SEARCH", "PURGE"]) {
    const answer = await fetch(edge.http, { method });
    assert.deepEqual([answer.status, await answer.text()], [207, method]);
    assert.equal((await fetch(edge.http, { method })).status, 502);
  }
  assert.equal(seen.length, 6);
});

test("after a refused connection, a request of any method is retried in the next region", async () => {
  using state = folder();
  await using central = await startOrigin((_request, response) => response.end("central"));
  await using edge = await startHere(edgeConfig(state.path));
  const route = service([target("west", 1), target("central", central.port)], { rules: patient });
  await edge.apply(signed(table(1, { services: { orders: route } })));
  const answer = await fetch(edge.http, { method: "POST", body: "no key" });
  assert.equal(await answer.text(), "central");
  assert.equal(answer.headers.get("x-holdfast-tries"), "2");
});

test("UTF-8 in a target reaches the service as a browser would have sent it", async () => {
  await using west = await startOrigin(({ url }, response) => response.end(url));
  using own = folder();
  await using edge = await startHere(edgeConfig(own.path));
  await edge.apply(signed(table(1, { services: { orders: service([target("west", west.port)]) } })));
  const socket = connect(Number(new URL(edge.http).port), "127.0.0.1");
  socket.write("GET /voilà?q=ö HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n");
  assert.match((await socket.toArray()).join(""), /\r\n\/voil%C3%A0\?q=%C3%B6/);
});

test("forwarding headers are accepted only from trusted networks", async () => {
  await using west = await startOrigin(({ headers }, response) => {
    const output = ["for", "proto", "host", "port"].map((name) => headers[`x-forwarded-${name}`]);
    response.end(
      JSON.stringify([...output, headers["x-real-ip"], headers.x_forwarded_prefix, headers.forwarded]),
    );
  });
  const headers = {
    "x-forwarded-for": "192.0.2.1",
    "x-forwarded-proto": "https",
    "x-forwarded-host": "shop.example",
    "x-forwarded-port": "8443",
    "x-real-ip": "192.0.2.1",
    x_forwarded_prefix: "/shop",
    forwarded: "for=192.0.2.1;proto=https",
  };
  const received = async (trustedProxies: string[]): Promise<unknown> => {
    using own = folder();
    await using edge = await startHere(edgeConfig(own.path, { trustedProxies }));
    await edge.apply(signed(table(1, { services: { orders: service([target("west", west.port)]) } })));
    const { host } = new URL(edge.http);
    const text = await (await fetch(edge.http, { headers })).text();
    return JSON.parse(text.replaceAll(host, "edge"));
  };
  const ours = 'for=127.0.0.1;host="edge";proto=http';
  for (const trusted of [[], ["10.0.0.0/8", "::1"]])
    assert.deepEqual(await received(trusted), ["127.0.0.1", "http", "edge", null, "192.0.2.1", null, ours]);
  for (const trusted of [["127.0.0.1"], ["fd00::/8", "127.0.0.0/8"]])
    assert.deepEqual(await received(trusted), [
      "192.0.2.1, 127.0.0.1",
      "https",
      "shop.example",
      "8443",
      "192.0.2.1",
      null,
      `for=192.0.2.1;proto=https, ${ours}`,
    ]);
});

test("traceparent is forwarded unchanged, and a trace is started only if configured", async () => {
  await using west = await startOrigin(({ headers }, response) => response.end(String(headers.traceparent)));
  const received = async (traceparent: "pass" | "begin", headers: Record<string, string> = {}) => {
    using own = folder();
    await using edge = await startHere(edgeConfig(own.path, { traceparent }));
    await edge.apply(signed(table(1, { services: { orders: service([target("west", west.port)]) } })));
    return (await fetch(edge.http, { headers })).text();
  };
  const trace = { traceparent: "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-00" };
  for (const mode of ["pass", "begin"] as const) assert.equal(await received(mode, trace), trace.traceparent);
  assert.equal(await received("pass"), "undefined");
  const begun = [await received("begin"), await received("begin")];
  for (const each of begun) assert.match(each, /^00-[0-9a-f]{32}-[0-9a-f]{16}-01$/);
  assert.notEqual(begun[0], begun[1]);
});

test("early hints precede the response over HTTP/1.1 and HTTP/2, and are never sent to an HTTP/1.0 client", async () => {
  using state = folder();
  await using west = await startOrigin((request, response) => {
    response.writeEarlyHints({ link: "</a.css>; rel=preload; as=style" }, () => {
      response.writeProcessing();
      response.end(String(request.headers.via));
    });
  });
  const http2 = { tls: true, cleartext: true, streamsMax: 10, resetBurst: 50, resetsPerSecond: 1 };
  await using edge = await startHere(edgeConfig(state.path, { http2 }));
  await edge.apply(signed(table(1, { services: { orders: service([target("west", west.port)]) } })));
  const { hostname, port } = new URL(edge.http);
  const say = async (version: string) => {
    const socket = connect(Number(port), hostname);
    socket.write(`GET / HTTP/${version}\r\nhost: a\r\nvia: 1.1 cdn\r\nconnection: close\r\n\r\n`);
    return text(socket);
  };
  assert.match(
    await say("1.1"),
    /^HTTP\/1\.1 103 Early Hints\r\nlink: <\/a\.css>; rel=preload; as=style\r\n\r\nHTTP\/1\.1 102 Processing\r\n\r\nHTTP\/1\.1 200 OK\r\n.*1\.1 cdn, 1\.1 holdfast$/is,
  );
  assert.match(await say("1.0"), /^HTTP\/1\.1 200 OK\r\n.*1\.1 cdn, 1\.0 holdfast$/s);
  const session = connectHttp2(edge.http);
  const stream = session.request({ ":path": "/" });
  const [hints] = await once(stream, "headers");
  assert.deepEqual([hints[":status"], hints.link], [103, "</a.css>; rel=preload; as=style"]);
  assert.equal(await text(stream), "2.0 holdfast");
  session.destroy();
});

test("an HTTP/1.0 request without Host is served, with the edge's address as its Host", async () => {
  using state = folder();
  await using west = await startOrigin((request, response) => response.end(`for ${request.headers.host}`));
  await using edge = await startHere(edgeConfig(state.path));
  const route = service([target("west", west.port)], { rules: patient });
  await edge.apply(signed(table(1, { services: { orders: route } })));
  const { hostname, port, host } = new URL(edge.http);
  const ask = async (head: string) => {
    const client = connect(Number(port), hostname);
    client.write(`${head}\r\n\r\n`);
    return await text(client);
  };
  assert.match(await ask("GET / HTTP/1.0"), new RegExp(`^HTTP/1.1 200 .*for ${host}$`, "s"));
  assert.match(await ask("GET /.holdfast/readyz HTTP/1.0"), /^HTTP\/1.1 200 /);
  assert.match(await ask("GET / HTTP/1.1"), /^HTTP\/1.1 400 /);
});
