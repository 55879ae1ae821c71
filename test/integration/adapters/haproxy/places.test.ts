/** How a real HAProxy finds its servers: default ports, changing DNS records, TLS, and idle responses. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import dns from "node:dns";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer, type RequestListener } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { mock, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { HaproxyRouter } from "../../../../src/adapters/haproxy/haproxy-router.ts";
import type { HaproxyLayout } from "../../../../src/adapters/haproxy/layout.ts";
import { configPathOf, prepareFiles } from "../../../../src/adapters/haproxy/prepare.ts";
import { freePort } from "../../../../src/adapters/system/free-port.ts";
import { accept } from "../../../../src/core/traffic/accept.ts";
import { orderTargets } from "../../../../src/core/traffic/choose.ts";
import { sha256, verifyTable } from "../../../../src/edge/table/signature.ts";
import { skip, startHaproxy } from "../../../adapters/haproxy/place.ts";
import { makeCertificate } from "../../../edge/parts/certificates.ts";
import { folder, until } from "../../../edge/parts/edges.ts";
import { keys, service, signed, table } from "../../../edge/parts/tables.ts";

const soon = () => AbortSignal.timeout(5000);

/** One service with one target, and its router. */
async function layoutTo(url: string, path: string) {
  const targets = [{ region: "west", url, healthPath: "/", weight: 1 }];
  const layout: HaproxyLayout = {
    name: "haproxy-west",
    region: "west",
    bind: { host: "127.0.0.1", port: await freePort() },
    folder: path,
    services: [{ name: "orders", targets, tryTimeoutMs: 500 }],
  };
  await prepareFiles(layout);
  const router = new HaproxyRouter(layout, {
    verify: (signedTable) => verifyTable(signedTable, keys),
    accept: (current, next) => accept(current, next, sha256),
    order: (of, { targets: all, allow }) =>
      orderTargets({ table: of, targets: all, allow, ownRegion: "west", isEjected: () => false }),
  });
  const next = signed(table(1, { services: { orders: service(targets) } }));
  return { layout, router, next, base: `http://127.0.0.1:${layout.bind.port}` };
}

async function listenAt(host: string, port: number, listener: RequestListener, quietMs = 0) {
  const server = createServer(listener).listen(port, host);
  // The connection switches protocol here, and begins with a pause.
  server.on("upgrade", (_, socket) => {
    // The response to the key in RFC 6455, section 1.3.
    const accept = "sec-websocket-accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=";
    socket.write(
      `HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: websocket\r\n${accept}\r\n\r\n`,
    );
    setTimeout(() => socket.end("late"), quietMs);
  });
  await once(server, "listening");
  return {
    [Symbol.dispose]: () => {
      server.closeAllConnections();
      server.close();
    },
  };
}

test("a server may use its scheme's default port, an IPv6 address, or a name that does not resolve yet", {
  skip,
}, async () => {
  for (const url of [
    "http://10.0.0.5:80",
    "https://orders.example:443",
    "http://[2001:db8::5]",
    "http://n.invalid",
  ]) {
    using home = folder();
    const { layout } = await layoutTo(url, home.path);
    const checked = spawnSync("haproxy", ["-c", "-f", configPathOf(layout)], { encoding: "utf8" });
    assert.equal(checked.status, 0, `${url}: ${checked.stderr}`);
  }
});

test("a server follows its DNS record, and keeps its address while the name does not resolve", {
  skip,
}, async () => {
  const port = await freePort();
  using _first = await listenAt("127.0.0.2", port, (_, response) => response.end("first"));
  using _second = await listenAt("127.0.0.3", port, (_, response) => response.end("second"));
  using home = folder();
  const { layout, router, next, base } = await layoutTo(`http://orders.invalid:${port}`, home.path);
  let at: string | null = "127.0.0.2";
  const lookup = mock.method(dns, "lookup", ((
    _host: string,
    _options: object,
    answer: (...all: unknown[]) => void,
  ) =>
    at === null ? answer(new Error("no name server")) : answer(null, [{ address: at, family: 4 }])) as never);
  await using _haproxy = await startHaproxy(layout);
  try {
    const answers = async (expected: string) => {
      const ask = async () => (await fetch(base, { headers: { connection: "close" } })).text();
      await until(async () => (await ask().catch(String)) === expected, `${expected} answers`);
    };
    assert.equal((await router.apply(next, soon())).kind, "applied");
    await answers("first");
    at = "127.0.0.3";
    assert.deepEqual((await router.inspect(soon())).drift, [
      "service-orders/west-1 is at 127.0.0.2, not 127.0.0.3",
    ]);
    await router.current(soon());
    await answers("second");
    at = null;
    assert.deepEqual((await router.inspect(soon())).drift, []);
    await answers("second");
  } finally {
    lookup.mock.restore();
  }
});

test("TLS to a server verifies the CA and the host name", { skip }, async () => {
  using home = folder();
  for (const { name, expected } of [
    { name: "localhost", expected: 200 },
    { name: "elsewhere.example", expected: 503 },
  ]) {
    const { pem: cert, certFile, keyFile } = makeCertificate(home.path, name, [name]);
    const key = readFileSync(keyFile);
    const server = createTlsServer({ cert, key }, (_, response) => response.end("over TLS"));
    await once(server.listen(0, "127.0.0.1"), "listening");
    const { port } = server.address() as { port: number };
    using state = folder();
    const { layout, router, next, base } = await layoutTo(`https://localhost:${port}`, state.path);
    // A test must not change this machine's trusted CAs.
    const config = readFileSync(configPathOf(layout), "utf8");
    assert.match(config, / ca-file @system-ca /);
    writeFileSync(configPathOf(layout), config.replace("@system-ca", certFile));
    const haproxy = await startHaproxy(layout);
    try {
      await router.apply(next, soon());
      await until(async () => (await fetch(base)).status === expected, `${name}: ${expected}`);
      // Two health checks have run by then, so a rejected target stays rejected.
      await pause(1200);
      assert.equal((await fetch(base)).status, expected);
    } finally {
      await haproxy[Symbol.asyncDispose]();
      server.closeAllConnections();
      server.close();
    }
  }
});

test("WebSockets and event streams may be idle for longer than the attempt timeout", { skip }, async () => {
  const port = await freePort();
  const quietMs = 1200;
  const stream: RequestListener = (_, response) => {
    response.writeHead(200, { "content-type": "text/event-stream" });
    response.write("data: 1\n\n");
    setTimeout(() => response.end("data: 2\n\n"), quietMs);
  };
  using _origin = await listenAt("127.0.0.1", port, stream, quietMs);
  using home = folder();
  const { layout, router, next, base } = await layoutTo(`http://127.0.0.1:${port}`, home.path);
  await using _haproxy = await startHaproxy(layout);
  await router.apply(next, soon());
  await until(
    async () => (await fetch(`${base}/healthz`, { headers: { accept: "text/event-stream" } })).ok,
    "it serves",
  );
  const events = await fetch(base, { headers: { accept: "text/event-stream" } });
  assert.equal(await events.text(), "data: 1\n\ndata: 2\n\n");
  const socket = connect(layout.bind.port, "127.0.0.1");
  socket.write(
    "GET / HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: websocket\r\n" +
      "sec-websocket-version: 13\r\nsec-websocket-key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n",
  );
  assert.match(await text(socket), /^HTTP\/1\.1 101 .*\r\nlate$/s);
});
