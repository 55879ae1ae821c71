/** Processes that accept TLS and plaintext on one address, with real sockets. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { type AddressInfo, connect, createServer as createTcpServer, type Socket } from "node:net";
import { hostname } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { TLSSocket } from "node:tls";
import { Agent, request } from "undici";
import {
  type CertificateAuthority,
  createCa,
  issueLeaf,
  revocationList,
} from "../../../../src/adapters/system/certificate-authority.ts";
import { operatorConnector } from "../../../../src/adapters/system/operator.ts";
import { makeTrust, openCredentials } from "../../../../src/adapters/system/trust-directory.ts";
import { Credentials } from "../../../../src/host/trust/credentials.ts";
import { Dialer } from "../../../../src/host/trust/dial.ts";
import { serveTlsAndPlain, tlsPeerOf } from "../../../../src/host/trust/dual-protocol.ts";
import { agentOf, type Identity } from "../../../../src/host/trust/identity.ts";
import { LiveTrust } from "../../../../src/host/trust/live-trust.ts";
import { isLocalAndOnlyMisdated } from "../../../../src/host/trust/misdated.ts";
import { overlapOf } from "../../../../src/host/trust/overlap.ts";
import type { ExpectedPeer } from "../../../../src/host/trust/peer.ts";
import { revocationsText } from "../../../../src/host/trust/revocations.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const dayMs = 24 * 3_600_000;
let authority: CertificateAuthority;
let west: Credentials;
let north: Credentials;
let expired: Credentials;
const servers: Server[] = [];
const clients: Agent[] = [];
/** Closed even if a test fails. */
const held: { destroy(): unknown }[] = [];

async function credentials(identity: Identity, at = Date.now()): Promise<Credentials> {
  const { certificate, key } = await issueLeaf(authority, { identity, hosts: [] }, at);
  return new Credentials({ leaf: key + certificate, authorities: authority.certificate, revoked: "" });
}

before(async () => {
  authority = await createCa("orders");
  west = await credentials(agentOf("orders", "eu-west"));
  north = await credentials(agentOf("orders", "eu-north"));
  expired = await credentials(agentOf("orders", "eu-west"), Date.now() - 31 * dayMs);
});

after(async () => {
  for (const server of servers) server.close().closeAllConnections();
  for (const one of held) one.destroy();
  await Promise.all(clients.map((client) => client.destroy()));
});

/** Responds with the client's identity. */
async function serve(trust: LiveTrust | null): Promise<number> {
  const server = createServer((asked, answer) => {
    const peer = tlsPeerOf(asked.socket);
    answer.end(peer === null ? "plain" : peer.kind === "known" ? peer.identity.name : peer.because);
  });
  servers.push(server);
  if (trust) serveTlsAndPlain(server, trust);
  await new Promise<void>((done) => server.listen(0, "127.0.0.1", done));
  return (server.address() as AddressInfo).port;
}

function clientOf(trust: LiveTrust, expected: ExpectedPeer = { topology: "orders" }): Agent {
  const dialer = new Dialer(trust);
  const client = new Agent({
    connect: ({ hostname, port }, callback) =>
      dialer.dial({ host: hostname, port: Number(port) }, expected, 10_000, (error, socket) =>
        error ? callback(error, null) : callback(null, socket as Socket),
      ),
  });
  clients.push(client);
  return client;
}

async function ask(port: number, dispatcher: Agent): Promise<string> {
  const answer = await request(`http://127.0.0.1:${port}/`, {
    dispatcher,
    signal: AbortSignal.timeout(20_000),
  });
  return answer.body.text();
}

test("one address accepts both TLS and plaintext", async () => {
  const port = await serve(new LiveTrust(west));
  assert.equal(await ask(port, clientOf(new LiveTrust(north))), "eu-north");
  assert.equal(await ask(port, clientOf(new LiveTrust(null))), "plain");
  assert.match(await ask(port, clientOf(new LiveTrust(expired))), /has expired/);
});

test("a server without certificates is reached in plaintext, until every process uses TLS", async () => {
  const port = await serve(null);
  const trust = new LiveTrust(north);
  assert.equal(await ask(port, clientOf(trust)), "plain");
  trust.isRequired = true;
  await assert.rejects(ask(port, clientOf(trust)));
});

test("a plaintext connection closes as soon as TLS is required, before another token is sent", async () => {
  const trust = new LiveTrust(west);
  const port = await serve(trust);
  const socket = connect(port, "127.0.0.1");
  const closed = once(socket, "close", { signal: AbortSignal.timeout(3000) });
  socket.write("GET / HTTP/1.1\r\nhost: a\r\n\r\n");
  const [answer] = await once(socket, "data");
  assert.match(String(answer), /plain/);
  // A renewal alone keeps the connection open.
  trust.replace(west);
  socket.write("GET / HTTP/1.1\r\nhost: a\r\n\r\n");
  await once(socket, "data");
  trust.isRequired = true;
  trust.replace(west);
  await closed;
});

test("nothing is sent to a server with the wrong identity or an expired certificate", async () => {
  const port = await serve(new LiveTrust(west));
  const wanted = { topology: "orders", regions: ["eu-central"] };
  await assert.rejects(ask(port, clientOf(new LiveTrust(north), wanted)), /belongs to the agent of eu-west/);
  const old = await serve(new LiveTrust(expired));
  await assert.rejects(ask(old, clientOf(new LiveTrust(north))), {
    code: "HOLDFAST_CERTIFICATE_REFUSED",
    isExpired: true,
  });
});

test("only a renewal on the same host accepts a certificate that a wrong clock has dated", async () => {
  const identity = agentOf("orders", "eu-west");
  const renewal = { topology: "orders", isForRenewal: true };
  const refused = { code: "HOLDFAST_CERTIFICATE_REFUSED" };
  const foreignCa = await createCa("orders");
  for (const at of [Date.now() + 730 * dayMs, Date.now() - 730 * dayMs]) {
    const misdated = await credentials(identity, at);
    const port = await serve(new LiveTrust(misdated));
    assert.equal(await ask(port, clientOf(new LiveTrust(north), renewal)), "eu-north");
    await assert.rejects(ask(port, clientOf(new LiveTrust(north))), refused);
    await assert.rejects(ask(port, clientOf(new LiveTrust(north), { ...renewal, name: "other" })), refused);

    const revoked = await revocationList(authority, [misdated.certificate.serialNumber]);
    const revoking = new LiveTrust(new Credentials({ ...north.texts, revoked }));
    await assert.rejects(ask(port, clientOf(revoking, renewal)), refused);

    const { key, certificate } = await issueLeaf(foreignCa, { identity, hosts: [] }, at);
    const foreign = await serve(new LiveTrust(new Credentials({ ...west.texts, leaf: key + certificate })));
    await assert.rejects(ask(foreign, clientOf(new LiveTrust(north), renewal)), refused);
  }
  const socket = { localAddress: "10.1.0.5", authorizationError: "CERT_HAS_EXPIRED" };
  assert.deepEqual(
    ["10.1.0.5", "10.2.0.5"].map((remoteAddress) =>
      isLocalAndOnlyMisdated({ ...socket, remoteAddress } as never, expired.certificate, north.texts),
    ),
    [true, false],
  );
});

test("a trusted peer resumes its session without a new verification, even after a certificate renewal", async () => {
  const trust = new LiveTrust(west);
  const port = await serve(trust);
  const dialer = new Dialer(new LiveTrust(north));
  const visit = () =>
    new Promise<readonly [boolean, string]>((resolve, reject) =>
      dialer.dial({ host: "127.0.0.1", port }, { topology: "orders" }, 10_000, (error, socket) => {
        if (error || !(socket instanceof TLSSocket)) return reject(error);
        socket.end("GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n");
        const isResumed = socket.isSessionReused();
        let text = "";
        socket
          .on("data", (chunk: Buffer) => {
            text += chunk.toString();
          })
          .on("close", () => resolve([isResumed, text.slice(text.indexOf("\r\n\r\n") + 4)]));
      }),
    );
  assert.deepEqual(await visit(), [false, "eu-north"]);
  assert.deepEqual(await visit(), [true, "eu-north"]);
  trust.replace(await credentials(agentOf("orders", "eu-west")));
  assert.deepEqual(await visit(), [true, "eu-north"]);
  // The revocation list has changed, so every peer is verified again.
  const list = await revocationList(authority, [north.certificate.serialNumber]);
  trust.replace(new Credentials({ ...west.texts, revoked: list }));
  assert.deepEqual(await visit(), [false, "its certificate was revoked"]);
});

test("an open connection closes when the peer's certificate is revoked, even if it was resumed", async () => {
  const server = await serve(new LiveTrust(west));
  const place = { host: "127.0.0.1", port: server };
  const trust = new LiveTrust(north);
  const dialer = new Dialer(trust);
  const first = await dialTo(dialer, place);
  first.resume();
  await once(first, "session");
  const second = await dialTo(dialer, place);
  assert.ok(second instanceof TLSSocket && second.isSessionReused());
  for (const socket of [first, second]) socket.on("error", () => undefined);
  const list = async (serial: string) =>
    new Credentials({ ...north.texts, revoked: await revocationList(authority, [serial]) });
  trust.replace(await list(expired.certificate.serialNumber));
  assert.deepEqual([first.destroyed, second.destroyed], [false, false]);
  trust.replace(await list(west.certificate.serialNumber));
  assert.deepEqual([first.destroyed, second.destroyed], [true, true]);
  await assert.rejects(dialTo(dialer, place), /was revoked/);
});

test("connections with certificates of an old CA close on both sides when it is retired", async () => {
  const next = await createCa("orders");
  const authorities = authority.certificate + next.certificate;
  const renewed = async ({ identity }: Credentials) => {
    const { certificate, key } = await issueLeaf(next, { identity, hosts: [] });
    return new Credentials({ leaf: key + certificate, authorities, revoked: "" });
  };
  const server = new LiveTrust(new Credentials({ ...west.texts, authorities }));
  const place = { host: "127.0.0.1", port: await serve(server) };
  const client = new LiveTrust(new Credentials({ ...north.texts, authorities }));
  const dialer = new Dialer(client);
  const open = async () => {
    const socket = (await dialTo(dialer, place)).on("error", () => undefined).resume();
    held.push(socket);
    return socket;
  };
  const ofOldBoth = await open();
  server.replace(await renewed(west));
  client.replace(new Credentials(client.credentials?.texts ?? assert.fail()));
  const ofOldClient = await open();
  client.replace(await renewed(north));
  const current = await open();
  const haveEnded = () => [ofOldBoth, ofOldClient, current].map(({ destroyed }) => destroyed);
  assert.deepEqual(haveEnded(), [false, false, false]);
  const retired = (trust: LiveTrust) =>
    new Credentials({ ...(trust.credentials?.texts ?? assert.fail()), authorities: next.certificate });
  client.replace(retired(client));
  assert.deepEqual(haveEnded(), [true, false, false]);
  const closed = new Promise((resolve) => ofOldClient.once("close", resolve));
  server.replace(retired(server));
  await closed;
  assert.deepEqual(haveEnded(), [true, true, false]);
});

test("processes that both missed a CA rotation can still reach each other for a while", async (t) => {
  const port = await serve(new LiveTrust(west));
  const trust = new LiveTrust(north);
  const overlap = overlapOf(trust, 15_000);
  const next = await createCa("orders");
  const { certificate, key } = await issueLeaf(next, { identity: north.identity, hosts: [] });
  t.mock.timers.enable({ apis: ["setTimeout"] });
  trust.replace(new Credentials({ leaf: key + certificate, authorities: next.certificate, revoked: "" }));
  const place = { host: "127.0.0.1", port };
  const dialer = new Dialer(overlap);
  held.push(await dialTo(dialer, place));
  await assert.rejects(dialTo(new Dialer(trust), place), /a CA that is not trusted here/);
  t.mock.timers.tick(15_000);
  await assert.rejects(dialTo(dialer, place), /a CA that is not trusted here/);
});

/** A relay that holds the client's bytes after its ClientHello, until it is released. */
async function holdBack(port: number) {
  const { promise: free, resolve: letGo } = Promise.withResolvers<void>();
  const between = createTcpServer((client) => {
    const server = connect(port, "127.0.0.1");
    held.push(client, server);
    let words = 0;
    client.on(
      "data",
      (chunk) => void (++words > 1 ? free : Promise.resolve()).then(() => server.write(chunk)),
    );
    server.on("data", (chunk) => client.write(chunk));
    client.on("error", () => undefined).on("close", () => server.destroy());
    server.on("error", () => undefined).on("close", () => client.destroy());
  });
  await once(between.listen(0, "127.0.0.1"), "listening");
  held.push({ destroy: () => between.close() });
  return { place: { host: "127.0.0.1", port: (between.address() as AddressInfo).port }, letGo };
}

function dialTo(dialer: Dialer, place: { readonly host: string; readonly port: number }): Promise<Socket> {
  return new Promise((resolve, reject) =>
    dialer.dial(place, { topology: "orders" }, 10_000, (error, socket) =>
      socket ? resolve(socket) : reject(error),
    ),
  );
}

test("a certificate revoked during its handshake is refused", async () => {
  const trust = new LiveTrust(west);
  const between = await holdBack(await serve(trust));
  const socket = await dialTo(new Dialer(new LiveTrust(north)), between.place);
  const revoked = revocationsText(
    [{ serial: north.certificate.serialNumber, process: "agent eu-north", at: 0 }],
    [await revocationList(authority, [north.certificate.serialNumber])],
  );
  trust.replace(new Credentials({ ...west.texts, revoked }));
  let text = "";
  socket.on("data", (chunk: Buffer) => {
    text += chunk.toString();
  });
  const closed = new Promise((done) => socket.on("error", () => undefined).once("close", done));
  socket.write("GET / HTTP/1.1\r\nhost: a\r\nconnection: close\r\n\r\n");
  between.letGo();
  await closed;
  assert.equal(text, "");
});

test("a broken connection does not cause a fallback to plaintext", async () => {
  const port = await serve(new LiveTrust(west));
  const dialer = new Dialer(new LiveTrust(north));
  const dial = () => dialTo(dialer, { host: "127.0.0.1", port });
  const first = await dial();
  const closed = new Promise((resolve) => first.once("close", resolve));
  first.destroy(Object.assign(new Error("read ECONNRESET"), { code: "ECONNRESET" }));
  await closed;
  const second = await dial();
  assert.ok(second instanceof TLSSocket);
  second.destroy();
});

test("a closing server does not wait for silent clients or partial handshakes", async () => {
  await serve(new LiveTrust(west));
  const server = servers.at(-1) as Server;
  let met = 0;
  const haveMet = new Promise<void>((done) => server.on("connection", () => ++met === 2 && done()));
  const { port } = server.address() as AddressInfo;
  const silent = [connect(port, "127.0.0.1"), connect(port, "127.0.0.1")];
  for (const socket of silent) socket.resume().on("error", () => undefined);
  silent[0]?.write(Buffer.of(22));
  await haveMet;
  const closed = once(server, "close", { signal: AbortSignal.timeout(5000) });
  server.close().closeAllConnections();
  await closed;
  for (const socket of silent) socket.destroy();
});

test("a command that waits for certificates presents its own as soon as they exist", async (t) => {
  const folder = temporaryDirectory(t);
  const connector = operatorConnector([join(folder, "token")]);
  const trust = join(folder, "trust");
  await makeTrust(trust, "orders");
  const port = await serve(
    new LiveTrust(await openCredentials(trust, { identity: agentOf("orders", "eu-west"), hosts: [] })),
  );
  const client = new Agent({ connect: connector });
  clients.push(client);
  assert.equal(await ask(port, client), hostname());
});
