/**
 * Process certificates in real TLS connections: which are trusted, which are refused, and with what reason.
 */
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { connect } from "node:tls";
import {
  createCa,
  issueLeaf,
  revocationList,
} from "../../../../src/adapters/system/certificate-authority.ts";
import { makeTrust, openCredentials, readCa } from "../../../../src/adapters/system/trust-directory.ts";
import { TlsAcceptor } from "../../../../src/host/trust/accept-tls.ts";
import { Credentials } from "../../../../src/host/trust/credentials.ts";
import { agentOf, type Identity, identityIn, uriOf } from "../../../../src/host/trust/identity.ts";
import { identityMismatch, type Peer, peerOf } from "../../../../src/host/trust/peer.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const folder = temporaryDirectory();
const dayMs = 24 * 3_600_000;

const west = agentOf("orders", "eu-west");
const edge: Identity = { topology: "orders", region: "eu-north", role: "edge", name: "edge north/1" };

/** The peer's identity, as the server sees it. */
async function greet(server: Credentials, client: Credentials | null): Promise<Peer> {
  const listener = createServer();
  const met = new Promise<Peer>((resolve, reject) =>
    listener.once("connection", (socket) => {
      const acceptor = new TlsAcceptor(
        server,
        (secure) => {
          resolve(peerOf(secure));
          secure.destroy();
        },
        reject,
      );
      acceptor.accept(socket);
    }),
  );
  await new Promise<void>((done) => listener.listen(0, "127.0.0.1", done));
  const socket = connect({
    port: (listener.address() as AddressInfo).port,
    host: "127.0.0.1",
    ...(client && { secureContext: client.context }),
    rejectUnauthorized: false,
  }).on("error", () => undefined);
  try {
    return await met;
  } finally {
    socket.destroy();
    listener.close();
  }
}

test("a process issues its certificate from the CA in its directory, and keeps it until renewal is due", async () => {
  const trust = join(folder, "own");
  assert.equal(await openCredentials(trust, { identity: west, hosts: [] }), null);
  const authority = await makeTrust(trust, "orders");
  assert.deepEqual(await makeTrust(trust, "orders"), authority);
  const wish = { identity: west, hosts: ["10.1.0.7", "west.example"] };
  const first = await openCredentials(trust, wish);
  assert.ok(first);
  assert.deepEqual(first.identity, west);
  assert.deepEqual(readdirSync(trust).sort(), ["agent-eu-west.pem", "authority.key", "authority.pem"]);
  const again = await openCredentials(trust, wish, Date.now() + 15 * dayMs);
  assert.equal(again?.certificate.serialNumber, first.certificate.serialNumber);
  const later = await openCredentials(trust, wish, Date.now() + 21 * dayMs);
  assert.notEqual(later?.certificate.serialNumber, first.certificate.serialNumber);
  const moved = await openCredentials(trust, { ...wish, hosts: ["10.1.0.8"] }, Date.now() + 21 * dayMs);
  assert.match(moved?.certificate.subjectAltName ?? "", /10\.1\.0\.8/);
});

test("without the CA's key an existing certificate is used unchanged, and a missing one is reported", async () => {
  const trust = join(folder, "theirs");
  const authority = await makeTrust(trust, "orders");
  const { certificate, key } = await issueLeaf(authority, { identity: edge, hosts: [] });
  rmSync(join(trust, "authority.key"));
  assert.equal(readCa(trust), null);
  await assert.rejects(
    openCredentials(trust, { identity: edge, hosts: [] }),
    /edge-edge%20north%2F1\.pem is missing/,
  );
  writeFileSync(join(trust, "edge-edge%20north%2F1.pem"), `${certificate}${key}`);
  assert.deepEqual((await openCredentials(trust, { identity: edge, hosts: ["x"] }))?.identity, edge);
});

test("a certificate that cannot be saved is still used", async () => {
  const trust = join(folder, "full");
  await makeTrust(trust, "orders");
  // Even root can neither read nor replace this.
  mkdirSync(join(trust, "agent-eu-west.pem"));
  assert.deepEqual((await openCredentials(trust, { identity: west, hosts: [] }))?.identity, west);
});

test("a connection's peer is identified by region and role, or refused with the reason", async () => {
  const authority = await createCa("orders");
  const other = await createCa("orders");
  const make = async (by: typeof authority, identity: Identity, at = Date.now(), revoked = "") => {
    const { certificate, key } = await issueLeaf(by, { identity, hosts: [] }, at);
    return new Credentials({ leaf: key + certificate, authorities: authority.certificate, revoked });
  };
  const server = await make(authority, west);
  const good = await make(authority, edge);
  assert.deepEqual(await greet(server, good), { kind: "known", identity: edge });
  const refusal = async (at: Credentials, from: Credentials | null) => {
    const peer = await greet(at, from);
    return peer.kind === "refused" ? peer : assert.fail(`${uriOf(peer.identity)} was believed`);
  };
  assert.match((await refusal(server, null)).because, /presented no certificate/);
  assert.match((await refusal(server, await make(other, edge))).because, /a CA that is not trusted/);
  const expired = await refusal(server, await make(authority, edge, Date.now() - 31 * dayMs));
  assert.match(expired.because, /has expired, on /);
  assert.equal(expired.isExpired, true);
  const revoked = await revocationList(authority, [good.certificate.serialNumber]);
  const strict = await make(authority, west, Date.now(), revoked);
  assert.match((await refusal(strict, good)).because, /was revoked/);
  assert.equal((await greet(strict, await make(authority, edge))).kind, "known");
});

test("a process of another region, role, name or topology is reported as a mismatch", () => {
  assert.equal(
    identityMismatch(west, { topology: "orders", roles: ["agent"], regions: ["eu-west", "eu-north"] }),
    "",
  );
  assert.match(
    identityMismatch(west, { topology: "orders", regions: ["eu-north"] }),
    /agent of eu-west, and any process of eu-north/,
  );
  assert.match(identityMismatch(west, { topology: "orders", roles: ["edge"] }), /and edge is expected/);
  assert.match(
    identityMismatch(edge, { topology: "orders", name: "edge-2" }),
    /edge edge north\/1 in eu-north, and edge-2/,
  );
  assert.match(identityMismatch(west, { topology: "shop" }), /of the topology orders/);
});

test("a certificate name that is not a Holdfast process yields no identity", () => {
  const named = (subjectAltName: string) => identityIn({ subjectAltName });
  assert.deepEqual(named(`DNS:a.example, URI:${uriOf(edge)}, IP Address:10.0.0.1`), edge);
  for (const text of [
    "",
    "DNS:a",
    "URI:spiffe://orders/region/x/king/y",
    `URI:${uriOf(edge)}, URI:${uriOf(west)}`,
  ])
    assert.equal(named(text), null);
});

test("a key that never leaves its process gets a certificate", async () => {
  const { publicKey, privateKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  const authority = await createCa("orders");
  const pem = publicKey.export({ type: "spki", format: "pem" }) as string;
  const { certificate, key } = await issueLeaf(authority, { identity: edge, hosts: [], publicKey: pem });
  assert.equal(key, "");
  const own = privateKey.export({ type: "pkcs8", format: "pem" }) as string;
  const texts = { leaf: own + certificate, authorities: authority.certificate, revoked: "" };
  assert.deepEqual(new Credentials(texts).identity, edge);
});
