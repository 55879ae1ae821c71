/** TLS clients: which certificate they get, and that replacing it disturbs no open connection. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { generateKeyPairSync, X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { Agent, request } from "node:https";
import { connect as connectTcp } from "node:net";
import { test } from "node:test";
import { connect, type SecureVersion, type TLSSocket } from "node:tls";
import { promisify } from "node:util";
import { EdgeRouter } from "../../../src/adapters/edge/edge-router.ts";
import { type MadeCertificate, makeCertificate } from "../../edge/parts/certificates.ts";
import { edgeConfig, folder, startHere, startProcess, type TestEdge, until } from "../../edge/parts/edges.ts";
import { startOrigin } from "../../edge/parts/origins.ts";
import { openRaw } from "../../edge/parts/raw-client.ts";
import { adminToken, service, signed, table, target } from "../../edge/parts/tables.ts";

const listenAnywhere = { host: "127.0.0.1", port: 0 };

function tlsOf(...certificates: readonly MadeCertificate[]) {
  return {
    listen: listenAnywhere,
    certificates: certificates.map(({ certFile, keyFile }) => ({ certFile, keyFile })),
    minVersion: "TLSv1.2" as const,
    reloadEveryMs: 60_000,
  };
}

function keyOfAnotherType(): string {
  return generateKeyPairSync("ed25519").privateKey.export({ type: "pkcs8", format: "pem" }) as string;
}

async function handshake(
  edge: TestEdge,
  servername: string,
  version: SecureVersion = "TLSv1.3",
): Promise<TLSSocket> {
  const socket = connect({
    host: "127.0.0.1",
    port: Number(new URL(edge.https).port),
    servername,
    minVersion: version === "TLSv1.1" ? "TLSv1" : version,
    maxVersion: version,
    ciphers: "DEFAULT:@SECLEVEL=0",
    rejectUnauthorized: false,
    ALPNProtocols: ["h2", "http/1.1"],
  });
  await once(socket, "secureConnect");
  return socket;
}

async function shownFor(edge: TestEdge, servername: string): Promise<string> {
  const socket = await handshake(edge, servername);
  const names = socket.getPeerCertificate().subjectaltname ?? "";
  socket.destroy();
  return names;
}

async function startWith(state: string, certificates: readonly MadeCertificate[]) {
  const origin = await startOrigin((incoming, response) => {
    response.end(`${incoming.headers["x-forwarded-proto"]} ${incoming.headers.forwarded}`);
  });
  const edge = await startHere(edgeConfig(state, { tls: tlsOf(...certificates) }));
  await edge.apply(signed(table(1, { services: { orders: service([target("west", origin.port)]) } })));
  return {
    edge,
    [Symbol.asyncDispose]: async () => {
      await edge[Symbol.asyncDispose]();
      await origin[Symbol.asyncDispose]();
    },
  };
}

test("curl is served over TLS with HTTP/2 and HTTP/1.1, and services see the scheme https", async () => {
  using state = folder();
  const made = makeCertificate(state.path, "orders", ["orders.example"]);
  await using it = await startWith(state.path, [made]);
  const { port } = new URL(it.edge.https);
  const curl = async (...how: readonly string[]) => {
    const where = ["--resolve", `orders.example:${port}:127.0.0.1`, "--cacert", made.certFile];
    const out = ["-sS", "--max-time", "5", "-w", "\n%{http_version} %{http_code}"];
    const { stdout } = await promisify(execFile)("curl", [
      ...[...how, ...where, ...out],
      `https://orders.example:${port}/a`,
    ]);
    return stdout;
  };
  const output = `https for=127.0.0.1;host="orders.example:${port}";proto=https\n`;
  assert.equal(await curl("--http2"), `${output}2 200`);
  assert.equal(await curl("--http1.1"), `${output}1.1 200`);
});

test("SNI selects the certificate, including wildcards, and an unknown name gets the first", async () => {
  using state = folder();
  await using it = await startWith(state.path, [
    makeCertificate(state.path, "a", ["a.example"]),
    makeCertificate(state.path, "b", ["b.example", "*.shops.example"]),
  ]);
  assert.equal(await shownFor(it.edge, "a.example"), "DNS:a.example");
  assert.equal(await shownFor(it.edge, "b.example"), "DNS:b.example, DNS:*.shops.example");
  assert.equal(await shownFor(it.edge, "one.shops.example"), "DNS:b.example, DNS:*.shops.example");
  assert.equal(await shownFor(it.edge, "c.example"), "DNS:a.example");
  assert.equal(await shownFor(it.edge, ""), "DNS:a.example");
});

test("an exact certificate is preferred to a wildcard, and RSA to other key types", async () => {
  using state = folder();
  await using it = await startWith(state.path, [
    makeCertificate(state.path, "all", ["*.shops.example"]),
    makeCertificate(state.path, "ec", ["one.shops.example", "b.example"]),
    makeCertificate(state.path, "rsa", ["b.example"], "rsa"),
  ]);
  assert.equal(await shownFor(it.edge, "one.shops.example"), "DNS:one.shops.example, DNS:b.example");
  assert.equal(await shownFor(it.edge, "b.example"), "DNS:b.example");
});

test("TLS 1.2 and 1.3 are accepted, and older versions are not", async () => {
  using state = folder();
  await using it = await startWith(state.path, [makeCertificate(state.path, "a", ["a.example"])]);
  for (const version of ["TLSv1.2", "TLSv1.3"] as const) {
    const socket = await handshake(it.edge, "a.example", version);
    assert.equal(socket.getProtocol(), version);
    assert.equal(socket.alpnProtocol, "h2");
    socket.destroy();
  }
  const failed = async () => Number(/edge_tls_failed_total (\d+)/.exec(await it.edge.metrics())?.[1]);
  const before = await failed();
  await assert.rejects(handshake(it.edge, "a.example", "TLSv1.1"), /alert protocol version/);
  await until(async () => before < (await failed()), "it is counted");
});

test("new connections get a new certificate, and open connections continue", async () => {
  using state = folder();
  const made = makeCertificate(state.path, "a", ["before.example"]);
  await using it = await startWith(state.path, [made]);
  const agent = new Agent({ keepAlive: true, maxSockets: 1, rejectUnauthorized: false });
  const sockets = new Set<unknown>();
  const ask = async () => {
    const asked = request(`${it.edge.https}/`, { agent }).end();
    const [answer] = await once(asked, "response");
    sockets.add(asked.socket);
    answer.resume();
    await once(answer, "end");
    return answer.statusCode;
  };
  assert.equal(await ask(), 200);
  makeCertificate(state.path, "a", ["after.example"]);
  await it.edge.reload();
  assert.equal(await shownFor(it.edge, "anything"), "DNS:after.example");
  assert.equal(await shownFor(it.edge, "after.example"), "DNS:after.example");
  assert.equal(await ask(), 200);
  assert.equal(sockets.size, 1);
  agent.destroy();
});

test("unusable certificate files are logged and counted, and the previous certificate stays in use", async () => {
  using state = folder();
  const made = makeCertificate(state.path, "a", ["before.example"]);
  const other = makeCertificate(state.path, "other", ["other.example"]);
  const { certFile, keyFile, pem } = made;
  const key = readFileSync(keyFile);
  await using it = await startWith(state.path, [made]);
  const notAfter = /certificate_not_after_seconds\{[^}]*\} (\d+)/.exec(await it.edge.metrics())?.[1];
  const inADayS = Date.now() / 1000 + 86_400;
  assert.ok(Math.abs(Number(notAfter) - inADayS) < 600, `${notAfter} is in a day`);

  for (const broken of ["", "no certificate", pem.slice(0, 200), readFileSync(other.certFile)]) {
    writeFileSync(certFile, broken);
    await it.edge.reload();
    await it.edge.reload();
    assert.equal(await shownFor(it.edge, "before.example"), "DNS:before.example");
    assert.match(await it.edge.metrics(), /certificate_refused\{[^}]*\} 1\n/);
  }
  assert.match(await it.edge.metrics(), /certificates_total\{outcome="refused"\} 4\n/, "each once");
  // The key is replaced too, so the pair matches again.
  writeFileSync(keyFile, readFileSync(other.keyFile));
  await it.edge.reload();
  assert.equal(await shownFor(it.edge, "x"), "DNS:other.example");
  assert.match(await it.edge.metrics(), /certificate_refused\{[^}]*\} 0\n/);
  assert.match(await it.edge.metrics(), /certificates_total\{outcome="taken"\} 1\n/);
  writeFileSync(keyFile, key);
  await it.edge.reload();
  assert.match(await it.edge.metrics(), /certificate_refused\{[^}]*\} 1\n/);
});

test("a valid certificate stays until the one that replaces it is valid", async (t) => {
  using state = folder();
  const made = makeCertificate(state.path, "a", ["first.example"]);
  await using it = await startWith(state.path, [made]);
  const between = Date.now();
  await until(async () => between + 1100 < Date.now(), "certificates count whole seconds");
  makeCertificate(state.path, "a", ["second.example"]);
  const clock = t.mock.method(Date, "now", () => between);
  await it.edge.reload();
  clock.mock.restore();
  assert.equal(await shownFor(it.edge, "x"), "DNS:first.example");
  await it.edge.reload();
  assert.equal(await shownFor(it.edge, "x"), "DNS:second.example");
});

test("certificate files are reloaded periodically, and at once on SIGHUP", async () => {
  using state = folder();
  const made = makeCertificate(state.path, "a", ["first.example"]);
  await using atSignal = await startProcess(edgeConfig(state.path, { tls: tlsOf(made) }), "pipe");
  using state2 = folder();
  const often = { ...tlsOf(made), reloadEveryMs: 100 };
  await using byItself = await startProcess(edgeConfig(state2.path, { tls: often }));
  assert.equal(await shownFor(atSignal, "x"), "DNS:first.example");
  makeCertificate(state.path, "a", ["second.example"]);
  await until(async () => (await shownFor(byItself, "x")) === "DNS:second.example", "it looks by itself");
  assert.equal(await shownFor(atSignal, "x"), "DNS:first.example");
  atSignal.child.kill("SIGHUP");
  await until(async () => (await shownFor(atSignal, "x")) === "DNS:second.example", "it looks at SIGHUP");
  writeFileSync(made.keyFile, "no key");
  atSignal.child.kill("SIGHUP");
  let output = "";
  atSignal.child.stderr?.on("data", (chunk) => (output += chunk));
  const refused =
    /^HOLDFAST_EDGE_CERTIFICATE: cannot use .*a\.crt with .*a\.key, so the edge keeps serving the old/m;
  await until(async () => refused.test(output), "it names the files");
  assert.equal(await shownFor(atSignal, "x"), "DNS:second.example");
});

test("a client that stalls in the handshake, or does not use TLS, is disconnected in time", async () => {
  using state = folder();
  const made = makeCertificate(state.path, "a", ["a.example"]);
  const limits = { ...edgeConfig("").limits, headWithinMs: 300 };
  await using edge = await startHere(edgeConfig(state.path, { tls: tlsOf(made), limits }));
  const port = Number(new URL(edge.https).port);
  for (const first of ["", "\x16\x03\x01\x02\x00\x01", "GET / HTTP/1.1\r\nHost: a\r\n\r\n"]) {
    const socket = connectTcp({ host: "127.0.0.1", port });
    socket.on("error", () => undefined).resume();
    if (first !== "") socket.write(Buffer.from(first, "latin1"));
    await once(socket, "close");
  }
});

test("a TLS client has the same keep-alive timeout as any other", async () => {
  using state = folder();
  const made = makeCertificate(state.path, "a", ["a.example"]);
  const limits = { ...edgeConfig("").limits, takenWithinMs: 300 };
  await using edge = await startHere(edgeConfig(state.path, { tls: tlsOf(made), limits }));
  const port = Number(new URL(edge.https).port);
  const socket = connect({ host: "127.0.0.1", port, rejectUnauthorized: false });
  socket.on("error", () => undefined);
  let answers = "";
  socket.on("data", (bytes: Buffer) => {
    answers += bytes.toString();
  });
  const ask = "GET /.holdfast/livez HTTP/1.1\r\nHost: a\r\n\r\n";
  socket.write(ask);
  await until(() => answers.endsWith("ok\n"), "it gets a response");
  await new Promise((resolve) => setTimeout(resolve, 5 * limits.takenWithinMs));
  answers = "";
  socket.write(ask);
  await until(() => answers.endsWith("ok\n") || socket.destroyed, "it gets another response, or is closed");
  assert.match(answers, /ok\n$/);
  socket.destroy();
});

test("a TLS client above the connection limit is refused, without affecting others", async () => {
  using state = folder();
  const made = makeCertificate(state.path, "a", ["a.example"]);
  await using edge = await startHere(edgeConfig(state.path, { tls: tlsOf(made), connectionsMax: 1 }));
  using only = openRaw(edge.http);
  await until(async () => (await edge.metrics()).includes("holdfast_edge_connections 1\n"), "one exists");
  const refused = await handshake(edge, "a.example");
  refused.on("error", () => undefined).resume();
  await once(refused, "close");
  only.socket.write("GET /.holdfast/livez HTTP/1.1\r\nHost: a\r\n\r\n");
  await until(() => only.text.endsWith("ok\n"), "the one that was there is served");
});

test("an edge with an unusable certificate does not start, and names the file", async () => {
  using state = folder();
  const made = makeCertificate(state.path, "a", ["a.example"]);
  const other = makeCertificate(state.path, "b", ["b.example"]);
  const keys = [readFileSync(other.keyFile, "utf8"), keyOfAnotherType()];
  for (const key of keys) {
    writeFileSync(other.keyFile, key);
    const mixed = { ...made, keyFile: other.keyFile };
    await assert.rejects(
      startHere(edgeConfig(state.path, { tls: tlsOf(mixed) })),
      /cannot use .*a\.crt with .*b\.key/,
    );
  }
});

test("an edge's agent learns when its listener certificates expire", async () => {
  using state = folder();
  const made = makeCertificate(state.path, "a", ["a.example"]);
  await using it = await startWith(state.path, [made]);
  const { hostname: host, port } = new URL(it.edge.admin);
  const router = new EdgeRouter({ admin: { host, port: Number(port) }, token: adminToken });
  const { speaks } = await router.inspect(AbortSignal.timeout(5000)).finally(() => void router.close());
  const { validTo } = new X509Certificate(readFileSync(made.certFile));
  assert.deepEqual(speaks?.certificates, { [made.certFile]: Date.parse(validTo) });
});
