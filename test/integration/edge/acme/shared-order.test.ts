/** Edges that order together from a CA that gives one account the same open order, as Let's Encrypt does. Caddy's CA does not. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { generateKeyPairSync, X509Certificate } from "node:crypto";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { orderCertificate } from "../../../../src/edge/acme/acme-client.ts";
import { makeCertificate } from "../../../edge/parts/certificates.ts";
import { folder } from "../../../edge/parts/edges.ts";

const name = "shop.example.com";
const newKey = () => generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey;
const account = newKey().export({ type: "pkcs8", format: "pem" }) as string;
const problem = (status: number, type: string) =>
  [status, { type: `urn:ietf:params:acme:error:${type}` }] as const;

/** `late`: the response to a second finalization, either an error or the order's current state. `edges`: this many get the first order. */
async function startCa(t: TestContext, edges: number, late: "refused" | "accepted" | "bad-csr") {
  const place = folder();
  t.after(() => place[Symbol.dispose]());
  const ca = makeCertificate(place.path, "ca", ["ca"]);
  const issue = (csr: string) =>
    execFileSync(
      "openssl",
      ["x509", "-req", "-inform", "DER", "-CA", ca.certFile, "-CAkey", ca.keyFile, "-set_serial", "1"],
      {
        input: Buffer.from(csr, "base64url"),
        stdio: "pipe",
      },
    ).toString();
  /** The certificate of each order, or empty while it is pending. */
  const orders: string[] = [];
  let isAuthorized = false;
  // Every edge reaches these steps before any of them gets its response.
  const gates = { challenge: gate(edges), finalize: gate(edges) };
  const orderOf = (id: number) => ({
    status: orders[id] ? "valid" : isAuthorized ? "ready" : "pending",
    authorizations: [`${origin}/authz`],
    finalize: `${origin}/finalize/${id}`,
    certificate: `${origin}/cert/${id}`,
  });
  const handle = async (
    step: string,
    id: number,
    payload: string,
  ): Promise<readonly [number, unknown, number?]> => {
    switch (step) {
      case "new-order":
        if (orders.at(-1) !== "") orders.push("");
        return [201, orderOf(orders.length - 1), orders.length - 1];
      case "order":
        return [200, orderOf(id)];
      case "authz": {
        const status = isAuthorized ? "valid" : "pending";
        const challenges = [{ type: "http-01", url: `${origin}/challenge`, status }];
        return [200, { status, identifier: { value: name }, challenges }];
      }
      case "challenge":
        await gates.challenge();
        if (isAuthorized) return problem(400, "malformed");
        isAuthorized = true;
        return [200, {}];
      case "finalize":
        await gates.finalize();
        if (late === "bad-csr") return problem(400, "badCSR");
        if (orders[id] && late === "refused") return problem(403, "orderNotReady");
        orders[id] ||= issue(
          (JSON.parse(Buffer.from(payload, "base64url").toString()) as { csr: string }).csr,
        );
        return [200, orderOf(id)];
      case "cert":
        return [200, orders[id]];
      default:
        return [
          200,
          { newNonce: `${origin}/nonce`, newAccount: `${origin}/account`, newOrder: `${origin}/new-order` },
        ];
    }
  };
  const server = createServer((request, response) => {
    const [, step = "", id] = (request.url ?? "").split("/");
    void text(request).then(async (body) => {
      const { payload = "" } = JSON.parse(body || "{}") as { payload?: string };
      const [status, content, order = 0] = await handle(step, Number(id), payload);
      response.writeHead(status, { "replay-nonce": "nonce", location: `${origin}/order/${order}` });
      response.end(typeof content === "string" ? content : JSON.stringify(content));
    });
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  t.after(() => server.close().closeAllConnections());
  const origin: string = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { orders, wish: { directory: `${origin}/directory`, names: [name], account } };
}

/** Its calls resolve once there have been `count` of them. */
function gate(count: number): () => Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  let calls = 0;
  return () => {
    if (++calls === count) resolve();
    return promise;
  };
}

for (const late of ["refused", "accepted"] as const)
  test(`three edges that share an order each get a certificate for their own key (a second finalization is ${late})`, async (t) => {
    const { wish, orders } = await startCa(t, 3, late);
    const isOwn = async (key = newKey()) =>
      new X509Certificate(await orderCertificate(wish, key, t.signal)).checkPrivateKey(key);
    assert.deepEqual(await Promise.all([isOwn(), isOwn(), isOwn()]), [true, true, true]);
    assert.equal(orders.length, 3);
  });

test("a finalization that is refused for another reason is not retried", async (t) => {
  const { wish, orders } = await startCa(t, 1, "bad-csr");
  await assert.rejects(orderCertificate(wish, newKey(), t.signal), { type: "badCSR" });
  assert.equal(orders.length, 1);
});
