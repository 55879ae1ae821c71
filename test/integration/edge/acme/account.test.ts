/** How an edge responds to ACME challenges, and when it renews its certificate. */
import assert from "node:assert/strict";
import { createPrivateKey, createPublicKey } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, utimesSync } from "node:fs";
import { createServer } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { calculateJwkThumbprint, exportJWK } from "jose";
import { loadOrMakeAcmeAccount } from "../../../../src/adapters/system/acme-account.ts";
import { makeSigningKey, signingKeyIn } from "../../../../src/adapters/system/keys.ts";
import { Challenges } from "../../../../src/edge/acme/account.ts";
import { orderCertificate } from "../../../../src/edge/acme/acme-client.ts";
import { AcmeError } from "../../../../src/edge/acme/acme-error.ts";
import { CertificateOrders, managedCertificateFile, renewalAt } from "../../../../src/edge/acme/orders.ts";
import { Metrics } from "../../../../src/edge/telemetry/metrics.ts";
import { makeCertificate } from "../../../edge/parts/certificates.ts";
import { hearLog } from "../../../edge/parts/hear-log.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const folder = mkdtempSync(join(tmpdir(), "holdfast-acme-"));
const acmeAccount = loadOrMakeAcmeAccount(folder, signingKeyIn(makeSigningKey(), "a test"));
rmSync(folder, { recursive: true });

const acme = { directory: "https://ca.example/directory", names: ["Shop.example.com"] };
const common = { certificates: [], minVersion: "TLSv1.2", reloadEveryMs: 1000 } as const;
const tls = { ...common, acme, listen: { host: "127.0.0.1", port: 443 } };
const token = "DGyRejmCefe7v4NfDGDKfA";

test("only a well-formed HTTP-01 challenge for a configured name gets the key authorization", async () => {
  const challenges = Challenges.of({ tls, acmeAccount });
  const thumbprint = await calculateJwkThumbprint(await exportJWK(createPublicKey(acmeAccount)));
  const path = "/.well-known/acme-challenge/";
  const cases: readonly (readonly [host: string, path: string, isAnswered: boolean])[] = [
    ["shop.example.com", path + token, true],
    ["SHOP.example.com:80", path + token, true],
    ["other.example.com", path + token, false],
    ["shop.example.com.", path + token, false],
    ["shop.example.com", `${path}${token}/`, false],
    ["shop.example.com", `${path}${token}?a=1`, false],
    ["shop.example.com", `${path}short`, false],
    ["shop.example.com", `${path}${"a".repeat(257)}`, false],
    ["shop.example.com", `${path}../../${token}`, false],
    ["shop.example.com", "/", false],
  ];
  for (const [host, asked, isAnswered] of cases)
    assert.equal(
      challenges?.keyAuthorization(host, asked),
      isAnswered ? `${token}.${thumbprint}` : null,
      `${host} ${asked}`,
    );
  assert.equal(Challenges.of({ tls: { ...tls, acme: undefined }, acmeAccount }), null);
});

test("a certificate is renewed between 60 % and two thirds of its lifetime, with jitter between edges", () => {
  const validTo = new Date(90_000_000).toUTCString();
  const at = (serialNumber: string) => renewalAt({ certificate: { serialNumber, validTo } }, 0);
  assert.equal(at("0400000000"), 54_000_000);
  assert.ok(59_999_000 < at("04FFFFFFFF") && at("04FFFFFFFF") <= 60_000_000);
  assert.notEqual(at("0412345678"), at("0487654321"));
});

test("HTTP and SQL listeners with the same ACME settings share one certificate file", () => {
  const tcpTls = { ...common, acme, required: true };
  const config = { stateDir: "/state", tls, tcpTls };
  assert.equal(managedCertificateFile(config, "tcpTls"), managedCertificateFile(config, "tls"));
  const other = { ...tcpTls, acme: { ...acme, names: ["db.example.com"] } };
  assert.equal(managedCertificateFile({ ...config, tcpTls: other }, "tcpTls"), "/state/acme-sql.pem");
  assert.equal(managedCertificateFile({ ...config, tls: undefined }, "tls"), undefined);
});

test("an edge in a restart loop does not order at each start", async (t) => {
  const stateDir = temporaryDirectory(t);
  const { complaints } = hearLog();
  const nobody = { ...tls, acme: { ...acme, directory: "https://127.0.0.1:1/directory" } };
  const start = async (): Promise<number> => {
    const orders = new CertificateOrders(
      { stateDir, tls: nobody, acmeAccount },
      new Metrics(),
      async () => null,
    );
    await orders.start();
    await orders.close();
    return complaints.length;
  };
  assert.equal(await start(), 1);
  assert.equal(await start(), 1);
  utimesSync(join(stateDir, "acme-https.pem.tried"), 0, Date.now() / 1000 - 61);
  assert.equal(await start(), 2);
});

test("the error for an untrusted CA names the field for its root certificate", async (t) => {
  const place = temporaryDirectory(t);
  const { pem, keyFile } = makeCertificate(place, "private", ["localhost"]);
  const key = readFileSync(keyFile);
  const server = createServer({ cert: pem, key }, (_, response) =>
    response.writeHead(405).end("<html>"),
  ).listen(0, "localhost");
  t.after(() => server.close());
  await once(server, "listening");
  const directory = `https://localhost:${(server.address() as AddressInfo).port}/directory`;
  const order = (root?: string) =>
    orderCertificate({ ...acme, directory, account: acmeAccount, root }, createPrivateKey(key), t.signal);
  await assert.rejects(order(pem), { message: /status 405/, hint: /acme\.directory/ });
  await assert.rejects(order(), /does not trust its CA .* name its root certificate with authorityFile$/);
  await assert.rejects(
    order(makeCertificate(place, "other", ["other"]).pem),
    /not from the root certificate in authorityFile$/,
  );
});

test("an ACME error includes the domain, the reason and the fix", () => {
  const kind = "urn:ietf:params:acme:error:";
  const about = { type: "dns", value: "a.example" };
  const subproblems = [{ type: `${kind}caa`, detail: "CAA forbids\nit", identifier: about }];
  const refusal = AcmeError.from({ type: `${kind}compound`, detail: "some", subproblems }, undefined, 5000);
  assert.equal(refusal.message, "a.example: CAA forbids it");
  assert.match(refusal.hint, /CAA records/);
  assert.equal(refusal.retryAfterMs, 5000);
  assert.equal(AcmeError.from(null).message, "the CA gave no reason");
});
