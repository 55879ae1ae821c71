/**
 * Awkward identity providers: unresponsive, without userinfo, with signed userinfo, or with too many groups.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer as createHttpServer } from "node:http";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";
import { exportJWK, generateKeyPair, type JWTPayload, SignJWT } from "jose";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { claimsOf } from "../../../src/features/auth/identity-provider.ts";

test("an unresponsive identity provider is reported before the CLI times out", async (t) => {
  const server = createServer((socket) => void socket.resume().on("error", () => undefined));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  const waits: number[] = [];
  const { timeout } = AbortSignal;
  t.mock.method(AbortSignal, "timeout", (ms: number) => {
    waits.push(ms);
    return timeout.call(AbortSignal, 50);
  });
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const provider = { issuer, clientId: "holdfast", claim: "email", groups: {} };
  await assert.rejects(
    claimsOf(systemClock, provider, { idToken: "x" }),
    /the identity provider does not answer at http/,
  );
  assert.deepEqual([waits.length, (waits[0] ?? 3000) < 3000], [1, true]);
});

/** `userinfo`: that endpoint's response, signed if it is a function. With null, it returns status 403. */
async function claimsFrom(reported: JWTPayload, userinfo: JWTPayload | null, isSigned = false) {
  const { publicKey, privateKey } = await generateKeyPair("ES256");
  const keys = [{ ...(await exportJWK(publicKey)), alg: "ES256", use: "sig" }];
  const server = createHttpServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const sign = (claims: JWTPayload) =>
    new SignJWT({ sub: "1", ...claims })
      .setProtectedHeader({ alg: "ES256" })
      .setIssuer(issuer)
      .setAudience("holdfast")
      .setIssuedAt()
      .setExpirationTime("5m")
      .sign(privateKey);
  const answer = userinfo && (isSigned ? await sign(userinfo) : JSON.stringify({ sub: "1", ...userinfo }));
  server.on("request", ({ url }, response) => {
    const description = { issuer, jwks_uri: `${issuer}/keys`, userinfo_endpoint: `${issuer}/userinfo` };
    if (url !== "/userinfo") response.end(JSON.stringify(url === "/keys" ? { keys } : description));
    else if (answer === null) response.writeHead(403).end();
    else response.end(answer);
  });
  try {
    const provider = { issuer, clientId: "holdfast", claim: "email", groups: {} };
    return await claimsOf(systemClock, provider, { idToken: await sign(reported), accessToken: "x" });
  } finally {
    server.close();
    server.closeAllConnections();
  }
}

const email = { email: "a@example.com", email_verified: true };

test("userinfo is optional if the ID token names the user", async () => {
  const { name, groups, groupsWarning } = await claimsFrom(email, null);
  assert.deepEqual([name, groups], ["a@example.com", []]);
  assert.match(groupsWarning, /userinfo: status 403/);
  await assert.rejects(claimsFrom({}, null), /userinfo: status 403/);
});

test("userinfo may be signed, and may encode a boolean or a single group as a string", async () => {
  const reported = await claimsFrom({}, { ...email, email_verified: "true", groups: "sre" }, true);
  assert.deepEqual(reported, { name: "a@example.com", groups: ["sre"], groupsWarning: "" });
});

test("groups omitted because there are too many raise a warning", async () => {
  const left = { _claim_names: { groups: "src1" }, _claim_sources: { src1: { endpoint: "https://graph" } } };
  assert.match((await claimsFrom({ ...email, ...left }, {})).groupsWarning, /too many/);
});

test("groups in a differently named claim raise a warning", async () => {
  const { groups, groupsWarning } = await claimsFrom({ ...email, "cognito:groups": ["sre"] }, {});
  assert.deepEqual(groups, []);
  assert.match(groupsWarning, /only from the claim "groups".*cognito:groups/);
});
