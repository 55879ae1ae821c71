/** Dependency checks: a response that demands a login counts as up, and a server error does not. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { probeDependency } from "../../../../src/adapters/http/dependency.ts";
import { HttpProber } from "../../../../src/adapters/http/prober.ts";
import { makeCertificate } from "../../../edge/parts/certificates.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

async function portOf(server: Server): Promise<number> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return (server.address() as AddressInfo).port;
}

test("any status below 500 counts as up, and a failed connection has a reason", async (t) => {
  const server = createServer(({ url }, response) => {
    if (url !== "/silent") response.writeHead(Number(url?.slice(1))).end();
  });
  const port = await portOf(server);
  t.after(() => server.closeAllConnections());
  const look = (path: string) => probeDependency(`http://127.0.0.1:${port}${path}`, 2000);
  const found = await Promise.all(["/204", "/302", "/401", "/503"].map(look));
  assert.deepEqual(
    found.map(({ ok }) => ok),
    [true, true, true, false],
  );
  assert.match(found[3]?.problem ?? "", /: status 503$/);
  assert.match(
    (await probeDependency(`http://127.0.0.1:${port}/silent`, 50)).problem,
    /no answer within 50 ms/,
  );
  const isUp = async (url: string) => (await probeDependency(url, 5000)).ok;
  assert.deepEqual([await isUp(`tcp://127.0.0.1:${port}`), await isUp("dns://localhost")], [true, true]);
  server.closeAllConnections();
  await new Promise((closed) => server.close(closed));
  assert.match((await look("/204")).problem, /no process listens there/);
  assert.equal(await isUp(`tcp://127.0.0.1:${port}`), false);
});

test("a certificate's expiry is reported, and an untrusted certificate is a failure", async (t) => {
  const folder = temporaryDirectory(t);
  const { pem, keyFile, certFile } = makeCertificate(folder, "others", ["localhost"]);
  const server = createTlsServer({ cert: pem, key: readFileSync(keyFile) }, (_, response) => response.end());
  const port = await portOf(server);
  t.after(() => server.close());
  const look = () => probeDependency(`https://localhost:${port}/`, 2000);
  const handshake = () => probeDependency(`tls://localhost:${port}`, 5000);
  assert.equal((await handshake()).ok, false);
  const prober = new HttpProber();
  t.after(() => prober.close());
  const step = { method: "GET", path: "/", headers: {}, body: null, expectStatus: 200 } as const;
  const base = `https://localhost:${port}`;
  const problems = async () =>
    (await Promise.all([look(), prober.http(base, 5000), prober.journey(base, [step], 5000)])).map(
      ({ problem }) => problem,
    );
  for (const one of await problems()) assert.match(one, /does not trust its CA .*update-ca-certificates/);
  // Stands for the file that update-ca-certificates writes, which Node does not read.
  const before = process.env;
  t.after(() => {
    process.env = before;
  });
  process.env = { ...before, SSL_CERT_FILE: certFile };
  assert.deepEqual(await problems(), ["", "", ""]);
  const { ok, problem, certificateEndsAt, address } = await look();
  assert.equal(ok, true, problem);
  assert.deepEqual([address, (await handshake()).address], ["127.0.0.1", "127.0.0.1"]);
  assert.equal((await handshake()).certificateEndsAt, certificateEndsAt);
  // The certificate is valid for one day.
  const leftMs = (certificateEndsAt ?? 0) - Date.now();
  assert.ok(80_000_000 < leftMs && leftMs <= 86_400_000, String(leftMs));
});
