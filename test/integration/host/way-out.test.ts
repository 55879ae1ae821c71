/**
 * Outbound requests to third-party services: through a real proxy, with the host's trusted CAs, and with
 * credentials in the URL.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage, type Server } from "node:http";
import { createSecureServer } from "node:http2";
import { createServer as createTlsServer } from "node:https";
import { type AddressInfo, connect } from "node:net";
import { join } from "node:path";
import { afterEach, test } from "node:test";
import { openChannel } from "../../../src/adapters/notify/open.ts";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import type { ProviderExchange, ProviderResponse } from "../../../src/core/dns/provider-api.ts";
import { discoverProvider } from "../../../src/features/auth/browser-login.ts";
import { claimsOf } from "../../../src/features/auth/identity-provider.ts";
import { runExchange } from "../../../src/host/network/dns-provider.ts";
import { externalFetch } from "../../../src/host/network/external-fetch.ts";
import { proxyFor } from "../../../src/host/network/proxy.ts";
import { postTo } from "../../../src/host/telemetry/otlp.ts";
import { makeCertificate } from "../../edge/parts/certificates.ts";
import { folder } from "../../edge/parts/edges.ts";

const names = ["HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY", "NODE_EXTRA_CA_CERTS", "SSL_CERT_FILE"] as const;
const before = Object.fromEntries(names.map((name) => [name, process.env[name]]));
afterEach(() => {
  for (const name of names)
    if (before[name] === undefined) delete process.env[name];
    else process.env[name] = before[name];
});

test("the environment selects the proxy, and the hosts that bypass it", () => {
  const env = {
    HTTPS_PROXY: "http://proxy.shop.example:3128",
    http_proxy: "10.0.0.9:8080",
    NO_PROXY: "internal.example, .corp.example,10.1.0.0/16,[2001:db8::1]:443,metrics:4318",
  };
  const ways = {
    "https://hooks.example/a": env.HTTPS_PROXY,
    "http://hooks.example/a": "http://10.0.0.9:8080",
    "https://internal.example/": null,
    "https://chat.internal.example/": null,
    "https://notinternal.example/": env.HTTPS_PROXY,
    "https://a.corp.example/": null,
    "http://10.1.2.3:9093/": null,
    "http://10.2.2.3:9093/": "http://10.0.0.9:8080",
    "https://[2001:db8::1]/": null,
    "https://[2001:db8::1]:8443/": env.HTTPS_PROXY,
    "http://metrics:4318/v1": null,
    "http://metrics/": "http://10.0.0.9:8080",
    "http://localhost:9093/": null,
    "https://idp.localhost/": null,
    "http://127.0.0.1:4318/": null,
    "http://127.0.0.9:4318/": "http://10.0.0.9:8080",
    "http://127.0.0.2.example/": "http://10.0.0.9:8080",
  };
  for (const [url, way] of Object.entries(ways)) assert.equal(proxyFor(url, env), way, url);
  assert.equal(proxyFor("https://hooks.example/", {}), null);
  assert.equal(proxyFor("https://hooks.example/", { ...env, NO_PROXY: "*" }), null);
});

const url = (server: Server, host = "127.0.0.1", scheme = "http") =>
  `${scheme}://${host}:${(server.address() as AddressInfo).port}`;

function end(server: Server): void {
  server.close();
  server.closeAllConnections();
}

/** A corporate proxy, which here resolves every name to this machine. */
async function startProxy() {
  const asked: string[] = [];
  const server = createServer((request, response) => {
    asked.push(`${request.method} ${request.url}`);
    request.resume().on("end", () => response.end("{}"));
  }).on("connect", (request: IncomingMessage, client, head) => {
    asked.push(`CONNECT ${request.url} ${request.headers["proxy-authorization"] ?? ""}`.trim());
    const port = Number(request.url?.split(":").at(-1));
    const target = connect(port, "127.0.0.1", () => {
      client.write("HTTP/1.1 200 Connection established\r\n\r\n");
      target.write(head);
      client.pipe(target).pipe(client);
    });
    for (const end of [client, target]) end.on("error", () => client.destroy());
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { asked, server, [Symbol.dispose]: () => end(server) };
}

function* oneQuestion(): ProviderExchange<ProviderResponse> {
  return yield { method: "GET", path: "/zones", body: "" };
}

/** An external service with a certificate from a corporate CA. */
async function startService(dir: string, host: string) {
  const { certFile, keyFile } = makeCertificate(dir, "service", [host]);
  const logins: string[] = [];
  const server = createTlsServer(
    { cert: readFileSync(certFile), key: readFileSync(keyFile) },
    (request, response) => {
      logins.push(`${request.url} ${request.headers.authorization ?? ""}`.trim());
      const issuer = url(server, host, "https");
      const description = {
        issuer,
        jwks_uri: `${issuer}/keys`,
        authorization_endpoint: `${issuer}/a`,
        token_endpoint: `${issuer}/t`,
        response_types_supported: ["code"],
        keys: [],
      };
      request
        .resume()
        .on("end", () =>
          response.writeHead(200, { "content-type": "application/json" }).end(JSON.stringify(description)),
        );
    },
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { certFile, logins, at: url(server, host, "https"), [Symbol.dispose]: () => end(server) };
}

test("requests use HTTP/1.1, although the service prefers HTTP/2", async (t) => {
  using dir = folder();
  using proxy = await startProxy();
  const { certFile, keyFile } = makeCertificate(dir.path, "service", ["localhost", "service.example"]);
  const options = { cert: readFileSync(certFile), key: readFileSync(keyFile), allowHTTP1: true };
  const server = createSecureServer(options, ({ httpVersion }, response) => response.end(httpVersion));
  server.on("secureConnection", (socket) => t.after(() => socket.destroy())).unref();
  await once(server.listen(0, "127.0.0.1"), "listening");
  process.env.NODE_EXTRA_CA_CERTS = certFile;
  process.env.HTTPS_PROXY = url(proxy.server);
  for (const host of ["localhost", "service.example"]) {
    const response = await externalFetch(`https://${host}:${(server.address() as AddressInfo).port}`);
    assert.equal(await response.text(), "1.1", host);
  }
  assert.equal(proxy.asked.length, 1);
});

test("notifications, DNS updates, logins and spans use the proxy, and trust the company's CA", async () => {
  using dir = folder();
  using proxy = await startProxy();
  using service = await startService(dir.path, "service.example");
  const { port } = new URL(service.at);
  process.env.HTTPS_PROXY = url(proxy.server).replace("//", "//holdfast:secret@");
  process.env.HTTP_PROXY = url(proxy.server);
  const send = async (to: string) => {
    const opened = openChannel({ kind: "webhook", url: to });
    assert.ok(opened.kind === "messenger");
    const notice = {
      id: "a-1",
      alarm: "a",
      about: "opened",
      urgency: "page",
      title: "t",
      lines: [],
    } as const;
    const place = { topology: "shop", region: "west", at: 0, link: "" };
    return await opened.messenger.send({ ...notice, ...place }, new AbortController().signal);
  };
  const untrusted = await send(`${service.at}/hook`);
  assert.match(
    untrusted.kind === "failed" ? untrusted.because : "",
    /^service\.example:\d+ through the proxy 127\.0\.0\.1:\d+: its certificate .*update-ca-certificates.*NODE_EXTRA_CA_CERTS/,
  );
  await assert.rejects(externalFetch(service.at), ({ cause }: Error) =>
    /update-ca-certificates/.test(`${cause}`),
  );
  process.env.NODE_EXTRA_CA_CERTS = service.certFile;
  assert.deepEqual(await send(`${service.at.replace("//", "//me:p%40ss@")}/hook`), { kind: "sent" });
  const credentialsFile = join(dir.path, "token");
  writeFileSync(credentialsFile, "a-token");
  const reported = await runExchange({ kind: "cloudflare", credentialsFile, url: service.at }, oneQuestion());
  assert.equal(reported.status, 200);
  await discoverProvider({ issuer: service.at, clientId: "holdfast" });
  const provider = { issuer: service.at, clientId: "holdfast", claim: "email", groups: {} };
  await assert.rejects(claimsOf(systemClock, provider, { idToken: "no token" }), /is not accepted/);
  const hosted = `${service.at.replace("//", "//123:key@")}/otlp/`;
  assert.equal((await postTo(hosted, "/v1/traces", "{}")).kind, "accepted");
  assert.equal((await postTo(`${service.at}/v1/traces`, "/v1/metrics", "{}")).kind, "accepted");
  assert.deepEqual(service.logins, [
    `/hook Basic ${Buffer.from("me:p@ss").toString("base64")}`,
    "/zones Bearer a-token",
    "/.well-known/openid-configuration",
    "/.well-known/openid-configuration",
    `/otlp/v1/traces Basic ${Buffer.from("123:key").toString("base64")}`,
    "/v1/metrics",
  ]);
  const login = `Basic ${Buffer.from("holdfast:secret").toString("base64")}`;
  assert.deepEqual(new Set(proxy.asked), new Set([`CONNECT service.example:${port} ${login}`]));

  // Without TLS the proxy gets the request itself, because many proxies open no tunnel for it.
  assert.deepEqual(await send("http://hooks.example/a"), { kind: "sent" });
  assert.equal(proxy.asked.at(-1), "POST http://hooks.example/a");
  process.env.NO_PROXY = "*";
  assert.equal((await send("http://127.0.0.2:1/a")).kind, "failed");
});
