/**
 * TLS listeners as clients see them: a port that accepts connections is still down if its certificate has
 * expired.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, test } from "node:test";
import { createServer } from "node:tls";
import { probeListener } from "../../../../src/adapters/survey/listener-probe.ts";
import { folder } from "../../../edge/parts/edges.ts";

const dir = folder();
after(() => dir[Symbol.dispose]());

/** With a certificate for `shop.example.com` that is valid for a day. */
async function look(name: string) {
  const [keyFile, certFile] = [join(dir.path, "key.pem"), join(dir.path, "cert.pem")];
  const made = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -keyout ${keyFile} -out ${certFile} -subj /CN=x -addext subjectAltName=DNS:shop.example.com`;
  execFileSync("openssl", made.split(" "), { stdio: "ignore" });
  const server = createServer({ key: readFileSync(keyFile), cert: readFileSync(certFile) });
  server.on("tlsClientError", () => undefined).listen(0, "127.0.0.1");
  await once(server, "listening");
  try {
    const { port } = server.address() as AddressInfo;
    return await probeListener({ host: "127.0.0.1", port }, "tls", 3000, name);
  } finally {
    server.close();
  }
}

test("a certificate from a private CA is accepted, but only for its own names", async () => {
  assert.deepEqual((await look("shop.example.com")).problem, "");
  assert.match((await look("other.example.com")).problem, /other\.example\.com/);
});

test("an expired certificate fails the probe", async (t) => {
  t.mock.timers.enable({ apis: ["Date"], now: Date.now() + 2 * 86_400_000 });
  const { ok, problem } = await look("shop.example.com");
  assert.equal(ok, false);
  assert.match(problem, /certificate expired on \d{4}-\d\d-\d\d/);
});
