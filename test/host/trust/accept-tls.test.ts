/** Unfinished TLS handshakes at a listener that allows half-open connections. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { test } from "node:test";
import { createCa, issueLeaf } from "../../../src/adapters/system/certificate-authority.ts";
import { TlsAcceptor } from "../../../src/host/trust/accept-tls.ts";
import { Credentials } from "../../../src/host/trust/credentials.ts";
import { agentOf } from "../../../src/host/trust/identity.ts";

test("a client that leaves in the middle of its handshake keeps no connection open", {
  timeout: 30_000,
}, async () => {
  const authority = await createCa("orders");
  const wish = { identity: agentOf("orders", "eu-west"), hosts: [] };
  const { certificate, key } = await issueLeaf(authority, wish, Date.now());
  const texts = { leaf: key + certificate, authorities: authority.certificate, revoked: "" };
  const acceptor = new TlsAcceptor(new Credentials(texts), () => assert.fail("there is no handshake"));
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    socket.once("data", (first: Buffer) => acceptor.accept(socket.pause(), first));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const client = connect((server.address() as AddressInfo).port, "127.0.0.1");
  // A record of 512 bytes begins, and nothing follows.
  client.end(Buffer.from([0x16, 3, 1, 2, 0, 1]));
  await once(server, "connection");
  server.close();
  await once(server, "close");
  client.destroy();
});
